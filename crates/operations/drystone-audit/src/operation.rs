//! What an entry has done, in the trail's words. Only what is named here reaches a line.

#![deny(clippy::wildcard_enum_match_arm)]

use drystone_api::activitypb::Authorship;
use drystone_api::adminpb::RestoreStep;
use drystone_api::adminpb::restore_step::Action as RestoreAction;
use drystone_api::authpb::permission::Type;
use drystone_api::drystonepb::{TenantSettings, tenancy_change};
use drystone_api::etcdserverpb::alarm_request::AlarmAction;
use drystone_api::etcdserverpb::{AlarmRequest, AlarmType};
use drystone_api::transferpb::{Step, step::Action};
use drystone_common::text::escape;
use drystone_machine::command::{AuthCommand, ClusterChange, Command};
use drystone_machine::{Answer, AppliedEntry, Author, AuthorKind, Change};
use serde_json::{Value, json};

/// Every operation that a line can have. A search for another one is a typo.
#[rustfmt::skip]
pub const OPERATIONS: &[&str] = &[
    "alarm_activate", "alarm_deactivate", "auth_disable", "auth_enable", "cluster_drop",
    "cluster_restore", "cluster_restore_begin", "cluster_restore_cancel", "cluster_rollback",
    "cluster_version", "compact", "delete", "downgrade_enable", "downgrade_end",
    "feature_level", "force_new_cluster", "gap", "lease_expire", "lease_grant", "lease_revoke",
    "login", "login_failed", "member_add", "member_priority", "member_promote",
    "member_publish", "member_remove", "member_update", "migration_finish", "migration_reopen",
    "put", "quota_remove", "quota_set", "role_add", "role_delete", "role_grant_permission",
    "role_revoke_permission", "start", "tenant_add", "tenant_arrive", "tenant_compact",
    "tenant_fence", "tenant_freeze", "tenant_hold", "tenant_import", "tenant_import_begin",
    "tenant_import_finish", "tenant_move", "tenant_purge", "tenant_purge_begin", "tenant_ready",
    "tenant_reclaim", "tenant_release", "tenant_remove", "tenant_resume", "tenant_update",
    "txn", "user_add", "user_change_password", "user_delete", "user_grant_role",
    "user_revoke_role",
];

/// The name of an operation, and its fields besides the keys.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) name: &'static str,
    /// An object, or null.
    pub(crate) details: Value,
}

fn plain(name: &'static str) -> Option<Operation> {
    with(name, Value::Null)
}

fn with(name: &'static str, details: Value) -> Option<Operation> {
    debug_assert!(OPERATIONS.contains(&name), "{name} must be in OPERATIONS");
    Some(Operation { name, details })
}

impl Operation {
    /// `None` if the entry has changed nothing, or only what members tell each other.
    pub(crate) fn of(applied: &AppliedEntry<'_>, author: &Author<'_>) -> Option<Self> {
        // In mixed mode, a transaction can write although it has no answer.
        if applied.answer.is_none() && !applied.has_changed_keys {
            return None;
        }

        let write = |name| if applied.has_changed_keys { plain(name) } else { None };
        match applied.command {
            Command::Put(_) => write("put"),
            Command::DeleteRange(_) => write("delete"),
            Command::Txn(_) | Command::DeepTxn { .. } => write("txn"),
            Command::Compact(it) => with("compact", json!({"compact_revision": it.revision})),
            Command::LeaseGrant(..) => {
                let Answer::LeaseGrant(granted) = applied.answer? else { return None };
                with("lease_grant", json!({"lease": hex(granted.id), "ttl": granted.ttl}))
            }
            Command::LeaseRevoke(request) => {
                let name =
                    if author.kind == AuthorKind::Member { "lease_expire" } else { "lease_revoke" };
                with(name, json!({"lease": hex(request.id)}))
            }
            Command::Alarm(request) => of_alarm(request, applied.answer?),
            Command::Auth(command) => of_auth(command, author),
            Command::LoginAttempt if author.kind == AuthorKind::Login => plain("login"),
            Command::LoginAttempt => match author.count {
                0 => plain("login_failed"),
                count => with("login_failed", json!({"count": count})),
            },
            Command::Tenancy(change) => of_tenancy(change, applied),
            Command::Transfer(step) => of_transfer(step),
            Command::Restore(step) => of_restore(step),
            Command::Membership(change, _) => of_change(change),
            Command::Publish(_, changes) if !changes.is_empty() => of_cluster(&changes[0]),
            Command::Publish(request, _) => {
                let attributes = request.member_attributes.as_ref()?;
                with(
                    "member_publish",
                    json!({"member": hex(request.member_id), "name": text(&attributes.name), "client_urls": attributes.client_urls}),
                )
            }
            Command::ClusterVersion(set) => with("cluster_version", json!({"version": set.ver})),
            Command::Downgrade(set) if !set.enabled => plain("downgrade_end"),
            Command::Downgrade(set) => with("downgrade_enable", json!({"version": set.ver})),
            Command::NewLeader
            | Command::Range(_)
            | Command::LeaseCheckpoint(_)
            | Command::DowngradeTest(_) => None,
        }
    }
}

