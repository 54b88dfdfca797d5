//! Sets up the process's variables and limits as Go's runtime does.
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

/// As for Go programs, only `GOTRACEBACK=crash` allows a core dump. It would contain stored values and credentials.
fn wants_core_dump() -> bool {
    env::var_os("GOTRACEBACK").is_some_and(|it| it == "crash")
}

/// Prevents core dumps of this process, and of any program that it starts.
pub(crate) fn prevent_core_dumps() {
    if wants_core_dump() {
        return;
    }
    // Linux ignores a limit of 0 if it pipes core dumps to a program. It honors a limit of 1, which no dump fits into.
    // If the hard limit is 0, the call fails, and dumps are already off.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(1), ..getrlimit(Resource::Core) });
}

/// Prevents core dumps of this process only. Unlike [`prevent_core_dumps`], this also keeps out debuggers, and
/// `/proc/PID/root`, through which operators reach the files of a server's container.
pub(crate) fn prevent_own_core_dump() {
    #[cfg(target_os = "linux")]
    if !wants_core_dump() {
        use rustix::process::{DumpableBehavior, set_dumpable_behavior};
        // This fails only in a sandbox that forbids the call.
        let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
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
