//! The state of glibc's resolver.
#![expect(unsafe_code, reason = "the standard library cannot configure glibc's resolver")]

use std::cell::Cell;
use std::ffi::{c_int, c_ulong, c_void};

/// `MAXNS`
const SERVERS_MAX: usize = 3;

thread_local! {
    static SKIPPED_SERVERS: Cell<usize> = const { Cell::new(0) };
}

/// `struct sockaddr_in`
#[repr(C)]
pub(crate) struct Address {
    /// If this is zero, the address is in [`State::other_servers`].
    pub(crate) family: u16,
    _port_and_host: [u8; 14],
}

/// `struct __res_state` of `<resolv.h>`, whose layout is part of glibc's ABI.
#[repr(C)]
pub(crate) struct State {
    _retrans_and_retry: [c_int; 2],
    pub(crate) options: c_ulong,
    pub(crate) server_count: c_int,
    pub(crate) servers: [Address; SERVERS_MAX],
    _id_to_rhook: [u8; 340 + 11 * size_of::<usize>()],
    pub(crate) h_errno: c_int,
    _vcsock_to_nsinit: [c_int; 8],
    pub(crate) other_servers: [*const c_void; SERVERS_MAX],
    _rest: [usize; 4],
}

unsafe extern "C" {
    /// The state that `getaddrinfo` uses on this thread.
    fn __res_state() -> *mut State;
    fn __res_ninit(state: &mut State) -> c_int;
}

impl State {
    /// Reads `resolv.conf` into a zeroed state. False if that fails.
    pub(crate) fn init(&mut self) -> bool {
        // SAFETY: the layout is glibc's.
        if unsafe { __res_ninit(self) } != 0 {
            return false;
        }

        let count = usize::try_from(self.server_count).unwrap_or(0).clamp(1, SERVERS_MAX);
        let skipped = SKIPPED_SERVERS.get() % count;
        self.servers[..count].rotate_left(skipped);
        self.other_servers[..count].rotate_left(skipped);
        true
    }
}

/// Moves the first `count` name servers to the end of the list, because glibc never gets past one that is silent over
/// TCP. Call it on a new thread, before the thread's first lookup.
pub(crate) fn skip_servers_on_this_thread(count: usize) {
    if count > 0 {
        SKIPPED_SERVERS.set(count);
        // SAFETY: the state belongs to this thread, and nothing else refers to it now. glibc frees it with the thread.
        unsafe { &mut *__res_state() }.init();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::mem::offset_of;

    /// The numbers are those that a C compiler computes from the header.
    #[test]
    #[cfg(target_pointer_width = "64")]
    fn the_state_has_glibcs_layout() {
        assert_eq!(offset_of!(State, servers), 20);
        assert_eq!(offset_of!(State, h_errno), 496);
        assert_eq!(offset_of!(State, other_servers), 536);
        assert!(size_of::<State>() >= 568);
    }
}
