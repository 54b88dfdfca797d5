//! Tells whether a signal was sent to the whole process group of `lock`, as by Ctrl-C or `kill %1`. A command in that
//! group has then received the signal already, and must not get it twice.
#![expect(unsafe_code, reason = "forking and ignoring a signal have no safe interface")]

use std::fs::File;
use std::io::{self, PipeWriter, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;

use nix::sys::signal::{self, SigHandler, SigSet, SigmaskHow, Signal};
use nix::unistd::{ForkResult, fork};

/// An idle process in the group. It blocks all signals, so those that it receives stay pending.
pub(super) struct Witness {
    /// Its file in `/proc`, if the system has one.
    status: Option<File>,
    /// Carries the signals to forget. The process exits when this is closed.
    requests: PipeWriter,
}

impl Witness {
    pub(super) fn start() -> io::Result<Witness> {
        let (mut received, requests) = io::pipe()?;
        let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
        // SAFETY: the child only makes system calls, and never returns.
        let forked = unsafe { fork() };
        if let Ok(ForkResult::Parent { .. }) | Err(_) = forked {
            mask.thread_set_mask()?;
        }
        if let ForkResult::Parent { child } = forked? {
            return Ok(Witness {
                status: File::open(format!("/proc/{child}/status")).ok(),
                requests,
            });
        }

        drop(requests);
        // With a name of its own, the process does not mistake `killall drystone` for a signal to the group.
        #[cfg(target_os = "linux")]
        let _ = nix::sys::prctl::set_name(c"lock-witness");
        let mut number = [0];
        while received.read_exact(&mut number).is_ok()
            && let Ok(pending) = Signal::try_from(i32::from(number[0]))
        {
            // SAFETY: this installs no handler. It discards the pending signal, and later ones still stay pending.
            let _ = unsafe { signal::signal(pending, SigHandler::SigIgn) };
        }
        // SAFETY: `_exit` has no preconditions. Unlike `exit`, it runs none of the parent's cleanup.
        unsafe { nix::libc::_exit(0) }
    }

    /// Allocates no memory, because the guard calls it.
    pub(super) fn has_received(&self, signal: Signal) -> bool {
        let mut text = [0; 16 << 10];
        let length = self.status.as_ref().and_then(|file| file.read_at(&mut text, 0).ok());
        let text = str::from_utf8(&text[..length.unwrap_or(0)]).unwrap_or_default();
        let pending = text.lines().find_map(|line| line.strip_prefix("ShdPnd:"));
        let pending = pending.and_then(|bits| u64::from_str_radix(bits.trim(), 16).ok());
        pending.is_some_and(|bits| bits & (1 << (signal as i32 - 1)) != 0)
    }

    pub(super) fn forget(&mut self, signal: Signal) {
        if self.has_received(signal) {
            let _ = self.requests.write_all(&[signal as u8]);
        }
    }
}
