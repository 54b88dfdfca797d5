//! How a statically linked binary resolves names.
#![expect(unsafe_code, reason = "only a function of glibc can override /etc/nsswitch.conf")]

use std::ffi::{c_char, c_int};

unsafe extern "C" {
    fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
}

/// Uses only `/etc/hosts` and DNS, as etcd's binaries do. Both are part of glibc since 2.34. For any other
/// service in `/etc/nsswitch.conf`, glibc would load the machine's own C library beside ours, and can crash.
pub(crate) fn use_built_in_services() {
    if cfg!(target_feature = "crt-static") {
        // SAFETY: both texts end with a zero, and no other thread exists yet.
        let status = unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
        assert_eq!(status, 0, "glibc knows the database `hosts`");
    }
}
