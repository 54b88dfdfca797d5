//! What an entry has done, in the trail's words. Only what is named here reaches a line.

use drystone_api::activitypb::Authorship;
use drystone_api::authpb::permission::Type;
use drystone_api::drystonepb::{TenantSettings, tenancy_change};
use drystone_api::etcdserverpb::alarm_request::AlarmAction;
use drystone_api::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};
use drystone_machine::{
    Answer, AppliedEntry, Author, AuthorKind, Call, Change, decode_request, tenancy,
};
use drystone_types::EntryKind;
use drystone_types::text::escape;
use serde_json::{Value, json};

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
    Some(Operation { name, details })
}

impl Operation {
    /// `None` if the entry has changed nothing, or only what members tell each other.
    pub(crate) fn of(applied: &AppliedEntry<'_>, author: &Author<'_>) -> Option<Self> {
        let data = &applied.entry.data;
        if matches!(applied.answer, Some(Answer::Empty | Answer::Compaction(_)))
            && applied.entry.kind == EntryKind::Normal
            && let Ok(Some(change)) = tenancy::change_in(data)
        {
            return of_tenancy(change);
        }
        if matches!(applied.answer, Some(Answer::Empty))
            && applied.entry.kind == EntryKind::Normal
            && let Some(set) = drystone_machine::SetPriority::of(data)
        {
            return with(
                "member_priority",
                json!({"member": hex(set.member), "priority": set.priority}),
            );
        }
        match (applied.answer, applied.has_changed_keys) {
            (Some(Answer::Put(_)), true) => plain("put"),
            (Some(Answer::DeleteRange(_)), true) => plain("delete"),
            // With members of etcd, a transaction can write although it has no answer.
            (Some(Answer::Txn(_) | Answer::Empty) | None, true) => plain("txn"),
            (
                Some(Answer::DeleteRange(_) | Answer::Txn(_) | Answer::LeaseCheckpoint(_)) | None,
                false,
            ) => None,
            _ if applied.entry.kind != EntryKind::Normal => {
                of_change(&Change::decode(data).ok()?.1)
            }
            _ if author.kind == AuthorKind::Login => plain("login"),
            _ if author.kind == AuthorKind::FailedLogin => plain("login_failed"),
            (Some(answer), _) => {
                let request = decode_request(data).ok()?;
                of_call(Call::of(&request)?, answer, author)
            }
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

fn of_call(call: Call<'_>, answer: &Answer, author: &Author<'_>) -> Option<Operation> {
    match (call, answer) {
        (Call::Compact(request), _) => {
            with("compact", json!({"compact_revision": request.revision}))
        }
        (Call::LeaseGrant(_), Answer::LeaseGrant(granted)) => {
            with("lease_grant", json!({"lease": hex(granted.id), "ttl": granted.ttl}))
        }
        (Call::LeaseRevoke(request), _) => {
            let name =
                if author.kind == AuthorKind::Member { "lease_expire" } else { "lease_revoke" };
            with(name, json!({"lease": hex(request.id)}))
        }
        (Call::Alarm(request), Answer::Alarm(response)) => of_alarm(request, response),
        (Call::ClusterMemberAttrSet(request), _) => {
            let attributes = request.member_attributes.as_ref()?;
            with(
                "member_publish",
                json!({"member": hex(request.member_id), "name": text(&attributes.name), "client_urls": attributes.client_urls}),
            )
        }
        (Call::ClusterVersionSet(request), _) => {
            with("cluster_version", json!({"version": request.ver}))
        }
        (Call::DowngradeInfoSet(request), _) if request.enabled => {
            with("downgrade_enable", json!({"version": request.ver}))
        }
        (Call::DowngradeInfoSet(_), _) => plain("downgrade_end"),
        (call, _) => of_auth(call),
    }
}

fn of_tenancy(change: tenancy_change::Change) -> Option<Operation> {
    use tenancy_change::Change;
    let of_tenant = |name, tenant: &str| with(name, json!({"tenant": text(tenant)}));
    let with_settings = |name, settings: TenantSettings| {
        let tenant = settings.tenant?;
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
        Change::RemoveQuota(prefix) => with("quota_remove", json!({"prefix": escape(&prefix)})),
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
        Change::ClearTenant(_) => plain("delete"),
        Change::CompactTenant(compaction) => {
            with("tenant_compact", json!({"compact_revision": compaction.revision}))
        }
    }
}

fn of_alarm(request: &AlarmRequest, response: &AlarmResponse) -> Option<Operation> {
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

fn of_auth(call: Call<'_>) -> Option<Operation> {
    match call {
        Call::AuthEnable(_) => plain("auth_enable"),
        Call::AuthDisable(_) => plain("auth_disable"),
        // From etcd or an earlier release, which name no author.
        Call::Login(login) => with("login", json!({"user": text(&login.name)})),
        Call::UserAdd(user) => {
            let no_password = user.options.is_some_and(|options| options.no_password);
            with("user_add", json!({"target_user": text(&user.name), "no_password": no_password}))
        }
        Call::UserDelete(user) => with("user_delete", json!({"target_user": text(&user.name)})),
        Call::UserChangePassword(user) => {
            with("user_change_password", json!({"target_user": text(&user.name)}))
        }
        Call::UserGrantRole(grant) => with(
            "user_grant_role",
            json!({"target_user": text(&grant.user), "role": text(&grant.role)}),
        ),
        Call::UserRevokeRole(revoke) => with(
            "user_revoke_role",
            json!({"target_user": text(&revoke.name), "role": text(&revoke.role)}),
        ),
        Call::RoleAdd(role) => with("role_add", json!({"role": text(&role.name)})),
        Call::RoleDelete(role) => with("role_delete", json!({"role": text(&role.role)})),
        Call::RoleGrantPermission(grant) => {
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
        Call::RoleRevokePermission(revoke) => with(
            "role_revoke_permission",
            json!({"role": text(&revoke.role), "key": escape(&revoke.key), "range_end": escape(&revoke.range_end)}),
        ),
        _ => None,
    }
}
