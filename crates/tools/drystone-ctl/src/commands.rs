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

use futures::future::LocalBoxFuture;

use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::GLOBAL;

/// The version of etcdctl with which this is compatible.
const ETCDCTL_VERSION: &str = "3.7.5";
const API_VERSION: &str = "3.7";
#[cfg(not(feature = "console"))]
const NO_CONSOLE: &str = "the web console is not available, because this program was built without the `console` feature";

/// Runs a command. Behind a trait object, the commands are compiled once, in this crate, and the futures of the callers
/// stay small.
type Handler = for<'a> fn(&'a mut Context<'_>) -> LocalBoxFuture<'a, Result<Exit, Failure>>;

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

/// The handler of the command with these names below the root. `help` and `completion` have none, because they
/// describe the tree itself.
pub(crate) fn handler(names: &[&str]) -> Option<Handler> {
    let handler: Handler = match names {
        ["put"] => |it| Box::pin(kv::put(it)),
        ["get"] => |it| Box::pin(kv::get(it)),
        ["del"] => |it| Box::pin(kv::del(it)),
        ["compaction"] => |it| Box::pin(kv::compaction(it)),
        ["txn"] => |it| Box::pin(txn::txn(it)),
        ["watch"] => |it| Box::pin(watch::watch(it)),
        ["lease", "grant"] => |it| Box::pin(lease::grant(it)),
        ["lease", "revoke"] => |it| Box::pin(lease::revoke(it)),
        ["lease", "timetolive"] => |it| Box::pin(lease::time_to_live(it)),
        ["lease", "list"] => |it| Box::pin(lease::list(it)),
        ["lease", "keep-alive"] => |it| Box::pin(lease::keep_alive(it)),
        ["lock"] => |it| Box::pin(queue::lock(it)),
        ["elect"] => |it| Box::pin(queue::elect(it)),
        ["member", "list"] => |it| Box::pin(member::list(it)),
        ["member", "add"] => |it| Box::pin(member::add(it)),
        ["member", "remove"] => |it| Box::pin(member::remove(it)),
        ["member", "update"] => |it| Box::pin(member::update(it)),
        ["member", "promote"] => |it| Box::pin(member::promote(it)),
        ["member", "priorities"] => |it| Box::pin(priority::list(it)),
        ["move-leader"] => |it| Box::pin(member::move_leader(it)),
        ["alarm", "list"] => |it| Box::pin(alarm::list(it)),
        ["alarm", "disarm"] => |it| Box::pin(alarm::disarm(it)),
        ["make-mirror"] => |it| Box::pin(mirror::make_mirror(it)),
        ["check", "perf"] => |it| Box::pin(check::perf(it)),
        ["check", "datascale"] => |it| Box::pin(check::datascale(it)),
        ["snapshot", "save"] => |it| Box::pin(snapshot::save(it)),
        ["defrag"] => |it| Box::pin(endpoint::defrag(it)),
        ["downgrade", "validate"] => |it| Box::pin(downgrade::validate(it)),
        ["downgrade", "enable"] => |it| Box::pin(downgrade::enable(it)),
        ["downgrade", "cancel"] => |it| Box::pin(downgrade::cancel(it)),
        ["migrate", "check"] => |it| Box::pin(migrate::check(it)),
        ["migrate", "status"] => |it| Box::pin(migrate::status(it)),
        ["migrate", "finish"] => |it| Box::pin(migrate::finish(it)),
        ["migrate", "reopen"] => |it| Box::pin(migrate::reopen(it)),
        ["top"] => |it| Box::pin(inspect::top(it)),
        ["du"] => |it| Box::pin(inspect::du(it)),
        ["history"] => |it| Box::pin(inspect::history(it)),
        ["audit"] => |it| Box::pin(inspect::audit(it)),
        ["diff"] => |it| Box::pin(inspect::diff(it)),
        ["revert"] => |it| Box::pin(inspect::revert(it)),
        ["quota", "set"] => |it| Box::pin(quota::set(it)),
        ["quota", "list"] => |it| Box::pin(quota::list(it)),
        ["quota", "remove"] => |it| Box::pin(quota::remove(it)),
        ["tenant", "add"] => |it| Box::pin(tenant::add(it)),
        ["tenant", "list"] => |it| Box::pin(tenant::list(it)),
        ["tenant", "update"] => |it| Box::pin(tenant::update(it)),
        ["tenant", "freeze"] => |it| Box::pin(tenant::freeze(it)),
        ["tenant", "resume"] => |it| Box::pin(tenant::resume(it)),
        ["tenant", "export"] => |it| Box::pin(tenant::export(it)),
        ["tenant", "import"] => |it| Box::pin(tenant::import(it)),
        ["tenant", "restore"] => |it| Box::pin(tenant::restore(it)),
        ["tenant", "move"] => |it| Box::pin(tenant::relocate(it)),
        ["tenant", "remove"] => |it| Box::pin(tenant::remove(it)),
        ["tenant", "purge"] => |it| Box::pin(tenant::purge(it)),
        ["endpoint", "status"] => |it| Box::pin(endpoint::status(it)),
        ["endpoint", "health"] => |it| Box::pin(endpoint::health(it)),
        ["endpoint", "hashkv"] => |it| Box::pin(endpoint::hash_kv(it)),
        ["auth", "enable"] => |it| Box::pin(auth::enable(it)),
        ["auth", "disable"] => |it| Box::pin(auth::disable(it)),
        ["auth", "status"] => |it| Box::pin(auth::status(it)),
        ["user", "add"] => |it| Box::pin(user::add(it)),
        ["user", "delete"] => |it| Box::pin(user::delete(it)),
        ["user", "get"] => |it| Box::pin(user::get(it)),
        ["user", "list"] => |it| Box::pin(user::list(it)),
        ["user", "passwd"] => |it| Box::pin(user::passwd(it)),
        ["user", "grant-role"] => |it| Box::pin(user::grant_role(it)),
        ["user", "revoke-role"] => |it| Box::pin(user::revoke_role(it)),
        ["role", "add"] => |it| Box::pin(role::add(it)),
        ["role", "delete"] => |it| Box::pin(role::delete(it)),
        ["role", "get"] => |it| Box::pin(role::get(it)),
        ["role", "list"] => |it| Box::pin(role::list(it)),
        ["role", "grant-permission"] => |it| Box::pin(role::grant_permission(it)),
        ["role", "revoke-permission"] => |it| Box::pin(role::revoke_permission(it)),
        ["cluster", "status"] => |it| Box::pin(cluster::status(it)),
        ["cluster", "restore"] => |it| Box::pin(cluster::restore(it)),
        ["cluster", "rollback"] => |it| Box::pin(cluster::rollback(it)),
        ["cluster", "drop"] => |it| Box::pin(cluster::drop_state(it)),
        ["member", "replace"] => |it| Box::pin(cluster::replace(it)),
        ["member", "can-stop"] => |it| Box::pin(cluster::can_stop(it)),
        ["role", "grant-privilege"] => |it| Box::pin(role::grant_privilege(it)),
        ["role", "revoke-privilege"] => |it| Box::pin(role::revoke_privilege(it)),
        ["version"] => |it| Box::pin(async { version(it) }),
        ["options"] => |it| Box::pin(async { options(it) }),
        // `drystone ui` is the root of its own tree.
        #[cfg(feature = "console")]
        [] => |it| Box::pin(inspect::ui(it)),
        #[cfg(not(feature = "console"))]
        [] => |_| Box::pin(async { Err(Failure::feature(NO_CONSOLE)) }),
        _ => return None,
    };
    Some(handler)
}

fn version(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let own = env!("CARGO_PKG_VERSION");
    context.out(format!(
        "etcdctl version: {ETCDCTL_VERSION}\nAPI version: {API_VERSION}\ndrystone version: {own}\n"
    ))?;
    Ok(Exit::SUCCESS)
}

fn options(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let flags = drystone_go::flags::help(&[], GLOBAL);
    context.out(format!("Global flags, which every command accepts:\n\n{flags}"))?;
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
