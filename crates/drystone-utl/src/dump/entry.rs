//! An entry of the log as a line.

use super::Line;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_api::raftpb::{ConfChange, ConfChangeType};
use drystone_types::{Entry, EntryKind};
use prost::Message;
use serde_json::json;

pub(super) fn line(entry: &Entry, is_committed: bool) -> Line {
    let index = entry.index.0;
    let term = entry.term.0;
    let request = match entry.kind {
        EntryKind::Normal if entry.data.is_empty() => "first entry of a leader".to_owned(),
        EntryKind::Normal => drystone_machine::decode_request(&entry.data)
            .map_or_else(|error| format!("unknown: {error}"), |request| describe(&request)),
        EntryKind::ConfChange => ConfChange::decode(entry.data.clone())
            .map_or_else(|error| format!("unknown: {error}"), |change| describe_change(&change)),
        EntryKind::ConfChangeV2 => "change of several members".to_owned(),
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

fn describe_change(change: &ConfChange) -> String {
    let kind = match ConfChangeType::try_from(change.r#type) {
        Ok(ConfChangeType::ConfChangeAddNode) => "add or promote",
        Ok(ConfChangeType::ConfChangeRemoveNode) => "remove",
        Ok(ConfChangeType::ConfChangeUpdateNode) => "update",
        Ok(ConfChangeType::ConfChangeAddLearnerNode) => "add learner",
        Err(_) => "unknown change of",
    };
    format!("{kind} member {:x} {}", change.node_id, String::from_utf8_lossy(&change.context))
}

fn range(key: &[u8], end: &[u8]) -> String {
    let key = key.escape_ascii();
    if end.is_empty() { key.to_string() } else { format!("{key} to {}", end.escape_ascii()) }
}

fn describe(request: &InternalRaftRequest) -> String {
    if let Some(put) = &request.put {
        let key = put.key.escape_ascii();
        let bytes = put.value.len();
        format!("put {key} lease={:x} value={bytes} bytes", put.lease)
    } else if let Some(delete) = &request.delete_range {
        format!("delete {}", range(&delete.key, &delete.range_end))
    } else if let Some(txn) = &request.txn {
        let compare = txn.compare.len();
        let success = txn.success.len();
        let failure = txn.failure.len();
        format!("txn compare={compare} success={success} failure={failure}")
    } else if let Some(read) = &request.range {
        format!("range {}", range(&read.key, &read.range_end))
    } else if let Some(compaction) = &request.compaction {
        format!("compact revision={}", compaction.revision)
    } else if let Some(grant) = &request.lease_grant {
        format!("grant lease {:x} ttl={}", grant.id, grant.ttl)
    } else if let Some(revoke) = &request.lease_revoke {
        format!("revoke lease {:x}", revoke.id)
    } else if let Some(checkpoint) = &request.lease_checkpoint {
        format!("checkpoint {} leases", checkpoint.checkpoints.len())
    } else if let Some(version) = &request.cluster_version_set {
        format!("set cluster version {}", version.ver)
    } else if let Some(attributes) = &request.cluster_member_attr_set {
        let published = attributes.member_attributes.clone().unwrap_or_default();
        let name = published.name;
        let urls = published.client_urls.join(",");
        format!("publish member {:x} name={name} clients={urls}", attributes.member_id)
    } else if let Some(alarm) = &request.alarm {
        format!("alarm action={} member={:x} kind={}", alarm.action, alarm.member_id, alarm.alarm)
    } else {
        // These may have password hashes.
        "change of users, roles or a downgrade".to_owned()
    }
}
