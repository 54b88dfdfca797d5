//! Every method that changes the cluster is attributed correctly, however the call gets there.

mod rig;

use drystone_api::adminpb;
use drystone_api::drystonepb::{self as own, tenancy_change::Change};
use drystone_api::methods::*;
use drystone_api::transferpb::{self, Empty, step::Action};
use drystone_api::{authpb, etcdserverpb as pb, v3electionpb, v3lockpb};
use rig::{Rig, Route};

/// A message with these fields, and defaults for the others.
macro_rules! message {
    ($package:ident::$name:ident $(, $field:ident = $value:expr)*) => {{
        let mut message = $package::$name::default();
        $(message.$field = $value.into();)*
        message
    }};
}

/// Has no wildcard, so a new method must be classified here, and then called below.
#[rustfmt::skip]
fn is_mutating(method: Method) -> bool {
    use {Auth::*, Cluster::*, Election::*, Inspection::*, KV::*, Lease::*, Maintenance::*};
    match method {
        Method::KV(Put | DeleteRange | Txn | Compact)
        | Method::Lease(LeaseGrant | LeaseRevoke)
        | Method::Lock(Lock::Lock | Lock::Unlock)
        | Method::Election(Campaign | Proclaim | Resign)
        | Method::Cluster(MemberAdd | MemberRemove | MemberUpdate | MemberPromote)
        | Method::Maintenance(Alarm | Downgrade | Defragment | MoveLeader)
        | Method::Auth(AuthEnable | AuthDisable | Authenticate)
        | Method::Auth(UserAdd | UserDelete | UserChangePassword | UserGrantRole | UserRevokeRole)
        | Method::Auth(RoleAdd | RoleDelete | RoleGrantPermission | RoleRevokePermission)
        | Method::Tenancy(Tenancy::Change | Tenancy::DiscardAndReopen)
        | Method::Transfer(Transfer::Advance)
        | Method::Admin(Admin::Replace | Admin::AdvanceRestore)
        | Method::Migration(Migration::Finish | Migration::Reopen)
        | Method::Leadership(Leadership::SetPriority) => true,
        Method::KV(Range | RangeStream)
        | Method::Watch(Watch::Watch)
        | Method::Lease(LeaseKeepAlive | LeaseTimeToLive | LeaseLeases)
        | Method::Election(Leader | Observe)
        | Method::Cluster(MemberList)
        | Method::Maintenance(Status | Hash | HashKV | Snapshot)
        | Method::Auth(AuthStatus | UserGet | UserList | RoleGet | RoleList)
        | Method::Health(Health::Check | Health::List | Health::Watch)
        | Method::Tenancy(Tenancy::List | Tenancy::Leases)
        | Method::Transfer(Transfer::Statuses | Transfer::Describe)
        | Method::Transfer(Transfer::Changes | Transfer::Check)
        | Method::Admin(Admin::Survey | Admin::DescribeRestores)
        | Method::Migration(Migration::Status)
        | Method::Leadership(Leadership::Priorities)
        | Method::Inspection(Load | Times | Usage | Versions | NextChange)
        | Method::Activity(Activity::Identify | Activity::Recent | Activity::Authors | Activity::Audit) => false,
    }
}

#[test]
fn every_change_through_the_leader_is_attributed() {
    call_all(Route::Leader);
}

#[test]
fn every_change_through_a_follower_is_attributed() {
    call_all(Route::Follower);
}

#[test]
fn every_change_through_the_proxy_is_attributed() {
    call_all(Route::Proxy);
}

fn call_all(route: Route) {
    let mut rig = Rig::start(route);
    // Until `users` enables auth, only the certificate names the caller.
    for calls in [keys, members, users, tenants, transfers, restores, migration] {
        calls(&mut rig);
    }

    let called = rig.check();
    for method in Method::ALL {
        assert_eq!(called.contains(method), is_mutating(*method), "{method:?}");
    }
}

fn keys(rig: &mut Rig) {
    let put = message!(pb::PutRequest, key = "k");
    rig.call("KV/Put", "put", "Put", &put);
    let put = message!(pb::RequestOp, request = pb::request_op::Request::RequestPut(put));
    rig.call("KV/Txn", "txn", "Txn", &message!(pb::TxnRequest, success = [put]));
    let delete = message!(pb::DeleteRangeRequest, key = "k");
    rig.call("DeleteRange", "delete", "DeleteRange", &delete);
    rig.call("Compact", "compact", "Compaction", &message!(pb::CompactionRequest, revision = 2));

    rig.call("LeaseGrant", "lease_grant", "LeaseGrant", &pb::LeaseGrantRequest { ttl: 600, id: 7 });
    rig.call("Lock/Lock", "txn", "Txn", &message!(v3lockpb::LockRequest, name = "l", lease = 7));
    rig.call("Unlock", "delete", "DeleteRange", &message!(v3lockpb::UnlockRequest, key = "l/7"));
    let campaign = message!(v3electionpb::CampaignRequest, name = "e", lease = 7);
    rig.call("Campaign", "txn", "Txn", &campaign);
    let leader = rig.response::<v3electionpb::CampaignResponse>().leader;
    let proclaim = message!(v3electionpb::ProclaimRequest, leader = leader.clone());
    rig.call("Proclaim", "txn", "Txn", &proclaim);
    rig.call("Resign", "txn", "Txn", &v3electionpb::ResignRequest { leader });
    rig.call("LeaseRevoke", "lease_revoke", "LeaseRevoke", &pb::LeaseRevokeRequest { id: 7 });

    for (action, name) in [(1, "alarm_activate"), (2, "alarm_deactivate")] {
        rig.call("Alarm", name, "Alarm", &pb::AlarmRequest { action, member_id: 1, alarm: 1 });
    }
    rig.call("Defragment", "", "", &());
}

