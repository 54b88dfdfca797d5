//! What a Go program does as a process: at signals, and for the service manager.

use signal_hook::consts::{
    SIGALRM, SIGHUP, SIGINT, SIGIO, SIGPROF, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGVTALRM,
    SIGXCPU, SIGXFSZ,
};
use std::ffi::{OsStr, c_int};
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, LazyLock};

/// They end other programs. Lines for log rotation send the first two.
const IGNORED: [c_int; 8] =
    [SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGIO, SIGXCPU, SIGXFSZ];
/// `SIGPWR`, and the real-time signals that libc does not use itself.
const IGNORED_ON_LINUX: [std::ops::RangeInclusive<c_int>; 2] = [30..=30, 35..=64];

/// The number after a name such as `VmRSS:` in the text of `/proc/self/status`. Sizes are in KiB.
#[must_use]
pub fn status_number(status: &str, name: &str) -> Option<u64> {
    status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// The size with this name in `/proc/self/status`. `None` without `/proc`, or while no file can be opened.
#[must_use]
pub fn status_bytes(name: &str) -> Option<u64> {
    Some(status_number(&std::fs::read_to_string("/proc/self/status").ok()?, name)? << 10)
}

/// Lets the process survive the signals that Go's runtime ignores. A handler that does nothing is used, because
/// a program that this one starts would inherit `SIG_IGN`.
pub fn ignore_signals() {
    let mut signals = IGNORED.to_vec();
    if cfg!(target_os = "linux") {
        signals.extend(IGNORED_ON_LINUX.into_iter().flatten());
    }
    for signal in signals {
        // valgrind and qemu keep some signals for themselves.
        drop(signal_hook::flag::register(signal, Arc::default()));
    }
}

/// The signals that end a process, each with whether no command handles it.
static UNHANDLED: LazyLock<[(c_int, Arc<AtomicBool>); 4]> = LazyLock::new(|| {
    [SIGHUP, SIGINT, SIGQUIT, SIGTERM].map(|signal| (signal, Arc::new(AtomicBool::new(true))))
});

/// Makes a container's first process exit on the signals that would end any other process. The kernel
/// gives it no default actions.
pub fn exit_on_signals_as_init() {
    if std::process::id() != 1 {
        return;
    }
    for (signal, is_unhandled) in UNHANDLED.iter().cloned() {
        signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, is_unhandled)
            .expect("these signals can be caught");
    }
}

/// Receives a signal, which from now on no longer ends the process.
///
/// # Errors
/// The handler cannot be installed.
#[cfg(feature = "io")]
pub fn signal(kind: tokio::signal::unix::SignalKind) -> io::Result<tokio::signal::unix::Signal> {
    let received = tokio::signal::unix::signal(kind)?;
    if let Some((_, is_unhandled)) = UNHANDLED.iter().find(|(it, _)| *it == kind.as_raw_value()) {
        is_unhandled.store(false, std::sync::atomic::Ordering::SeqCst);
    }
    Ok(received)
}

/// The processors that this process may use, and at most `GOMAXPROCS`.
#[must_use]
pub fn processors() -> usize {
    let available = std::thread::available_parallelism().map_or(1, usize::from);
    let limit = std::env::var("GOMAXPROCS").ok().and_then(|it| it.parse().ok());
    limit.filter(|it| (1..available).contains(it)).unwrap_or(available)
}

/// Ends the process as the signal would have, so that a shell sees 143 or 130 as with etcd. No signal kills the
/// first process of a container by default, so that one ends with 0.
pub fn die_by(signal: c_int) -> ExitCode {
    if std::process::id() == 1 {
        return ExitCode::SUCCESS;
    }
    if let Err(error) = signal_hook::low_level::emulate_default_handler(signal) {
        eprintln!("drystone: failed to exit with signal {signal}: {error}");
    }
    ExitCode::FAILURE
}

/// Tells the service manager, if there is one, that clients are served.
pub fn notify_ready() {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|it| !it.is_empty()) else {
        return;
    };
    tracing::info!("notifying init daemon");
    match send_ready(&socket) {
        Ok(()) => tracing::info!("successfully notified init daemon"),
        Err(error) => tracing::error!(%error, "failed to notify systemd for readiness"),
    }
}

fn send_ready(socket: &OsStr) -> io::Result<()> {
    UnixDatagram::unbound()?.send_to_addr(b"READY=1\n", &address(socket)?).map(drop)
}

/// A name that begins with `@` is an abstract socket.
fn address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::os::linux::net::SocketAddrExt as _;

    #[test]
    fn a_manager_is_notified_at_a_path_or_an_abstract_name() {
        let dir = tempfile::tempdir().unwrap();
        let name = format!("{}/socket", dir.path().display());
        for (variable, address) in [
            (name.clone(), SocketAddr::from_pathname(&name)),
            (format!("@{name}"), SocketAddr::from_abstract_name(&name)),
        ] {
            let manager = UnixDatagram::bind_addr(&address.unwrap()).unwrap();
            send_ready(variable.as_ref()).unwrap();
            let mut message = [0; 8];
            manager.recv(&mut message).unwrap();
            assert_eq!(&message, b"READY=1\n");
        }
    }
}
