//! An entry of the log as a line.

#![deny(clippy::wildcard_enum_match_arm)]

use super::Line;
use drystone_api::raftpb::{ConfChange, ConfChangeType};
use drystone_api::transferpb::{Step, step::Action};
use drystone_machine::command::{AuthCommand, ClusterChange, Command, Proposal, TenancyChange};
use drystone_types::{Entry, EntryKind};
use prost::Message;
use serde_json::json;

pub(super) fn line(entry: &Entry, is_committed: bool) -> Line {
    let index = entry.index.0;
    let term = entry.term.0;
    let request = match Proposal::decode(entry) {
        Ok(proposal) => describe(&proposal.command, entry),
        Err(error) => match entry.kind {
            EntryKind::Normal => format!("unknown: {error}"),
            EntryKind::ConfChange => describe_change(entry),
            EntryKind::ConfChangeV2 => "membership change for several members".to_owned(),
        },
    };
    let note = if is_committed { "" } else { " (not known to be committed)" };
    Line {
        text: format!("{index} term={term} {request}{note}"),
        json: json!({
            "index": index, "term": term, "request": request, "committed": is_committed,
            "bytes": entry.data.len(),
        }),
    }
}

/// Shows the context as it was written, even if it is invalid.
fn describe_change(entry: &Entry) -> String {
    let change = match ConfChange::decode(entry.data.clone()) {
        Ok(change) => change,
        Err(error) => return format!("unknown: {error}"),
    };
    let kind = match ConfChangeType::try_from(change.r#type) {
        Ok(ConfChangeType::ConfChangeAddNode) => "add or promote",
        Ok(ConfChangeType::ConfChangeRemoveNode) => "remove",
        Ok(ConfChangeType::ConfChangeUpdateNode) => "update",
        Ok(ConfChangeType::ConfChangeAddLearnerNode) => "add learner",
        Err(_) => "unknown change to",
    };
    format!("{kind} member {:x} {}", change.node_id, String::from_utf8_lossy(&change.context))
}

fn range(key: &[u8], end: &[u8]) -> String {
    let key = key.escape_ascii();
    if end.is_empty() { key.to_string() } else { format!("{key} to {}", end.escape_ascii()) }
}

fn describe(command: &Command, entry: &Entry) -> String {
    match command {
        Command::NewLeader => "first entry from a new leader".to_owned(),
        Command::Membership(..) => describe_change(entry),
        Command::Put(put) => {
            let key = put.key.escape_ascii();
            format!("put {key} lease={:x} value={} bytes", put.lease, put.value.len())
        }
        Command::DeleteRange(delete) => format!("delete {}", range(&delete.key, &delete.range_end)),
        Command::Txn(txn) => {
            let [success, failure] = [&txn.success, &txn.failure].map(Vec::len);
            format!("txn compare={} success={success} failure={failure}", txn.compare.len())
        }
        Command::DeepTxn { depth } => format!("txn depth={depth}"),
        Command::Range(read) => format!("range {}", range(&read.key, &read.range_end)),
        Command::Compact(compaction) => format!("compact revision={}", compaction.revision),
        Command::LeaseGrant(grant, _) => format!("grant lease {:x} ttl={}", grant.id, grant.ttl),
        Command::LeaseRevoke(revoke) => format!("revoke lease {:x}", revoke.id),
        Command::LeaseCheckpoint(it) => format!("checkpoint {} leases", it.checkpoints.len()),
        Command::ClusterVersion(version) => format!("set cluster version {}", version.ver),
        Command::Publish(_, changes) if !changes.is_empty() => {
            Vec::from_iter(changes.iter().map(describe_cluster)).join(", ")
        }
        Command::Publish(member, _) => {
            let published = member.member_attributes.clone().unwrap_or_default();
            let urls = published.client_urls.join(",");
            format!("publish member {:x} name={} clients={urls}", member.member_id, published.name)
        }
        Command::Alarm(it) => {
            format!("alarm action={} member={:x} kind={}", it.action, it.member_id, it.alarm)
        }
        Command::Tenancy(change) => describe_tenancy(change),
        Command::Transfer(step) => describe_transfer(step),
        Command::Restore(step) => format!("{} of restore {:x}", command.label(), step.id),
        Command::Auth(AuthCommand::Login(it)) => format!("login of {}", it.name.escape_default()),
        Command::LoginAttempt => "login attempt".to_owned(),
        // The fields may hold password hashes.
        Command::Auth(_) | Command::Downgrade(_) | Command::DowngradeTest(_) => {
            "auth change (users or roles) or downgrade request".to_owned()
        }
    }
}