fn members(rig: &mut Rig) {
    let target_id = rig.leader;
    rig.call("MoveLeader", "", "", &pb::MoveLeaderRequest { target_id });
    let priority = own::SetPriorityRequest { member_id: rig.leader, priority: 60 };
    rig.call("SetPriority", "member_priority", "MemberPrioritySet", &priority);

    let urls = [rig.urls[2].peer.clone()];
    let add = message!(pb::MemberAddRequest, peer_ur_ls = urls.clone(), is_learner = true);
    rig.call("MemberAdd", "member_add", "", &add);
    let id = rig.response::<pb::MemberAddResponse>().member.unwrap().id;
    rig.start_member(2);
    rig.call("MemberPromote", "member_promote", "", &pb::MemberPromoteRequest { id });
    let update = message!(pb::MemberUpdateRequest, id = id, peer_ur_ls = urls);
    rig.call("MemberUpdate", "member_update", "", &update);
    rig.call("MemberRemove", "member_remove", "", &pb::MemberRemoveRequest { id });

    let replace = message!(
        adminpb::ReplaceRequest,
        member_id = id,
        peer_urls = [format!("http://127.0.0.1:{}", crate::free_port())]
    );
    // It tests the members' disks with an entry that lists the alarms.
    rig.call("Replace", "member_add", "Alarm", &replace);
    let id = rig.response::<adminpb::ReplaceResponse>().member_id;
    rig.call("MemberRemove", "member_remove", "", &pb::MemberRemoveRequest { id });
}

fn users(rig: &mut Rig) {
    // Most of these messages consist of one or two names.
    let names = |first: &str, second: &str| {
        message!(pb::AuthUserGrantRoleRequest, user = first, role = second)
    };
    let perm = message!(authpb::Permission, key = "k");
    let grant = message!(pb::AuthRoleGrantPermissionRequest, name = "r", perm = perm);
    rig.call("RoleAdd", "role_add", "AuthRoleAdd", &names("r", ""));
    rig.call("RoleGrantPermission", "role_grant_permission", "AuthRoleGrantPermission", &grant);

    for (method, operation, first, second) in [
        ("UserAdd", "user_add", "alice", "old"),
        ("UserAdd", "user_add", "root", "pw"),
        ("UserGrantRole", "user_grant_role", "alice", "root"),
        ("UserGrantRole", "user_grant_role", "root", "root"),
        ("AuthEnable", "auth_enable", "", ""),
        ("Authenticate", "login", "alice", "old"),
        ("AuthDisable", "auth_disable", "", ""),
        ("UserChangePassword", "user_change_password", "alice", "new"),
        ("AuthEnable", "auth_enable", "", ""),
        ("Authenticate", "login", "alice", "new"),
        ("UserAdd", "user_add", "u", "pw"),
        ("UserGrantRole", "user_grant_role", "u", "r"),
        ("UserRevokeRole", "user_revoke_role", "u", "r"),
        ("UserDelete", "user_delete", "u", ""),
        ("RoleRevokePermission", "role_revoke_permission", "r", "k"),
        ("RoleDelete", "role_delete", "r", ""),
    ] {
        let label = format!("Auth{}", method.trim_start_matches("Auth"));
        rig.call(method, operation, &label, &names(first, second));
        if method == "Authenticate" {
            rig.token = rig.response::<pb::AuthenticateResponse>().token;
        }
    }
}