/// Who has made an entry's revision. `time_ms` counts if the entry has no time of its own.
#[must_use]
pub fn author_of_keys(applied: &AppliedEntry<'_>, time_ms: u64) -> Authorship {
    let author = Author::of(&applied.entry.data);
    Authorship {
        revision: applied.revision(),
        time_ms: if author.time_ms == 0 { time_ms } else { author.time_ms },
        operation: Operation::of(applied, &author).map_or("", |it| it.name).to_owned(),
        user: escape(author.name),
        address: author.address.map(|address| address.to_string()).unwrap_or_default(),
    }
}

fn hex(id: impl std::fmt::LowerHex) -> String {
    format!("{id:x}")
}

fn text(name: &str) -> String {
    escape(name.as_bytes())
}

fn of_change(change: &Change) -> Option<Operation> {
    match change {
        Change::Add(member) => with(
            "member_add",
            json!({"member": hex(member.id), "peer_urls": member.peer_urls, "learner": member.is_learner}),
        ),
        Change::Update(member) => {
            with("member_update", json!({"member": hex(member.id), "peer_urls": member.peer_urls}))
        }
        Change::Promote(id) => with("member_promote", json!({"member": hex(id.0)})),
        Change::Remove(id) => with("member_remove", json!({"member": hex(id.0)})),
    }
}

fn of_cluster(change: &ClusterChange) -> Option<Operation> {
    match change {
        ClusterChange::FinishMigration { .. } => plain("migration_finish"),
        ClusterChange::ReopenMigration { discards_tenancy, .. } => {
            with("migration_reopen", json!({"discard_tenants": discards_tenancy}))
        }
        ClusterChange::RaiseLevel { level, .. } => with("feature_level", json!({"level": level.0})),
        ClusterChange::InitHistory(_) | ClusterChange::SkipRevisions(_) => None,
        ClusterChange::ReplaceHistory(_) => plain("force_new_cluster"),
        ClusterChange::SetPriority(set) => {
            with("member_priority", json!({"member": hex(set.member), "priority": set.priority}))
        }
    }
}

fn of_tenancy(change: &tenancy_change::Change, applied: &AppliedEntry<'_>) -> Option<Operation> {
    use tenancy_change::Change;
    let of_tenant = |name, tenant: &str| with(name, json!({"tenant": text(tenant)}));
    let with_settings = |name, settings: &TenantSettings| {
        let tenant = settings.tenant.as_ref()?;
        with(
            name,
            json!({"tenant": text(&tenant.name), "prefix": text(&tenant.prefix), "quota_bytes": settings.quota_bytes, "max_leases": tenant.max_leases, "max_watches": tenant.max_watches, "max_write_rate": tenant.max_write_rate, "max_read_rate": tenant.max_read_rate}),
        )
    };
    match change {
        Change::SetQuota(quota) => with(
            "quota_set",
            json!({"prefix": escape(&quota.prefix), "quota_bytes": quota.bytes, "per_folder": quota.per_folder}),
        ),
        Change::RemoveQuota(prefix) => with("quota_remove", json!({"prefix": escape(prefix)})),
        Change::AddTenant(settings) => with_settings("tenant_add", settings),
        Change::UpdateTenant(settings) => with_settings("tenant_update", settings),
        Change::FreezeTenant(tenant) => of_tenant("tenant_freeze", &tenant.name),
        Change::RemoveTenant(tenant) => of_tenant("tenant_remove", &tenant.name),
        Change::CancelImport(import) => of_tenant("tenant_resume", &import.name),
        Change::ResumeTenant(tenant) => of_tenant("tenant_resume", &tenant.name),
        Change::BeginPurge(purge) => of_tenant("tenant_purge_begin", &purge.name),
        Change::PurgeTenant(tenant) => of_tenant("tenant_purge", &tenant.name),
        Change::BeginImport(import) => of_tenant("tenant_import_begin", &import.name),
        Change::ImportKeys(import) => of_tenant("tenant_import", &import.name),
        Change::FinishImport(import) => of_tenant("tenant_import_finish", &import.name),
        // When no keys are left, it compacts the tenant at a new revision.
        Change::ClearTenant(clear) if matches!(applied.answer, Some(Answer::DeleteRange(it)) if it.deleted == 0) => {
            with(
                "tenant_compact",
                json!({"tenant": text(&clear.name), "compact_revision": applied.revision()}),
            )
        }
        Change::ClearTenant(_) => plain("delete"),
        Change::CompactTenant(compaction) => {
            with("tenant_compact", json!({"compact_revision": compaction.revision}))
        }
    }
}

