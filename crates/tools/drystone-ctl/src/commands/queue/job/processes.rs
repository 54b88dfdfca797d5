//! The children of this process, including the orphans of a job. No other code may wait for children meanwhile.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::{fs, io};

use nix::unistd::{Pid, getpgid, getpgrp, getsid};
use rustix::io::retry_on_intr;
use rustix::process::{WaitOptions, wait};
use tokio::signal::unix::SignalKind;
use tokio::sync::mpsc;

/// The reaper waits while this many changes are unread.
const UNREAD_CHANGES_MAX: usize = 64;

/// Call before the first child is started.
pub(super) fn prepare_to_reap() -> io::Result<()> {
    // If this process has inherited an ignored SIGCHLD, the kernel discards exit codes. Any handler ends that.
    drop(drystone_go::process::signal(SignalKind::child())?);
    // Orphans would otherwise go to a container's first process, which may never reap them. As zombies, they would
    // keep their group from becoming empty.
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_child_subreaper(true)?;
    Ok(())
}

/// The other process groups in which this process has children, on Linux. A daemon has left the session, and does
/// not count.
pub(super) fn groups_of_children() -> Vec<Pid> {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let lists =
        Vec::from_iter(threads.flat_map(|it| fs::read_to_string(it.path().join("children"))));
    let children = lists.iter().flat_map(|list| list.split_whitespace()).flat_map(str::parse);

    let in_session = children.map(Pid::from_raw).filter(|it| getsid(Some(*it)) == getsid(None));
    in_session.flat_map(|child| getpgid(Some(child))).filter(|group| *group != getpgrp()).collect()
}

/// Reaps all children until it is dropped.
pub(super) struct Children(mpsc::Receiver<(Pid, ExitStatus)>);

impl Children {
    pub(super) fn reap() -> io::Result<Children> {
        let (report, changes) = mpsc::channel(UNREAD_CHANGES_MAX);
        std::thread::Builder::new().name("reaper".to_owned()).spawn(move || {
            while let Ok(Some((child, status))) = retry_on_intr(|| wait(WaitOptions::UNTRACED)) {
                let child = Pid::from_raw(child.as_raw_pid());
                if report.blocking_send((child, ExitStatus::from_raw(status.as_raw()))).is_err() {
                    return;
                }
            }
        })?;
        Ok(Children(changes))
    }

    /// Waits until a child stops or exits. Never returns if no child is left.
    pub(super) async fn next_change(&mut self) -> (Pid, ExitStatus) {
        match self.0.recv().await {
            Some(change) => change,
            None => std::future::pending().await,
        }
    }
}
