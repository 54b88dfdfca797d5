//! Where the records of reverts are, and whose name they have.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use drystone_inspect::revert::Records;

use crate::context::Context;

fn variable<'a>(context: &'a Context<'_>, name: &str) -> Option<&'a str> {
    context.io.env.get(name).map(String::as_str).filter(|value| !value.is_empty())
}

/// `--record-dir`, or else the user's state directory. In a container only the temporary one may be writable.
pub(super) fn records(context: &Context<'_>, record_dir: Option<&str>) -> Records {
    if let Some(dir) = record_dir.filter(|dir| !dir.is_empty()) {
        return Records::new(vec![dir.into()]);
    }
    let in_home = variable(context, "HOME").map(|home| PathBuf::from(home).join(".local/state"));
    let state = variable(context, "XDG_STATE_HOME").map(PathBuf::from).or(in_home);
    let user_id = rustix::process::geteuid().as_raw();
    let temporary = std::env::temp_dir().join(format!("drystone-reverts-{user_id}"));
    // Anyone can create that directory, and an undo writes what its record says.
    let is_foreign = temporary
        .symlink_metadata()
        .is_ok_and(|found| !found.is_dir() || found.uid() != user_id || found.mode() & 0o022 != 0);
    let state = state.map(|dir| dir.join("drystone/reverts"));
    Records::new(state.into_iter().chain((!is_foreign).then_some(temporary)).collect())
}

/// The account on this machine, with the cluster's user if there is one.
pub(super) fn user(context: &Context<'_>) -> String {
    let account =
        ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(|name| variable(context, name));
    let account = account
        .map_or_else(|| format!("uid {}", rustix::process::geteuid().as_raw()), str::to_owned);
    match context.global.user.split(':').next() {
        None | Some("") => account,
        Some(user) => format!("{account} as {user}"),
    }
}
