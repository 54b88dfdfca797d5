//! The command's parent, which stops the command before the lease can expire.
//!
//! The guard adopts the command's orphans, and its only other child is the leader of the command's group. So all its
//! descendants belong to the job.
//!
//! It is a fork of a process with several threads, so it must not allocate memory or take locks.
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
use nix::sys::signal::{SigSet, SigmaskHow, kill, killpg};
use nix::sys::time::TimeSpec;
use nix::unistd::{ForkResult, Pid, fork, getpgid, setpgid};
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
        group: Pid::from_raw(0),
        leader: None,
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

        guard.group = start_leader()?;
        guard.leader = Some(guard.group);

        // SAFETY: this process has only one thread.
        let ForkResult::Parent { child } = unsafe { fork() }? else {
            setpgid(Pid::this(), guard.group)?;
            // `lock` and the guard may be killed together, because they have the same command line.
            #[cfg(target_os = "linux")]
            nix::sys::prctl::set_pdeathsig(SIGKILL)?;
            return Ok(mask.thread_set_mask()?);
        };
        // Signals must reach the child from now on, even if it has not run yet.
        let _ = setpgid(child, guard.group);
        guard.command = child;
        guard.processes.set_command(child);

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

/// Starts an idle process that leads a new group. The command must not lead it, because a leader cannot start a
/// session: `setsid PROGRAM` would fork and exit at once.
///
/// The leader exits with the number of the signal that ends it. That tells the guard about Ctrl-C, which bypasses `lock`.
fn start_leader() -> nix::Result<Pid> {
    // SAFETY: this process has only one thread, and the child never returns.
    if let ForkResult::Parent { child } = unsafe { fork() }? {
        return setpgid(child, child).map(|()| child);
    }

    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_pdeathsig(SIGKILL);
    // SAFETY: the leader uses no descriptor.
    unsafe { detach(c"lock-leader", nix::libc::STDERR_FILENO) };
    let signal = (SIGINT | SIGQUIT | SIGTERM).wait().unwrap_or(SIGTERM);
    // SAFETY: `_exit` has no preconditions. Unlike `exit`, it runs none of the parent's cleanup.
    unsafe { nix::libc::_exit(signal as i32) }
}

struct Guard {
    command: Pid,
    group: Pid,
    /// Set until the leader has exited, or the guard itself has interrupted the group.
    leader: Option<Pid>,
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
        self.channel.send(Message::Started(self.group));

        loop {
            self.receive();
            self.reap();
            if let (Some(status), None) = (self.status, self.leader) {
                // A command that succeeds may leave processes behind on purpose.
                let is_success = status.success() && !self.is_interrupted;
                // A signal that was sent proves nothing: the process may belong to another user, or wait for its disk.
                if is_success || self.processes.are_gone(self.group) {
                    return self.channel.send(self.cause.unwrap_or(Message::Exited(status)));
                }
                self.stop(GRACE_MAX);
            }

            if Instant::now() >= self.lease.stop_at() {
                self.cause = Some(Message::Expired);
                self.stop(self.lease.kill_at().saturating_duration_since(Instant::now()));
            }
            if self.kill_at.is_some_and(|at| at <= Instant::now()) {
                self.processes.send(self.group, SIGKILL);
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
            let child = Pid::from_raw(child.as_raw_pid());
            let status = ExitStatus::from_raw(status.as_raw());
            if child == self.command && self.status.is_none() {
                self.status = Some(status);
                // The leader reports an earlier Ctrl-C first.
                if let Some(leader) = self.leader {
                    let _ = kill(leader, SIGTERM).and_then(|()| kill(leader, SIGCONT));
                }
            } else if self.leader.take_if(|leader| *leader == child).is_some()
                && let Some(Ok(signal @ (SIGINT | SIGQUIT))) = status.code().map(Signal::try_from)
            {
                self.is_interrupted = true;
                if self.group_of_command() != self.group {
                    let _ = killpg(self.group_of_command(), signal);
                }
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

    /// Its exit must not be taken for a Ctrl-C, which the command would then get a second time.
    fn dismiss_leader(&mut self) {
        if let Some(leader) = self.leader.take() {
            let _ = kill(leader, SIGKILL);
        }
    }

    /// It differs from the job's group if the command is a program such as `timeout` or `setsid`.
    fn group_of_command(&self) -> Pid {
        let running = self.status.is_none().then_some(self.command);
        running.and_then(|it| getpgid(Some(it)).ok()).unwrap_or(self.group)
    }

    fn send(&mut self, signal: Signal) {
        // A supervisor keeps its workers in other groups so that these do not reach them.
        if matches!(signal, SIGHUP | SIGINT | SIGQUIT | SIGUSR1 | SIGUSR2 | SIGWINCH) {
            self.processes.search();
            let _ = killpg(self.group_of_command(), signal);
        } else {
            self.processes.send(self.group, signal);
        }

        if matches!(signal, SIGHUP | SIGINT | SIGQUIT | SIGTERM) {
            self.is_interrupted = true;
            self.has_sent_term |= signal == SIGTERM;
            if signal != SIGHUP {
                self.dismiss_leader();
                self.processes.accept_no_new_daemons();
            }
            // A suspended process would not act on the signal.
            self.processes.send(self.group, SIGCONT);
        }
    }
}
