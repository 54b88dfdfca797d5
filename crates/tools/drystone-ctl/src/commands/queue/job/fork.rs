//! Small helper processes that are copies of this one.
#![expect(unsafe_code, reason = "there is no safe way to fork")]

use std::ffi::CStr;
use std::io;

use nix::sys::signal::{SigSet, SigmaskHow};
use nix::unistd::{ForkResult, Pid, fork};

/// Runs `work` in a new process. All its signals are blocked, so it runs none of the handlers that it inherits.
///
/// # Safety
/// The new process lacks the other threads, whose locks stay held. So `work` must only make system calls, and must not
/// allocate memory.
pub(super) unsafe fn run_in_child(name: &CStr, work: impl FnOnce()) -> io::Result<Pid> {
    let mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    // SAFETY: the caller vouches for `work`, and the child never returns.
    let child = match unsafe { fork() } {
        Ok(ForkResult::Parent { child }) => Ok(child),
        Ok(ForkResult::Child) => {
            rename(name);
            work();
            // SAFETY: `_exit` has no preconditions. Unlike `exit`, it runs none of the parent's cleanup.
            unsafe { nix::libc::_exit(0) }
        }
        Err(error) => Err(error),
    };
    mask.thread_set_mask()?;
    Ok(child?)
}

/// With a name of its own, the process is spared by `killall drystone`.
#[cfg(target_os = "linux")]
fn rename(name: &CStr) {
    let _ = nix::sys::prctl::set_name(name);
}

#[cfg(not(target_os = "linux"))]
fn rename(_: &CStr) {}
