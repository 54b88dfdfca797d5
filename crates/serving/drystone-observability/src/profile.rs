//! CPU profiles: samples of the stacks of running threads.
//!
//! A timer signal interrupts a running thread, and its handler records the stack. Threads inside
//! the system's libraries are skipped: they may hold a lock that walking the stack needs.

mod format;

use pprof::{ProfilerGuard, ProfilerGuardBuilder};
use std::time::Duration;

/// Samples per second of processor time, as in Go.
const SAMPLES_PER_SECOND: i32 = 100;
/// Libraries in which no stack is recorded.
const LEFT_OUT: [&str; 4] = ["libc", "libgcc", "pthread", "vdso"];

/// Records a profile in pprof's format. Dropping the future ends it.
///
/// # Errors
/// Another profile is being recorded, or the system refuses the timer.
pub async fn record(length: Duration) -> Result<Vec<u8>, String> {
    let begun = tokio::task::spawn_blocking(begin).await;
    let guard = begun.map_err(|error| error.to_string())??;
    tokio::time::sleep(length).await;
    // Looking up names in the debugging information takes a while, so it runs on a blocking thread.
    let profile = tokio::task::spawn_blocking(move || {
        let report = guard.report().build().map_err(|error| error.to_string())?;
        drop(guard);
        Ok(format::gzipped(&report))
    });
    profile.await.map_err(|error| error.to_string())?
}

fn begin() -> Result<ProfilerGuard<'static>, String> {
    let builder = ProfilerGuardBuilder::default().frequency(SAMPLES_PER_SECOND);
    builder.blocklist(&LEFT_OUT).build().map_err(|error| match error {
        // Go's text, which tools know.
        pprof::Error::Running => {
            "Could not enable CPU profiling: cpu profiling already in use".to_owned()
        }
        error => format!("Could not enable CPU profiling: {error}"),
    })
}