fn of_restore(step: &RestoreStep) -> Option<Operation> {
    let id = hex(step.id);
    match step.action.as_ref()? {
        RestoreAction::Begin(begin) => {
            let source = begin.source.as_ref()?;
            with(
                "cluster_restore_begin",
                json!({"restore": id, "source": text(&source.name), "source_revision": source.revision}),
            )
        }
        RestoreAction::Switch(switch) => match switch.kept_revision {
            0 => with("cluster_restore", json!({"restore": id, "keep_users": switch.keeps_users})),
            state => {
                with("cluster_rollback", json!({"state": state, "keep_users": switch.keeps_users}))
            }
        },
        RestoreAction::Cancel(_) => with("cluster_restore_cancel", json!({"restore": id})),
        RestoreAction::Drop(state) => with("cluster_drop", json!({"state": state})),
        RestoreAction::Write(_)
        | RestoreAction::Prepare(_)
        | RestoreAction::Copy(_)
        | RestoreAction::Acknowledge(_) => None,
    }
}

fn of_transfer(step: &Step) -> Option<Operation> {
    let name = match step.action.as_ref()? {
        Action::Hold(_) => "tenant_hold",
        Action::Release(_) => "tenant_release",
        Action::BeginRestore(_) | Action::BeginImport(_) => "tenant_import_begin",
        Action::Arrive(_) => "tenant_arrive",
        Action::Raise(_) | Action::Write(_) | Action::Revoke(_) => "tenant_import",
        Action::Seal(_) => "tenant_ready",
        Action::Commit(_) => "tenant_move",
        Action::Finish(_) => "tenant_import_finish",
        Action::Fence(_) => "tenant_fence",
        Action::Reclaim(_) => "tenant_reclaim",
    };
    with(name, json!({"tenant": text(&step.name)}))
}

fn of_alarm(request: &AlarmRequest, answer: &Answer) -> Option<Operation> {
    let Answer::Alarm(response) = answer else { return None };
    let name = match request.action() {
        AlarmAction::Activate => "alarm_activate",
        AlarmAction::Deactivate => "alarm_deactivate",
        AlarmAction::Get => return None,
    };
    // The response is empty if there was nothing to deactivate.
    let changed = response.alarms.first()?;
    let alarm = AlarmType::try_from(changed.alarm)
        .map_or_else(|_| changed.alarm.to_string(), |known| known.as_str_name().to_owned());
    with(name, json!({"alarm": alarm, "member": hex(changed.member_id)}))
}

fn of_auth(command: &AuthCommand, author: &Author<'_>) -> Option<Operation> {
    match command {
        AuthCommand::AuthEnable(_) => plain("auth_enable"),
        AuthCommand::AuthDisable(_) => plain("auth_disable"),
        AuthCommand::Login(_) if author.kind == AuthorKind::Login => plain("login"),
        // From etcd or an earlier release, which name no author.
        AuthCommand::Login(login) => with("login", json!({"user": text(&login.name)})),
        AuthCommand::UserAdd(user) => {
            let no_password = user.options.is_some_and(|options| options.no_password);
            with("user_add", json!({"target_user": text(&user.name), "no_password": no_password}))
        }
        AuthCommand::UserDelete(user) => {
            with("user_delete", json!({"target_user": text(&user.name)}))
        }
        AuthCommand::UserChangePassword(user) => {
            with("user_change_password", json!({"target_user": text(&user.name)}))
        }
        AuthCommand::UserGrantRole(grant) => with(
            "user_grant_role",
            json!({"target_user": text(&grant.user), "role": text(&grant.role)}),
        ),
        AuthCommand::UserRevokeRole(revoke) => with(
            "user_revoke_role",
            json!({"target_user": text(&revoke.name), "role": text(&revoke.role)}),
        ),
        AuthCommand::RoleAdd(role) => with("role_add", json!({"role": text(&role.name)})),
        AuthCommand::RoleDelete(role) => with("role_delete", json!({"role": text(&role.role)})),
        AuthCommand::RoleGrantPermission(grant) => {
            let given = grant.perm.as_ref()?;
            let permission = match Type::try_from(given.perm_type) {
                Ok(Type::Read) => "read",
                Ok(Type::Write) => "write",
                Ok(Type::Readwrite) => "readwrite",
                Err(_) => "unknown",
            };
            with(
                "role_grant_permission",
                json!({"role": text(&grant.name), "permission": permission, "key": escape(&given.key), "range_end": escape(&given.range_end)}),
            )
        }
        AuthCommand::RoleRevokePermission(revoke) => with(
            "role_revoke_permission",
            json!({"role": text(&revoke.role), "key": escape(&revoke.key), "range_end": escape(&revoke.range_end)}),
        ),
        AuthCommand::AuthStatus(_)
        | AuthCommand::UserGet(_)
        | AuthCommand::UserList(_)
        | AuthCommand::RoleGet(_)
        | AuthCommand::RoleList(_) => None,
    }
}
