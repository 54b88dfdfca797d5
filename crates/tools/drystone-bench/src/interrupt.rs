//! With `--clean`, Ctrl-C ends the load instead of the process, so that the keys can still be deleted.

use std::io;
use std::sync::OnceLock;

use drystone_go::process::{die_by, signal};
use tokio::signal::unix::SignalKind;

static RECEIVED: OnceLock<SignalKind> = OnceLock::new();

/// The signal that has interrupted the run, if any.
pub(crate) fn received() -> Option<SignalKind> {
    RECEIVED.get().copied()
}

/// Ends the process so that a shell sees 130 or 143. The signal cannot kill the first process of a container.
pub(crate) fn exit_by(kind: SignalKind) -> ! {
    let _ = die_by(kind.as_raw_value());
    std::process::exit(128 + kind.as_raw_value())
}

/// From now on, the first SIGINT or SIGTERM ends the load, and a second one ends the process.
pub(crate) fn listen() -> io::Result<()> {
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let mut signals = signal(kind)?;
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                if RECEIVED.set(kind).is_err() {
                    exit_by(kind);
                }
                eprintln!(
                    "Stopping the run and deleting its keys. Press Ctrl-C again to exit without deleting them."
                );
            }
        });
    }
    Ok(())
}
