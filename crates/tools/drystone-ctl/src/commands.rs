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

use drystone_go::flags;
use futures::future::LocalBoxFuture;

use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::{self, Command, Global};

/// The version of etcdctl with which this is compatible.
const ETCDCTL_VERSION: &str = "3.7.5";
const API_VERSION: &str = "3.7";
#[cfg(not(feature = "console"))]
const NO_CONSOLE: &str = "the web console is not available, because this program was built without the `console` feature";

type Running<'a> = LocalBoxFuture<'a, Result<Exit, Failure>>;

/// What a user needs for one of Drystone's own commands. etcdctl's commands keep etcdctl's errors.
pub(crate) fn requirement(names: &[&str]) -> Option<&'static str> {
    match names {
        ["du" | "diff"] => Some("read permission on the entire prefix"),
        ["history"] => Some("read permission on the key"),
        ["revert"] => Some("read and write permission on the entire prefix"),
        ["member", "priorities"] => Some("an authenticated user"),
        ["cluster", "status"] | ["member", "can-stop"] => {
            Some("the root role or the monitor privilege")
        }
        ["top" | "audit"]
        | ["cluster" | "migrate" | "quota" | "tenant", _]
        | ["member", "replace"]
        | ["role", "grant-privilege" | "revoke-privilege"] => Some("the root role"),
        _ => None,
    }
}

/// Runs a command. Behind a trait object, the commands are compiled once, in this crate, and the futures of the callers
/// stay small.
pub(crate) fn run<'a>(command: &'a Command, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        Command::Put(flags) => Box::pin(kv::put(context, flags)),
        Command::Get(flags) => Box::pin(kv::get(context, flags)),
        Command::Del(flags) => Box::pin(kv::del(context, flags)),
        Command::Compaction { physical } => Box::pin(kv::compaction(context, *physical)),
        Command::Txn { interactive } => Box::pin(txn::txn(context, *interactive)),
        Command::Watch { interactive, watch } => {
            Box::pin(watch::watch(context, *interactive, watch))
        }
        Command::Lease(command) => run_lease(command, context),
        Command::Lock { ttl } => Box::pin(queue::lock(context, *ttl)),
        Command::Elect { listen } => Box::pin(queue::elect(context, *listen)),
        Command::Member(command) => run_member(command, context),
        Command::MoveLeader => Box::pin(member::move_leader(context)),
        Command::Alarm(command) => match command {
            tree::Alarm::List => Box::pin(alarm::list(context)),
            tree::Alarm::Disarm => Box::pin(alarm::disarm(context)),
        },
        Command::MakeMirror(flags) => Box::pin(mirror::make_mirror(context, flags)),
        Command::Check(command) => match command {
            tree::Check::Perf(flags) => Box::pin(check::perf(context, flags)),
            tree::Check::Datascale(flags) => Box::pin(check::datascale(context, flags)),
        },
        Command::Snapshot(tree::Snapshot::Save) => Box::pin(snapshot::save(context)),
        Command::Defrag { cluster } => Box::pin(endpoint::defrag(context, *cluster)),
        Command::Downgrade(command) => match command {
            tree::Downgrade::Validate => Box::pin(downgrade::validate(context)),
            tree::Downgrade::Enable => Box::pin(downgrade::enable(context)),
            tree::Downgrade::Cancel => Box::pin(downgrade::cancel(context)),
        },
        Command::Migrate(command) => run_migrate(command, context),
        Command::Top(flags) => Box::pin(inspect::top(context, flags)),
        Command::Du(flags) => Box::pin(inspect::du(context, flags)),
        Command::History(flags) => Box::pin(inspect::history(context, flags)),
        Command::Audit(flags) => Box::pin(inspect::audit(context, flags)),
        Command::Diff(flags) => Box::pin(inspect::diff(context, flags)),
        Command::Revert(flags) => Box::pin(inspect::revert(context, flags)),
        Command::Quota(command) => match command {
            tree::Quota::Set { per_folder } => Box::pin(quota::set(context, *per_folder)),
            tree::Quota::List => Box::pin(quota::list(context)),
            tree::Quota::Remove => Box::pin(quota::remove(context)),
        },
        Command::Tenant(command) => run_tenant(command, context),
        Command::Endpoint { cluster, command } => match command {
            tree::Endpoint::Status => Box::pin(endpoint::status(context, *cluster)),
            tree::Endpoint::Health => Box::pin(endpoint::health(context, *cluster)),
            tree::Endpoint::Hashkv { rev } => Box::pin(endpoint::hash_kv(context, *cluster, *rev)),
        },
        Command::Auth(command) => match command {
            tree::Auth::Enable => Box::pin(auth::enable(context)),
            tree::Auth::Disable => Box::pin(auth::disable(context)),
            tree::Auth::Status => Box::pin(auth::status(context)),
        },
        Command::User(command) => run_user(command, context),
        Command::Role(command) => run_role(command, context),
        Command::Cluster(command) => run_cluster(command, context),
        Command::Version => Box::pin(async { version(context) }),
        Command::Options => Box::pin(async { options(context) }),
        #[cfg(feature = "console")]
        Command::Ui(flags) => Box::pin(inspect::ui(context, flags)),
        #[cfg(not(feature = "console"))]
        Command::Ui(_) => Box::pin(async { Err(Failure::feature(NO_CONSOLE)) }),
        Command::Help | Command::Completion => {
            unreachable!("the caller has the tree that they describe")
        }
    }
}

