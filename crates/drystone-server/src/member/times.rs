//! When this member applied its revisions, and the file that keeps that over a restart.

use crate::member::cluster::BackgroundWriters;
use crate::periodic::sleep_unless_stopped;
use drystone_datadir::Layout;
use drystone_mvcc::RevisionTimes;
use parking_lot::Mutex;
use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::watch;

/// A crash loses the times since the last save. The other members still have them.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// A member that stood still for so long believes in its leader, but is behind. It gets this time to catch up.
const STALL_MS: u64 = 2_000;

#[derive(Debug)]
pub(crate) struct Times {
    times: Mutex<RevisionTimes>,
    /// The last revision that was recorded since the start.
    revision: AtomicI64,
    /// When [`Times::observe`] was last called, and when that was after a stall.
    observed_ms: AtomicU64,
    resumed_ms: AtomicU64,
    layout: Layout,
}

impl Times {
    /// Without a sound file, earlier times are unknown.
    pub(crate) fn open(layout: &Layout) -> Self {
        let path = layout.revision_times();
        let times = fs::read(path).ok().and_then(|bytes| RevisionTimes::decode(&bytes));
        Self {
            times: Mutex::new(times.unwrap_or_default()),
            revision: AtomicI64::new(0),
            observed_ms: 0.into(),
            resumed_ms: 0.into(),
            layout: layout.clone(),
        }
    }

    /// For the apply thread, after each batch and at least once a second. `None` if the member does not
    /// know the cluster's revision.
    pub(crate) fn observe(&self, revision: Option<i64>, now_ms: u64) {
        let before_ms = self.observed_ms.swap(revision.map_or(0, |_| now_ms), Ordering::Relaxed);
        if before_ms > 0 && now_ms > before_ms + STALL_MS {
            self.resumed_ms.store(now_ms, Ordering::Relaxed);
        }
        if let Some(revision) = revision
            && now_ms.abs_diff(self.resumed_ms.load(Ordering::Relaxed)) >= STALL_MS
        {
            self.record(revision, now_ms);
        }
    }

    pub(crate) fn now_ms() -> u64 {
        u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default()
    }

    pub(crate) fn record(&self, revision: i64, now_ms: u64) {
        self.times.lock().record(revision, now_ms);
        self.revision.store(revision, Ordering::Relaxed);
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        // The apply thread waits for the copy only.
        let times = self.times.lock().clone();
        times.encode()
    }

    /// Saves the times while revisions are written, and when `stop` is set.
    pub(crate) async fn save_periodically(
        self: Arc<Self>,
        writers: BackgroundWriters,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut saved = 0;
        let mut is_running = true;
        while is_running {
            is_running = sleep_unless_stopped(SAVE_INTERVAL, &mut stop).await;
            let revision = self.revision.load(Ordering::Relaxed);
            let times = self.clone();
            if (std::mem::replace(&mut saved, revision) != revision || !is_running)
                && let Some(Err(error)) = writers.run_blocking(move || times.save()).await
            {
                tracing::warn!(path = %self.layout.revision_times().display(), %error, "failed to save revision timestamps");
            }
        }
    }

    fn save(&self) -> io::Result<()> {
        self.layout.replace_unsynced(&self.layout.revision_times(), &self.encode())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_that_are_applied_after_a_stall_get_no_time() {
        let times = Times::open(&Layout::new(tempfile::tempdir().unwrap().path(), None));
        for (revision, second) in [(1, 10), (2, 11), (2, 30), (3, 31), (3, 32), (4, 33)] {
            times.observe(Some(revision), second * 1_000);
        }
        let known = [2, 3, 4].map(|revision| times.times.lock().time_of(revision));
        assert_eq!(known, [Some(11_000), None, Some(33_000)]);
    }
}
