//! Implements the commands.

mod alarm;
mod auth;
mod check;
mod cluster;
mod downgrade;
mod endpoint;
mod inspect;
mod kv;
mod lease;
mod member;
mod migrate;
mod mirror;
mod priority;
mod queue;
mod quota;
mod range;
mod role;
mod snapshot;
mod tenant;
mod txn;
mod user;
mod watch;

pub(crate) use range::prefix_end;

use crate::cli::Action;
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::GLOBAL;

/// The version of etcdctl with which this is compatible.
const ETCDCTL_VERSION: &str = "3.7.5";
const API_VERSION: &str = "3.7";

pub(crate) async fn run(action: Action, context: &mut Context<'_>) -> Result<Exit, Failure> {
    execute(action, context).await.map_err(|failure| match requirement(action) {
        Some(needed) => failure.requiring(needed),
        None => failure,
    })
}

/// What a user needs for one of Drystone's own commands. etcdctl's commands keep etcdctl's errors.
fn requirement(action: Action) -> Option<&'static str> {
    match action {
        Action::Du | Action::Diff => Some("read permission on the entire prefix"),
        Action::History => Some("read permission on the key"),
        Action::Revert => Some("read and write permission on the entire prefix"),
        Action::MemberPriorities => Some("an authenticated user"),
        Action::ClusterStatus | Action::MemberCanStop => {
            Some("the root role or the monitor privilege")
        }
        Action::Top
        | Action::Audit
        | Action::ClusterRestore
        | Action::ClusterRollback
        | Action::ClusterDrop
        | Action::MemberReplace
        | Action::MigrateCheck
        | Action::MigrateStatus
        | Action::MigrateFinish
        | Action::MigrateReopen
        | Action::QuotaSet
        | Action::QuotaList
        | Action::QuotaRemove
        | Action::TenantAdd
        | Action::TenantList
        | Action::TenantUpdate
        | Action::TenantFreeze
        | Action::TenantResume
        | Action::TenantExport
        | Action::TenantImport
        | Action::TenantRestore
        | Action::TenantMove
        | Action::TenantRemove
        | Action::TenantPurge
        | Action::RoleGrantPrivilege
        | Action::RoleRevokePrivilege => Some("the root role"),
        _ => None,
    }
}