fn run_lease<'a>(command: &'a tree::Lease, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        tree::Lease::Grant => Box::pin(lease::grant(context)),
        tree::Lease::Revoke => Box::pin(lease::revoke(context)),
        tree::Lease::Timetolive { keys } => Box::pin(lease::time_to_live(context, *keys)),
        tree::Lease::List => Box::pin(lease::list(context)),
        tree::Lease::KeepAlive { once } => Box::pin(lease::keep_alive(context, *once)),
    }
}

fn run_member<'a>(command: &'a tree::Member, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        tree::Member::List(flags) => Box::pin(member::list(context, flags)),
        tree::Member::Add { peer_urls, learner } => {
            Box::pin(member::add(context, peer_urls, *learner))
        }
        tree::Member::Remove => Box::pin(member::remove(context)),
        tree::Member::Update(flags) => Box::pin(member::update(context, flags)),
        tree::Member::Promote => Box::pin(member::promote(context)),
        tree::Member::Priorities => Box::pin(priority::list(context)),
        tree::Member::Replace(flags) => Box::pin(cluster::replace(context, flags)),
        tree::Member::CanStop(flags) => Box::pin(cluster::can_stop(context, flags)),
    }
}

fn run_migrate<'a>(command: &'a tree::Migrate, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        tree::Migrate::Check { hash } => Box::pin(migrate::check(context, *hash)),
        tree::Migrate::Status => Box::pin(migrate::status(context)),
        tree::Migrate::Finish => Box::pin(migrate::finish(context)),
        tree::Migrate::Reopen { to, discard_tenants } => {
            Box::pin(migrate::reopen(context, to, *discard_tenants))
        }
    }
}

fn run_tenant<'a>(command: &'a tree::Tenant, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        tree::Tenant::Add(flags) => Box::pin(tenant::add(context, flags)),
        tree::Tenant::List => Box::pin(tenant::list(context)),
        tree::Tenant::Update { quota, limits } => Box::pin(tenant::update(context, quota, limits)),
        tree::Tenant::Freeze => Box::pin(tenant::freeze(context)),
        tree::Tenant::Resume(flags) => Box::pin(tenant::resume(context, flags)),
        tree::Tenant::Export(flags) => Box::pin(tenant::export(context, flags)),
        tree::Tenant::Import(flags) => Box::pin(tenant::import(context, flags)),
        tree::Tenant::Restore(flags) => Box::pin(tenant::restore(context, flags)),
        tree::Tenant::Move(flags) => Box::pin(tenant::relocate(context, flags)),
        tree::Tenant::Remove(confirmation) => Box::pin(tenant::remove(context, *confirmation)),
        tree::Tenant::Purge { force, confirmation } => {
            Box::pin(tenant::purge(context, *force, *confirmation))
        }
    }
}

fn run_user<'a>(command: &'a tree::User, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        tree::User::Add(flags) => Box::pin(user::add(context, flags)),
        tree::User::Delete => Box::pin(user::delete(context)),
        tree::User::Get { detail } => Box::pin(user::get(context, *detail)),
        tree::User::List => Box::pin(user::list(context)),
        tree::User::Passwd { interactive } => Box::pin(user::passwd(context, *interactive)),
        tree::User::GrantRole => Box::pin(user::grant_role(context)),
        tree::User::RevokeRole => Box::pin(user::revoke_role(context)),
    }
}

fn run_role<'a>(command: &'a tree::Role, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        tree::Role::Add => Box::pin(role::add(context)),
        tree::Role::Delete => Box::pin(role::delete(context)),
        tree::Role::Get => Box::pin(role::get(context)),
        tree::Role::List => Box::pin(role::list(context)),
        tree::Role::GrantPermission(flags) => Box::pin(role::grant_permission(context, *flags)),
        tree::Role::RevokePermission(flags) => Box::pin(role::revoke_permission(context, *flags)),
        tree::Role::GrantPrivilege => Box::pin(role::grant_privilege(context)),
        tree::Role::RevokePrivilege => Box::pin(role::revoke_privilege(context)),
    }
}

fn run_cluster<'a>(command: &'a tree::Cluster, context: &'a mut Context<'_>) -> Running<'a> {
    match command {
        tree::Cluster::Status { data_dir } => Box::pin(cluster::status(context, data_dir)),
        tree::Cluster::Restore(flags) => Box::pin(cluster::restore(context, flags)),
        tree::Cluster::Rollback(flags) => Box::pin(cluster::rollback(context, flags)),
        tree::Cluster::Drop(approval) => Box::pin(cluster::drop_state(context, *approval)),
    }
}

fn version(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let own = env!("CARGO_PKG_VERSION");
    context.out(format!(
        "etcdctl version: {ETCDCTL_VERSION}\nAPI version: {API_VERSION}\ndrystone version: {own}\n"
    ))?;
    Ok(Exit::SUCCESS)
}

fn options(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let listed = flags::help([], flags::command_of::<Global>().get_arguments());
    context.out(format!("Global flags, which every command accepts:\n\n{listed}"))?;
    Ok(Exit::SUCCESS)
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
