//! Sets up the helper processes, which are forks of `lock`.
#![expect(unsafe_code, reason = "descriptors that other code owns cannot be closed safely")]

use std::ffi::CStr;
use std::os::fd::RawFd;

/// Closes all descriptors but one, so that a connection ends when `lock` closes it. With a name of its own, the process
/// is also spared by `killall drystone`.
///
/// # Safety
/// The process must never use or drop another descriptor that it has inherited.
#[cfg(target_os = "linux")]
pub(super) unsafe fn detach(name: &CStr, kept: RawFd) {
    let _ = nix::sys::prctl::set_name(name);
    for (first, last) in [(0, kept - 1), (kept + 1, RawFd::MAX)] {
        // SAFETY: the caller vouches that they are unused. Before Linux 5.9, this fails and they stay open.
        unsafe { nix::libc::syscall(nix::libc::SYS_close_range, first, last, 0) };
    }
}

#[cfg(not(target_os = "linux"))]
pub(super) unsafe fn detach(_: &CStr, _: RawFd) {}