async fn execute(action: Action, context: &mut Context<'_>) -> Result<Exit, Failure> {
    match action {
        Action::Put => kv::put(context).await,
        Action::Get => kv::get(context).await,
        Action::Del => kv::del(context).await,
        Action::Compaction => kv::compaction(context).await,
        Action::Txn => txn::txn(context).await,
        Action::Watch => watch::watch(context).await,
        Action::LeaseGrant => lease::grant(context).await,
        Action::LeaseRevoke => lease::revoke(context).await,
        Action::LeaseTimeToLive => lease::time_to_live(context).await,
        Action::LeaseList => lease::list(context).await,
        Action::LeaseKeepAlive => lease::keep_alive(context).await,
        Action::Lock => queue::lock(context).await,
        Action::Elect => queue::elect(context).await,
        Action::MemberList => member::list(context).await,
        Action::MemberAdd => member::add(context).await,
        Action::MemberRemove => member::remove(context).await,
        Action::MemberUpdate => member::update(context).await,
        Action::MemberPromote => member::promote(context).await,
        Action::MemberPriorities => priority::list(context).await,
        Action::MoveLeader => member::move_leader(context).await,
        Action::AlarmList => alarm::list(context).await,
        Action::AlarmDisarm => alarm::disarm(context).await,
        Action::MakeMirror => mirror::make_mirror(context).await,
        Action::CheckPerf => check::perf(context).await,
        Action::CheckDatascale => check::datascale(context).await,
        Action::SnapshotSave => snapshot::save(context).await,
        Action::Defrag => endpoint::defrag(context).await,
        Action::DowngradeValidate => downgrade::validate(context).await,
        Action::DowngradeEnable => downgrade::enable(context).await,
        Action::DowngradeCancel => downgrade::cancel(context).await,
        Action::MigrateCheck => migrate::check(context).await,
        Action::MigrateStatus => migrate::status(context).await,
        Action::MigrateFinish => migrate::finish(context).await,
        Action::MigrateReopen => migrate::reopen(context).await,
        Action::Top => inspect::top(context).await,
        Action::Du => inspect::du(context).await,
        Action::History => inspect::history(context).await,
        Action::Audit => inspect::audit(context).await,
        Action::Diff => inspect::diff(context).await,
        Action::Revert => inspect::revert(context).await,
        Action::QuotaSet => quota::set(context).await,
        Action::QuotaList => quota::list(context).await,
        Action::QuotaRemove => quota::remove(context).await,
        Action::TenantAdd => tenant::add(context).await,
        Action::TenantList => tenant::list(context).await,
        Action::TenantUpdate => tenant::update(context).await,
        Action::TenantFreeze => tenant::freeze(context).await,
        Action::TenantResume => tenant::resume(context).await,
        Action::TenantExport => tenant::export(context).await,
        Action::TenantImport => tenant::import(context).await,
        Action::TenantRestore => tenant::restore(context).await,
        Action::TenantMove => Box::pin(tenant::relocate(context)).await,
        Action::TenantRemove => tenant::remove(context).await,
        Action::TenantPurge => tenant::purge(context).await,
        #[cfg(feature = "console")]
        Action::Ui => inspect::ui(context).await,
        #[cfg(not(feature = "console"))]
        Action::Ui => Err(Failure::feature(
            "the web console is not available, because this program was built without the \
             `console` feature",
        )),
        Action::EndpointStatus => endpoint::status(context).await,
        Action::EndpointHealth => endpoint::health(context).await,
        Action::EndpointHashKv => endpoint::hash_kv(context).await,
        Action::AuthEnable => auth::enable(context).await,
        Action::AuthDisable => auth::disable(context).await,
        Action::AuthStatus => auth::status(context).await,
        Action::UserAdd => user::add(context).await,
        Action::UserDelete => user::delete(context).await,
        Action::UserGet => user::get(context).await,
        Action::UserList => user::list(context).await,
        Action::UserPasswd => user::passwd(context).await,
        Action::UserGrantRole => user::grant_role(context).await,
        Action::UserRevokeRole => user::revoke_role(context).await,
        Action::RoleAdd => role::add(context).await,
        Action::RoleDelete => role::delete(context).await,
        Action::RoleGet => role::get(context).await,
        Action::RoleList => role::list(context).await,
        Action::RoleGrantPermission => role::grant_permission(context).await,
        Action::RoleRevokePermission => role::revoke_permission(context).await,
        Action::ClusterStatus => Box::pin(cluster::status(context)).await,
        Action::ClusterRestore => Box::pin(cluster::restore(context)).await,
        Action::ClusterRollback => Box::pin(cluster::rollback(context)).await,
        Action::ClusterDrop => Box::pin(cluster::drop_state(context)).await,
        Action::MemberReplace => Box::pin(cluster::replace(context)).await,
        Action::MemberCanStop => Box::pin(cluster::can_stop(context)).await,
        Action::RoleGrantPrivilege => Box::pin(role::grant_privilege(context)).await,
        Action::RoleRevokePrivilege => Box::pin(role::revoke_privilege(context)).await,
        Action::Version => {
            let own = env!("CARGO_PKG_VERSION");
            context.out(format!(
                "etcdctl version: {ETCDCTL_VERSION}\nAPI version: {API_VERSION}\n\
                 drystone version: {own}\n"
            ))?;
            Ok(Exit::SUCCESS)
        }
        Action::Options => {
            let flags = drystone_go::flags::help(&[], GLOBAL);
            context.out(format!("Global flags, which every command accepts:\n\n{flags}"))?;
            Ok(Exit::SUCCESS)
        }
        // Handled by `run`, which has the tree of commands.
        Action::Completion | Action::Help => Ok(Exit::SUCCESS),
    }
}

/// The arguments of a command that takes exactly `N`, as text.
fn exact_args<const N: usize>(context: &Context<'_>, needs: &str) -> Result<[String; N], Failure> {
    let args: Vec<String> =
        context.args().iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect();
    args.try_into().map_err(|_| Failure::arguments(needs))
}

/// The only argument of a command about a user or a role.
fn name_arg(context: &Context<'_>, noun: &str, verb: &str) -> Result<String, Failure> {
    let needs = format!("{noun} {verb} command requires {noun} name as its argument");
    exact_args(context, &needs).map(|[name]| name)
}
