//! Shares the controlling terminal with a job. Only the terminal's foreground process group may use it, and the kernel
//! stops any other group that tries.
#![expect(
    unsafe_code,
    reason = "forking and restoring a signal's default action have no safe interface"
)]

use std::fs::File;
use std::io::{self, IsTerminal as _, PipeWriter, Read as _};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::sys::signal::Signal::{self, SIGCONT, SIGHUP, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, killpg, sigaction};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getpgrp, getpid, setpgid, tcgetpgrp, tcsetpgrp};
use tokio::signal::unix::SignalKind;
use tokio::time::{Instant, sleep_until};

use super::fork::detach;

/// The time for the runtime to report the SIGCONT that has ended a suspension.
const CONTINUE_WAIT: Duration = Duration::from_secs(1);

pub(super) struct Terminal {
    device: File,
    job: Pid,
    /// An idle child in the job's group, which stops when the terminal stops that group. The command itself may ignore
    /// those signals while its children stop, as `timeout` does.
    witness: Pid,
    /// The witness exits when this is closed, even if this process is killed.
    _lifeline: PipeWriter,
    child_changes: tokio::signal::unix::Signal,
    /// Set while the job waits for the terminal in the background. Without a SIGCONT by this time, this process was
    /// never suspended, so no shell controls it.
    continue_due: Option<Instant>,
    /// After `kill %1`, this process must not suspend itself again.
    is_terminating: bool,
}

impl Terminal {
    /// `None` if this process has no controlling terminal. Call it before handling SIGTSTP, SIGTTIN or SIGTTOU, so that
    /// the witness keeps their default actions.
    pub(super) fn share_with(job: Pid) -> io::Result<Option<Terminal>> {
        let Ok(device) = File::open("/dev/tty") else { return Ok(None) };
        let child_changes = drystone_go::process::signal(SignalKind::child())?;
        let (witness, lifeline) = start_witness()?;

        // From now on, this thread may use the terminal from the background, to pass it on or to print an error. The
        // thread that waits for the guard still receives the signal.
        SigSet::from(SIGTTOU).thread_block()?;

        // This fails if the job has ended already.
        let _ = setpgid(witness, job);
        let terminal = Terminal {
            device,
            job,
            witness,
            _lifeline: lifeline,
            child_changes,
            continue_due: None,
            is_terminating: false,
        };
        terminal.hand_over_if_interactive();
        // If the job was stopped before the witness had joined it, it now tries again.
        let _ = killpg(job, SIGCONT);
        Ok(Some(terminal))
    }

    /// Reacts whenever the job is suspended, until the job needs a signal. Safe to drop and call again.
    pub(super) async fn next_signal(&mut self) -> Signal {
        loop {
            let due = self.continue_due;
            tokio::select! {
                _ = self.child_changes.recv() => {}
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.continue_due = None;
                    // The kernel treats a stopped job that has lost its shell in the same way.
                    return SIGHUP;
                }
            }

            match waitpid(self.witness, Some(WaitPidFlag::WNOHANG | WaitPidFlag::WUNTRACED)) {
                Ok(WaitStatus::Stopped(_, SIGTSTP)) => {
                    self.suspend_own_group(SIGTSTP);
                    return SIGCONT;
                }
                Ok(WaitStatus::Stopped(_, SIGTTIN | SIGTTOU)) => {
                    if self.hand_over() {
                        return SIGCONT;
                    }
                    if !self.is_terminating {
                        self.suspend_own_group(SIGTTIN);
                        self.continue_due = Some(Instant::now() + CONTINUE_WAIT);
                    }
                }
                _ => {}
            }
        }
    }

    /// Call for each signal, before it is forwarded.
    pub(super) fn notice(&mut self, signal: Signal) {
        match signal {
            // Another process of this group, such as a pager, needs the terminal that the job has.
            SIGTTIN | SIGTTOU if self.take_back() => _ = killpg(getpgrp(), SIGCONT),
            SIGCONT => {
                self.continue_due = None;
                self.hand_over_if_interactive();
            }
            SIGTERM => self.is_terminating = true,
            _ => {}
        }
    }

    /// Gives the job the terminal if `lock` was typed at a prompt. In a script or a pipeline, other processes share
    /// the foreground with this one, so the job gets the terminal only when it tries to use it.
    fn hand_over_if_interactive(&self) {
        if self.is_in_foreground(getpid()) && io::stdout().is_terminal() {
            self.hand_over();
        }
    }

    /// Gives the job the terminal, if this process's group has it. Returns whether the job has it now.
    fn hand_over(&self) -> bool {
        self.pass(getpgrp(), self.job) || self.is_in_foreground(self.job)
    }

    /// Returns the terminal to this process's group. Returns whether the job had it.
    fn take_back(&self) -> bool {
        self.pass(self.job, getpgrp())
    }

    fn pass(&self, from: Pid, to: Pid) -> bool {
        self.is_in_foreground(from) && tcsetpgrp(&self.device, to).is_ok()
    }

    /// Stops this process's group as the job was stopped, so that the shell notices. Returns after
    /// `fg` or `bg`, or at once if no shell controls the group.
    fn suspend_own_group(&self, signal: Signal) {
        self.take_back();

        let default = SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty());
        // SAFETY: the default action runs no code, and the previous action is only passed back to the kernel.
        let Ok(handler) = (unsafe { sigaction(signal, &default) }) else { return };
        let _ = killpg(getpgrp(), signal);
        // SAFETY: this is the action that was installed before.
        let _ = unsafe { sigaction(signal, &handler) };
    }

    fn is_in_foreground(&self, group: Pid) -> bool {
        tcgetpgrp(&self.device) == Ok(group)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.take_back();
    }
}

fn start_witness() -> io::Result<(Pid, PipeWriter)> {
    let (mut closed, lifeline) = io::pipe()?;
    // The child must run none of the handlers that it inherits.
    let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    // SAFETY: the child only makes system calls, and never returns.
    let witness = match unsafe { fork() } {
        Ok(ForkResult::Parent { child }) => Ok(child),
        Ok(ForkResult::Child) => {
            drop(lifeline);
            // SAFETY: the child uses only this descriptor.
            unsafe { detach(c"lock-terminal", closed.as_raw_fd()) };
            let _ = (SIGTSTP | SIGTTIN | SIGTTOU).thread_unblock();
            let _ = closed.read_exact(&mut [0]);
            // SAFETY: `_exit` has no preconditions. Unlike `exit`, it runs none of the parent's cleanup.
            unsafe { nix::libc::_exit(0) }
        }
        Err(error) => Err(error),
    };
    mask.thread_set_mask()?;
    Ok((witness?, lifeline))
}
