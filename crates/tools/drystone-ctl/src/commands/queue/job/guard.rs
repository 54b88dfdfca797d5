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
use nix::sys::signal::Signal::{self, SIGCHLD, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM};
use nix::sys::signal::{SigSet, SigmaskHow};
use nix::sys::time::TimeSpec;
use nix::unistd::{ForkResult, Pid, fork, getpgid, getpgrp, getpid, setpgid, setsid};
use rustix::process::{WaitOptions, wait};

use super::channel::{Channel, Message};
use super::processes::Processes;
use super::witness::Witness;
use crate::commands::queue::lease::{GRACE_MAX, Lease};

/// The time between SIGTERM and SIGKILL once `lock` has died. It lets `sudo` or `docker run` pass the signal on.
const ORPHAN_GRACE: Duration = Duration::from_secs(1);
/// The pause between checks while the command is being stopped. No event reports the exit of a grandchild.
const STOPPING_PAUSE: Duration = Duration::from_millis(10);

/// After these, even a command that exits with 0 may have left its children at work.
const INTERRUPTING: [Signal; 4] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM];

/// Makes the process that `command` spawns become the guard, and run the program as its child. With a witness, the
/// program stays in this process group. Returns the channel to the guard.
pub(super) fn insert(
    command: &mut Command,
    lease: Lease,
    witness: Option<Witness>,
) -> io::Result<Channel> {
    let [to_guard, to_lock] = Channel::pair()?;
    to_lock.stop_blocking()?;
    let end_of_lock = to_guard.as_fd().as_raw_fd();
    let mut guard = Guard {
        command: Pid::from_raw(0),
        lock_group: getpgrp(),
        channel: to_lock,
        processes: Processes::new()?,
        witness,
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
        {
            nix::sys::prctl::set_child_subreaper(true)?;
            // With a name of its own, the guard is spared by `killall drystone`.
            nix::sys::prctl::set_name(c"lock-guard")?;
        }

        // SAFETY: this process has only one thread.
        let forked = unsafe { fork() }?;
        if let ForkResult::Parent { child } = forked {
            guard.command = child;
        }
        // Both processes do this, because either may run first. In the child, the ID is 0, which means itself.
        if guard.witness.is_none() {
            let _ = setpgid(guard.command, guard.command);
        }
        if forked.is_child() {
            return Ok(mask.thread_set_mask()?);
        }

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
    lock_group: Pid,
    channel: Channel,
    processes: Processes,
    witness: Option<Witness>,
    lease: Lease,
    /// Set once the command has exited.
    status: Option<ExitStatus>,
    /// Set once the command is being stopped.
    kill_at: Option<Instant>,
    /// Reported instead of the status, if the command was stopped because of the lock.
    cause: Option<Message>,
    has_sent_term: bool,
    is_interrupted: bool,
    is_lock_gone: bool,
}

impl Guard {
    fn run(&mut self) {
        // SIGKILL and SIGSTOP cannot be blocked, and are often sent to the whole group of `lock`.
        let _ = setsid();
        self.channel.send(Message::Started(self.command));

        loop {
            self.receive();
            self.reap();
            if let Some(status) = self.status {
                // A command that succeeds may leave processes behind on purpose.
                let is_success = status.success() && !self.was_interrupted();
                // A signal that was sent proves nothing: the process may belong to another user, or wait for its disk.
                if is_success || self.processes.find(getpid(), self.command).is_empty() {
                    return self.channel.send(self.cause.unwrap_or(Message::Exited(status)));
                }
                self.stop(GRACE_MAX);
            }

            if Instant::now() >= self.lease.stop_at() {
                self.cause = Some(Message::Expired);
                self.stop(self.lease.kill_at().saturating_duration_since(Instant::now()));
            }
            if self.kill_at.is_some_and(|at| at <= Instant::now()) {
                self.processes.find(getpid(), self.command).send(SIGKILL, |_| true);
            }
            self.sleep();
        }
    }

    fn receive(&mut self) {
        while !self.is_lock_gone {
            match self.channel.receive() {
                Ok(Message::Renewed(expires)) => self.lease.expires = expires,
                Ok(Message::Forward(signal)) => self.forward(signal),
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
            Some(_) => STOPPING_PAUSE,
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

    /// Passes on a signal that `lock` has received.
    fn forward(&mut self, signal: Signal) {
        // The guard may have reacted to this SIGTERM already, if it went to the whole group.
        if signal != SIGTERM || self.kill_at.is_none() {
            self.send(signal);
        }
        if let Some(witness) = &mut self.witness {
            witness.forget(signal);
        }
    }

    fn send(&mut self, signal: Signal) {
        self.is_interrupted |= INTERRUPTING.contains(&signal);
        self.has_sent_term |= signal == SIGTERM;

        // The other signals often ask a supervisor to reload, and would kill the workers that it keeps in other groups.
        let is_for_all = matches!(signal, SIGINT | SIGQUIT | SIGTERM);
        let command_group = getpgid(Some(self.command));
        let is_duplicate = self.has_group_received(signal);
        let found = self.processes.find(getpid(), self.command);
        found.send(signal, |group| {
            (is_for_all || command_group == Ok(group))
                && !(is_duplicate && group == self.lock_group)
        });

        if is_for_all {
            // A suspended process would not act on the signal.
            found.send(SIGCONT, |_| true);
            self.processes.accept_no_new_daemons();
        }
    }

    /// After Ctrl-C, the command may exit before `lock` has reported the signal.
    fn was_interrupted(&self) -> bool {
        self.is_interrupted || INTERRUPTING.into_iter().any(|it| self.has_group_received(it))
    }

    fn has_group_received(&self, signal: Signal) -> bool {
        self.witness.as_ref().is_some_and(|witness| witness.has_received(signal))
    }
}
