//! Keeps root from leaving files in a data directory that the member's user cannot open.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Runs `work` as the owner of `file`, if this process runs as root. Changing the owners afterward would not survive
/// an interruption.
pub(crate) fn as_owner_of<T: Send>(
    file: &Path,
    work: impl FnOnce() -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    let owner =
        file.metadata().ok().filter(|it| it.uid() != 0 && rustix::process::geteuid().is_root());
    let Some(owner) = owner else { return work() };

    let run = || {
        if let Err(error) = switch_thread_to(owner.uid(), owner.gid()) {
            anyhow::bail!(
                "the data belongs to user {}, and root cannot switch to that user: {error}. Run this command as that user",
                owner.uid()
            );
        }
        work()
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The threads that this one starts, such as RocksDB's, inherit the user.
#[cfg(target_os = "linux")]
fn switch_thread_to(user: u32, group: u32) -> std::io::Result<()> {
    rustix::thread::set_thread_gid(rustix::process::Gid::from_raw(group))?;
    Ok(rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(user))?)
}

#[cfg(not(target_os = "linux"))]
fn switch_thread_to(_: u32, _: u32) -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}
