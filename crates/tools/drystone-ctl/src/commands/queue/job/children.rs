//! The children of this process, including the orphans of a job. No other code may wait for children meanwhile.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use nix::sys::signal::{SigSet, Signal};
use nix::unistd::Pid;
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

/// Reaps all children until it is dropped.
pub(super) struct Children(mpsc::Receiver<(Pid, ExitStatus)>);

impl Children {
    pub(super) fn reap() -> io::Result<Children> {
        let (report, changes) = mpsc::channel(UNREAD_CHANGES_MAX);
        std::thread::Builder::new().name("reaper".to_owned()).spawn(move || {
            // The calling thread may have blocked this signal, and some thread must receive it.
            let _ = SigSet::from(Signal::SIGTTOU).thread_unblock();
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
