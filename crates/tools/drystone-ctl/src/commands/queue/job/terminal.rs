//! Shares the controlling terminal with a job. Only the terminal's foreground process group may read from it.
#![expect(unsafe_code, reason = "there is no safe way to restore a signal's default action")]

use std::fs::File;
use std::io::IsTerminal as _;

use nix::sys::signal::{
    SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, killpg, sigaction,
};
use nix::unistd::{Pid, getpgrp, getpid, tcgetpgrp, tcsetpgrp};

pub(super) struct Terminal {
    device: File,
    job: Pid,
}

impl Terminal {
    /// `None` if this process has no controlling terminal.
    pub(super) fn open(job: Pid) -> Option<Terminal> {
        File::open("/dev/tty").ok().map(|device| Terminal { device, job })
    }

    /// Gives the job the terminal if `lock` was typed at a prompt. In a script or a pipeline, other processes share
    /// the foreground with this one, so the job gets the terminal only when it tries to use it.
    pub(super) fn hand_over_if_interactive(&self) {
        if self.is_in_foreground(getpid()) && std::io::stdout().is_terminal() {
            // If this fails, the job's first read stops it, which leads to another attempt.
            let _ = tcsetpgrp(&self.device, self.job);
        }
    }

    /// Gives the job the terminal. In the background, the kernel suspends this process until `fg`.
    pub(super) fn hand_over_when_in_foreground(&self) -> nix::Result<()> {
        if self.is_in_foreground(self.job) { Ok(()) } else { tcsetpgrp(&self.device, self.job) }
    }

    /// Returns the terminal to this process's group, if the job has it.
    pub(super) fn take_back(&self) {
        // With SIGTTOU blocked, a process in the background may change the foreground. The calls fail only if the
        // terminal is gone.
        if self.is_in_foreground(self.job)
            && let Ok(mask) = SigSet::from(Signal::SIGTTOU).thread_swap_mask(SigmaskHow::SIG_BLOCK)
        {
            let _ = tcsetpgrp(&self.device, getpgrp());
            let _ = mask.thread_set_mask();
        }
    }

    /// Passes Ctrl-Z on to this process's group, so that the shell shows its prompt. Returns after `fg` or `bg`, or at
    /// once if no shell controls the group.
    pub(super) fn suspend_own_job(&self) {
        self.take_back();

        let default = SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty());
        // SAFETY: the default action runs no code, and the previous action is only passed back to the kernel.
        let Ok(forwarding) = (unsafe { sigaction(Signal::SIGTSTP, &default) }) else { return };
        let _ = killpg(getpgrp(), Signal::SIGTSTP);
        // SAFETY: this is the action that was installed before.
        let _ = unsafe { sigaction(Signal::SIGTSTP, &forwarding) };
    }

    fn is_in_foreground(&self, group: Pid) -> bool {
        tcgetpgrp(&self.device) == Ok(group)
    }
}
