//! Shares the controlling terminal with a job. Only the terminal's foreground process group may use it, and the kernel
//! stops any other group that tries.
#![expect(
    unsafe_code,
    reason = "forking and restoring a signal's default action have no safe interface"
)]

use std::fs::File;
use std::io::{self, IsTerminal as _, PipeWriter, Read as _};
use std::os::fd::AsRawFd as _;

use nix::sys::signal::Signal::{self, SIGCONT, SIGKILL, SIGTSTP, SIGTTIN, SIGTTOU};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, kill, killpg, sigaction};
use nix::unistd::{Pid, getpgrp, getpid, setpgid, tcgetpgrp, tcsetpgrp};

use super::fork::run_in_child;

pub(super) struct Terminal {
    device: File,
    job: Pid,
    /// An idle child in the job's group, which stops when the terminal stops that group. The command itself may ignore
    /// those signals while its children stop, as `timeout` does.
    witness: Pid,
    /// The witness exits when this is closed, even if this process is killed.
    _lifeline: PipeWriter,
}

impl Terminal {
    /// `None` if this process has no controlling terminal. Call it before handling SIGTSTP, SIGTTIN or SIGTTOU, so that
    /// the witness keeps their default actions.
    pub(super) fn share_with(job: Pid) -> io::Result<Option<Terminal>> {
        let Ok(device) = File::open("/dev/tty") else { return Ok(None) };

        let (mut closed, lifeline) = io::pipe()?;
        let idle = || {
            // SAFETY: this is the child's copy of the descriptor, which it never uses or drops.
            unsafe { nix::libc::close(lifeline.as_raw_fd()) };
            let _ = (SIGTSTP | SIGTTIN | SIGTTOU).thread_unblock();
            let _ = closed.read_exact(&mut [0]);
        };
        // SAFETY: `idle` only makes system calls.
        let witness = unsafe { run_in_child(c"lock-terminal", idle) }?;

        // From now on, this thread may use the terminal from the background, to pass it on or to print an error.
        SigSet::from(SIGTTOU).thread_block()?;

        // This fails if the command has left its group already.
        let _ = setpgid(witness, job);
        let terminal = Terminal { device, job, witness, _lifeline: lifeline };
        terminal.hand_over_if_interactive();
        // If the job was stopped before the witness had joined it, it now tries again.
        let _ = killpg(job, SIGCONT);
        Ok(Some(terminal))
    }

    pub(super) fn is_witness(&self, child: Pid) -> bool {
        child == self.witness
    }

    /// Lets the job's group become empty.
    pub(super) fn remove_witness(&self) {
        let _ = kill(self.witness, SIGKILL);
    }

    /// Gives the job the terminal if `lock` was typed at a prompt. In a script or a pipeline, other processes share
    /// the foreground with this one, so the job gets the terminal only when it tries to use it.
    pub(super) fn hand_over_if_interactive(&self) {
        if self.is_in_foreground(getpid()) && io::stdout().is_terminal() {
            self.hand_over();
        }
    }

    /// Gives the job the terminal, if this process's group has it. Returns whether the job has it now.
    pub(super) fn hand_over(&self) -> bool {
        self.pass(getpgrp(), self.job) || self.is_in_foreground(self.job)
    }

    /// Returns the terminal to this process's group. Returns whether the job had it.
    pub(super) fn take_back(&self) -> bool {
        self.pass(self.job, getpgrp())
    }

    fn pass(&self, from: Pid, to: Pid) -> bool {
        self.is_in_foreground(from) && tcsetpgrp(&self.device, to).is_ok()
    }

    /// Stops this process's group with the signal that has stopped the job, so that the shell notices. Returns after
    /// `fg` or `bg`, or at once if no shell controls the group.
    pub(super) fn suspend_own_group(&self, signal: Signal) {
        self.take_back();

        // SIGTTOU is blocked, and the shell treats both alike.
        let signal = if signal == SIGTTOU { SIGTTIN } else { signal };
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
