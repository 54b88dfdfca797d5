//! Queries through glibc's resolver.
#![expect(unsafe_code, reason = "the standard library asks glibc only for addresses")]

use super::Server;
use crate::glibc::State;
use hickory_proto::op::Message;
use hickory_proto::rr::{RData, RecordType};
use socket2::SockAddr;
use std::ffi::{CString, c_char, c_int, c_ulong};
use std::{io, mem};

const CLASS_INTERNET: c_int = 1;
/// `RES_INIT | RES_RECURSE`: no search domains, and none of the options of `resolv.conf`.
const PLAIN_OPTIONS: c_ulong = 0x41;
/// `RES_USE_EDNS0`, which Go always sets. Without it, a response of over 512 bytes needs TCP.
const LARGE_RESPONSES: c_ulong = 0x10_0000;
/// The values of `h_errno` for a name without such records: `HOST_NOT_FOUND` and `NO_DATA`.
const NO_RECORDS: [c_int; 2] = [1, 4];

unsafe extern "C" {
    fn __res_nclose(state: &mut State);
}

/// `res_nsearch`: the state, name, class, type, buffer and the buffer's size.
type Search =
    unsafe extern "C" fn(&mut State, *const c_char, c_int, c_int, *mut u8, c_int) -> c_int;

#[cfg(target_feature = "crt-static")]
static SEARCH: Option<Search> = {
    unsafe extern "C" {
        fn res_nsearch(
            _: &mut State,
            _: *const c_char,
            _: c_int,
            _: c_int,
            _: *mut u8,
            _: c_int,
        ) -> c_int;
    }
    Some(res_nsearch)
};

/// glibc 2.34 renamed the function and moved it out of libresolv, so no name links against all versions.
#[cfg(not(target_feature = "crt-static"))]
static SEARCH: std::sync::LazyLock<Option<Search>> = std::sync::LazyLock::new(|| {
    use std::ffi::c_void;

    const RTLD_LAZY: c_int = 1;
    unsafe extern "C" {
        fn dlopen(file: *const c_char, flags: c_int) -> *mut c_void;
        fn dlsym(library: *mut c_void, name: *const c_char) -> Option<Search>;
    }
    // SAFETY: both names have this signature. Without the library, `dlsym` searches the whole program.
    unsafe {
        let library = dlopen(c"libresolv.so.2".as_ptr(), RTLD_LAZY);
        [c"res_nsearch", c"__res_nsearch"].iter().find_map(|name| dlsym(library, name.as_ptr()))
    }
});

/// The data of all records in the answer. Empty if the name has none of this kind. Blocks.
pub(super) fn search(name: &str, kind: RecordType, server: Server) -> io::Result<Vec<RData>> {
    let (name, kind) = (CString::new(name)?, u16::from(kind).into());
    let res_nsearch = SEARCH.ok_or_else(|| io::Error::other("glibc's libresolv is missing"))?;
    let server = server.map(SockAddr::from);
    let mut response = vec![0; u16::MAX.into()];
    let (buffer, size) = (response.as_mut_ptr(), u16::MAX.into());

    // SAFETY: `State` consists of integers and pointers, and glibc expects it to be zeroed. The name,
    // the buffer of `size` bytes and the server's address outlive the search. Before glibc frees its
    // list of servers, the list is its own again.
    let (length, h_errno) = unsafe {
        let mut state: State = mem::zeroed();
        if !state.init() {
            return Err(io::Error::last_os_error());
        }
        let own = (state.server_count, state.other_servers);
        if let Some(server) = &server {
            state.options = PLAIN_OPTIONS;
            state.server_count = 1;
            state.servers[0].family = 0;
            state.other_servers[0] = server.as_ptr().cast();
        }
        state.options |= LARGE_RESPONSES;
        let length = res_nsearch(&mut state, name.as_ptr(), CLASS_INTERNET, kind, buffer, size);
        (state.server_count, state.other_servers) = own;
        __res_nclose(&mut state);
        (length, state.h_errno)
    };

    match usize::try_from(length) {
        Ok(length) => response.truncate(length),
        Err(_) if NO_RECORDS.contains(&h_errno) => return Ok(Vec::new()),
        Err(_) => return Err(io::Error::other("no name server responded, or each one failed")),
    }
    let response = Message::from_vec(&response).map_err(io::Error::other)?;
    Ok(response.answers.into_iter().map(|record| record.data).collect())
}
