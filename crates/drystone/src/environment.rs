//! Makes libc, the standard library and tokio treat the environment as Go's runtime does.
#![expect(unsafe_code, reason = "these libraries can only be configured through variables")]

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::env;

/// Must run before any other thread starts.
pub(crate) fn adjust_variables() {
    let set_default = |name: &str, value: &str| {
        if env::var_os(name).is_none_or(|it| it.is_empty()) {
            // SAFETY: no other thread exists yet.
            unsafe { env::set_var(name, value) };
        }
    };

    // Without /etc/host.conf, as in most images, glibc reads only a name's first line in /etc/hosts.
    set_default("RESOLV_MULTI", "on");
    // An empty value would mean the working directory.
    if env::var_os("TMPDIR").is_some() {
        set_default("TMPDIR", "/tmp");
    }
    if env::var_os("GOMAXPROCS").is_some() {
        set_default("TOKIO_WORKER_THREADS", &drystone_go::process::processors().to_string());
    }
}

/// Runs a command with the soft limit on open files raised to the hard limit.
pub(crate) fn with_all_open_files<T>(command: impl FnOnce() -> T) -> T {
    let inherited = getrlimit(Resource::Nofile);
    // If this fails, the command reports the file that it cannot open.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: inherited.maximum, ..inherited });
    let result = command();
    let _ = setrlimit(Resource::Nofile, inherited);
    result
}
