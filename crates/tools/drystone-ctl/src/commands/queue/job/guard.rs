//! The command's parent, which stops the command before the lease can expire.
//!
//! The guard adopts the command's orphans and has no other children, so its descendants are exactly the command's
//! processes. It is a fork of a process with several threads, so it must not allocate memory or take locks.
#![expect(unsafe_code, reason = "there is no safe way to fork")]

use std::io::{self, ErrorKind};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::select::{FdSet, pselect};
use nix::sys::signal::Signal::{
    self, SIGCHLD, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH,
};
use nix::sys::signal::{SigSet, SigmaskHow, killpg};
use nix::sys::time::TimeSpec;
use nix::unistd::{ForkResult, Pid, fork, setpgid};
use rustix::process::{WaitOptions, wait};

use super::channel::{Channel, Message};
use super::fork::detach;
use super::processes::{Processes, SEARCH_PAUSE};
use crate::commands::queue::lease::{GRACE_MAX, Lease};

/// The time between SIGTERM and SIGKILL once `lock` has died. It lets `sudo` or `docker run` pass the signal on.
const ORPHAN_GRACE: Duration = Duration::from_secs(1);

/// Makes the process that `command` spawns become the guard, and run the program as its child in a new process group.
/// Returns the channel to the guard.
pub(super) fn insert(command: &mut Command, lease: Lease) -> io::Result<Channel> {
    let [to_guard, to_lock] = Channel::pair()?;
    to_lock.stop_blocking()?;
    let end_of_lock = to_guard.as_fd().as_raw_fd();
    let mut guard = Guard {
        command: Pid::from_raw(0),
        channel: to_lock,
        processes: Processes::new()?,
        lease,
        status: None,
        kill_at: None,
        cause: None,
        has_sent_term: false,
        is_interrupted: false,
        is_lock_gone: false,
    };

    let split = move || {
        // SAFETY: this is the child's copy of the descriptor, which it never uses or drops.
        unsafe { nix::libc::close(end_of_lock) };
        let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
        #[cfg(target_os = "linux")]
        nix::sys::prctl::set_child_subreaper(true)?;
        // SIGKILL and SIGSTOP cannot be blocked, and are often sent to the whole group of `lock`.
        setpgid(Pid::this(), Pid::this())?;

        // SAFETY: this process has only one thread.
        let ForkResult::Parent { child } = unsafe { fork() }? else {
            setpgid(Pid::this(), Pid::this())?;
            // `lock` and the guard may be killed together, because they have the same command line.
            #[cfg(target_os = "linux")]
            nix::sys::prctl::set_pdeathsig(SIGKILL)?;
            return Ok(mask.thread_set_mask()?);
        };
        // The group must exist from now on, even if the child has not run yet.
        let _ = setpgid(child, child);
        guard.command = child;

        // SAFETY: the guard uses only its channel, and never returns.
        unsafe { detach(c"lock-guard", guard.channel.as_fd().as_raw_fd()) };
        guard.run();
        // SAFETY: `_exit` has no preconditions. Unlike `exit`, it runs none of the parent's cleanup.
        unsafe { nix::libc::_exit(0) }
    };
    // SAFETY: `split` only makes system calls, and uses memory that is already allocated.
    unsafe { command.pre_exec(split) };
    Ok(to_guard)
}

struct Guard {
    command: Pid,
    channel: Channel,
    processes: Processes,
    lease: Lease,
    /// Set once the command has exited.
    status: Option<ExitStatus>,
    /// Set once the command is being stopped.
    kill_at: Option<Instant>,
    /// Reported instead of the status, if the command was stopped because of the lock.
    cause: Option<Message>,
    has_sent_term: bool,
    /// Whether the command was told to exit. Even if it exits with 0, it may then have left its children at work.
    is_interrupted: bool,
    is_lock_gone: bool,
}

impl Guard {
    fn run(&mut self) {
        self.channel.send(Message::Started(self.command));

        loop {
            self.receive();
            self.reap();
            if let Some(status) = self.status {
                // A command that succeeds may leave processes behind on purpose.
                let is_success = status.success() && !self.is_interrupted;
                // A signal that was sent proves nothing: the process may belong to another user, or wait for its disk.
                if is_success || self.processes.are_gone(self.command) {
                    return self.channel.send(self.cause.unwrap_or(Message::Exited(status)));
                }
                self.stop(GRACE_MAX);
            }

            if Instant::now() >= self.lease.stop_at() {
                self.cause = Some(Message::Expired);
                self.stop(self.lease.kill_at().saturating_duration_since(Instant::now()));
            }
            if self.kill_at.is_some_and(|at| at <= Instant::now()) {
                self.processes.send(self.command, SIGKILL);
            }
            self.sleep();
        }
    }

    fn receive(&mut self) {
        while !self.is_lock_gone {
            match self.channel.receive() {
                Ok(Message::Renewed(expires)) => self.lease.expires = expires,
                Ok(Message::Forward(signal)) => self.send(signal),
                Ok(Message::Lost) => {
                    self.cause.get_or_insert(Message::Lost);
                    self.stop(self.lease.grace());
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                _ => {
                    self.is_lock_gone = true;
                    self.stop(ORPHAN_GRACE);
                }
            }
        }
    }

    fn reap(&mut self) {
        while let Ok(Some((child, status))) = wait(WaitOptions::NOHANG) {
            if child.as_raw_pid() == self.command.as_raw() {
                self.status.get_or_insert(ExitStatus::from_raw(status.as_raw()));
            }
        }
    }

    /// Waits until a message arrives, a child exits, or a signal is due.
    fn sleep(&self) {
        let timeout = match self.kill_at {
            Some(_) => SEARCH_PAUSE,
            None => self.lease.stop_at().saturating_duration_since(Instant::now()),
        };
        let mut readable = FdSet::new();
        if !self.is_lock_gone {
            readable.insert(self.channel.as_fd());
        }

        let mut blocked = SigSet::all();
        blocked.remove(SIGCHLD);
        let _ = pselect(None, &mut readable, None, None, &TimeSpec::from(timeout), &blocked);
    }

    /// Sends SIGTERM, and schedules SIGKILL for no later than `grace` from now.
    fn stop(&mut self, grace: Duration) {
        // Many programs abort their cleanup at a second SIGTERM.
        if !self.has_sent_term {
            self.send(SIGTERM);
        }
        let at = Instant::now() + grace;
        self.kill_at = Some(self.kill_at.map_or(at, |earlier| earlier.min(at)));
    }

    fn send(&mut self, signal: Signal) {
        // These often ask a supervisor to reload, and would kill the workers that it keeps in other groups.
        if matches!(signal, SIGHUP | SIGUSR1 | SIGUSR2 | SIGWINCH) {
            let _ = killpg(self.command, signal);
        } else {
            self.processes.send(self.command, signal);
        }

        if matches!(signal, SIGHUP | SIGINT | SIGQUIT | SIGTERM) {
            self.is_interrupted = true;
            self.has_sent_term |= signal == SIGTERM;
            if signal != SIGHUP {
                self.processes.accept_no_new_daemons();
            }
            // A suspended process would not act on the signal.
            self.processes.send(self.command, SIGCONT);
        }
    }
}