fn describe_cluster(change: &ClusterChange) -> String {
    match change {
        ClusterChange::FinishMigration { .. } => "finish migration".to_owned(),
        ClusterChange::ReopenMigration { discards_tenancy, .. } => {
            format!("reopen migration discard-tenants={discards_tenancy}")
        }
        ClusterChange::RaiseLevel { level, .. } => format!("raise feature level to {level}"),
        ClusterChange::InitHistory(id) => format!("initialize history ID {id}"),
        ClusterChange::ReplaceHistory(id) => format!("force new cluster with history ID {id}"),
        ClusterChange::SkipRevisions(revision) => {
            format!("skip to revision {revision} and compact")
        }
        ClusterChange::SetPriority(set) => {
            format!("set priority of member {:x} to {}", set.member, set.priority)
        }
    }
}

fn describe_transfer(step: &Step) -> String {
    let verb = match step.action {
        None => "unknown transfer step for",
        Some(Action::Hold(_)) => "hold",
        Some(Action::Release(_)) => "release",
        Some(Action::BeginRestore(_) | Action::BeginImport(_)) => "begin import into",
        Some(Action::Arrive(_)) => "begin incoming move of",
        Some(Action::Raise(_) | Action::Write(_) | Action::Revoke(_)) => "import keys into",
        Some(Action::Seal(_)) => "complete incoming move of",
        Some(Action::Commit(_)) => "commit outgoing move of",
        Some(Action::Finish(_)) => "finish import into",
        Some(Action::Fence(_)) => "fence",
        Some(Action::Reclaim(_)) => "reclaim",
    };
    format!("{verb} tenant {}", step.name.escape_default())
}

fn describe_tenancy(change: &TenancyChange) -> String {
    use TenancyChange as Change;
    let (verb, tenant): (_, &str) = match change {
        Change::SetQuota(it) => {
            let prefix = it.prefix.escape_ascii();
            return format!("set quota {prefix} bytes={} per-folder={}", it.bytes, it.per_folder);
        }
        Change::RemoveQuota(prefix) => return format!("remove quota {}", prefix.escape_ascii()),
        Change::CompactTenant(it) => {
            return format!("compact tenant {:x} revision={}", it.tenant_id, it.revision);
        }
        Change::AddTenant(it) => ("add", it.tenant.as_ref().map_or("", |it| &it.name)),
        Change::UpdateTenant(it) => ("update", it.tenant.as_ref().map_or("", |it| &it.name)),
        Change::FreezeTenant(it) => ("freeze", &it.name),
        Change::RemoveTenant(it) => ("remove", &it.name),
        Change::ResumeTenant(it) => ("resume", &it.name),
        Change::BeginPurge(it) => ("begin purge of", &it.name),
        Change::ClearTenant(it) => ("delete keys of", &it.name),
        Change::PurgeTenant(it) => ("purge", &it.name),
        Change::BeginImport(it) => ("begin import into", &it.name),
        Change::ImportKeys(it) => ("import keys into", &it.name),
        Change::FinishImport(it) => ("finish import into", &it.name),
        Change::CancelImport(it) => ("cancel import into", &it.name),
    };
    format!("{verb} tenant {}", tenant.escape_default())
}
