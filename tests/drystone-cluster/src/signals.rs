//! Ending a test program in good order.

use anyhow::{Context as _, bail};
use tokio::signal::unix::{SignalKind, signal};

/// Runs a future to its end, or until this process gets SIGINT or SIGTERM. Dropping the future
/// then ends the servers that it started.
///
/// # Errors
/// Those of the future, and one that names the signal.
pub async fn until_signalled<T>(run: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let mut terminate = signal(SignalKind::terminate()).context("cannot listen for signals")?;
    tokio::select! {
        done = run => done,
        _ = tokio::signal::ctrl_c() => bail!("stopped by SIGINT"),
        _ = terminate.recv() => bail!("stopped by SIGTERM"),
    }
}