fn tenants(rig: &mut Rig) {
    let quota = message!(own::Quota, prefix = "q/", bytes = 1_u32 << 20);
    let tenant = message!(own::Tenant, name = "t", prefix = "t/");
    let settings = own::TenantSettings { tenant: Some(tenant), quota_bytes: 1 << 20 };
    let name = || message!(own::TenantName, name = "t");
    let keys = [message!(own::ImportedKey, key = "k")];
    let import = || message!(own::TenantImport, name = "t", keys = keys.clone());

    for (mut change, operation, label) in [
        (Change::SetQuota(quota), "quota_set", "QuotaSet"),
        (Change::RemoveQuota("q/".into()), "quota_remove", "QuotaRemove"),
        (Change::AddTenant(settings.clone()), "tenant_add", "TenantAdd"),
        (Change::UpdateTenant(settings.clone()), "tenant_update", "TenantUpdate"),
        (Change::FreezeTenant(name()), "tenant_freeze", "TenantFreeze"),
        (Change::CancelImport(import()), "tenant_resume", "TenantResume"),
        (Change::ResumeTenant(name()), "tenant_resume", "TenantResume"),
        (Change::BeginImport(import()), "tenant_import_begin", "TenantImportBegin"),
        (Change::ImportKeys(import()), "tenant_import", "TenantImport"),
        (Change::FinishImport(import()), "tenant_import_finish", "TenantImportFinish"),
        (Change::RemoveTenant(name()), "tenant_remove", "TenantRemove"),
        (Change::BeginPurge(import()), "tenant_purge_begin", "TenantPurgeBegin"),
        (Change::ClearTenant(import()), "delete", "TenantClear"),
        (Change::ClearTenant(import()), "tenant_compact", "TenantClear"),
        (Change::PurgeTenant(name()), "tenant_purge", "TenantPurge"),
        (Change::AddTenant(settings), "tenant_add", "TenantAdd"),
    ] {
        if let Change::BeginImport(import) | Change::CancelImport(import) = &mut change {
            rig.send(Method::Tenancy(Tenancy::List), &()).unwrap();
            import.tenant_version = rig.response::<own::TenancyListResponse>().tenants[0].version;
        }
        rig.call("Tenancy/Change", operation, label, &own::TenancyChange { change: Some(change) });
    }
}

fn restores(rig: &mut Rig) {
    use adminpb::restore_step::Action::{Begin, Cancel, Drop, Switch};
    let begin = |version| {
        Begin(adminpb::Begin { version, source: Some(Default::default()), min_revision: 0 })
    };
    let switch =
        |kept: i64| Switch(message!(adminpb::Switch, kept_revision = kept, keeps_users = true));
    let mut step = |id, action, operation, label| {
        rig.call(
            "AdvanceRestore",
            operation,
            label,
            &adminpb::RestoreStep { id, action: Some(action) },
        );
        rig.response::<adminpb::Restores>().last.unwrap_or_default().kept_revision
    };

    step(2, begin(0), "cluster_restore_begin", "RestoreBegin");
    step(2, Cancel(adminpb::Empty {}), "cluster_restore_cancel", "RestoreCancel");
    step(3, begin(1), "cluster_restore_begin", "RestoreBegin");
    let kept = step(3, switch(0), "cluster_restore", "RestoreSwitch");
    let kept = step(4, switch(kept), "cluster_rollback", "RestoreSwitch");
    step(0, Drop(kept), "cluster_drop", "RestoreDrop");
}

fn transfers(rig: &mut Rig) {
    for (transfer_id, mut action, operation, label) in [
        (1, Action::Hold(600), "tenant_hold", "TenantHold"),
        (1, Action::Release(Empty {}), "tenant_release", "TenantRelease"),
        (2, Action::Hold(600), "tenant_hold", "TenantHold"),
        (2, Action::Commit(0), "tenant_move", "TenantMove"),
        (3, Action::Arrive(Default::default()), "tenant_arrive", "TenantArrive"),
        (3, Action::Raise(1_000), "tenant_import", "TenantImport"),
        (3, Action::Seal(Empty {}), "tenant_ready", "TenantReady"),
        (3, Action::Finish(0), "tenant_import_finish", "TenantImportFinish"),
        (4, Action::Fence(Empty {}), "tenant_fence", "TenantFence"),
        (5, Action::Reclaim(0), "tenant_reclaim", "TenantReclaim"),
    ] {
        let describe = message!(transferpb::DescribeRequest, name = "t", scan = true);
        rig.send(Method::Transfer(Transfer::Describe), &describe).unwrap();
        let found = rig.response::<transferpb::Description>();
        let tenant = found.account.unwrap().tenant.unwrap();
        let tenant_version = tenant.version;
        match &mut action {
            Action::Commit(fingerprint) => *fingerprint = found.fingerprint,
            // Only a frozen tenant can be fenced.
            Action::Arrive(account) => {
                account.tenant = Some(own::Tenant { frozen: true, ..tenant })
            }
            _ => {}
        }

        let step = transferpb::Step {
            name: "t".into(),
            transfer_id,
            tenant_version,
            action: Some(action),
        };
        rig.call("Transfer/Advance", operation, label, &step);
    }
}

fn migration(rig: &mut Rig) {
    for reopen in ["DiscardAndReopen", "Migration/Reopen"] {
        rig.call(reopen, "migration_reopen", "MigrationReopen", &());
        rig.call("Finish", "migration_finish", "MigrationFinish", &());
    }
    let enable = message!(pb::DowngradeRequest, action = 1, version = "3.6");
    rig.call("Downgrade", "downgrade_enable", "DowngradeInfoSet", &enable);
}
