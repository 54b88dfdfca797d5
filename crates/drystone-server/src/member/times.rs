//! When this member applied its revisions, and the file that keeps that over a restart.

use crate::periodic::sleep_unless_stopped;
use drystone_datadir::Layout;
use drystone_mvcc::RevisionTimes;
use parking_lot::Mutex;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::watch;

/// A crash loses the times since the last save. The other members still have them.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Times {
    times: Mutex<RevisionTimes>,
    /// The last revision that was recorded since the start.
    revision: AtomicI64,
    path: PathBuf,
}

impl Times {
    /// Without a sound file, earlier times are unknown.
    pub(crate) fn open(layout: &Layout) -> Self {
        let path = layout.revision_times();
        let times = fs::read(&path).ok().and_then(|bytes| RevisionTimes::decode(&bytes));
        Self { times: Mutex::new(times.unwrap_or_default()), revision: AtomicI64::new(0), path }
    }

    pub(crate) fn record(&self, revision: i64) {
        let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        self.times.lock().record(revision, u64::try_from(now_ms).unwrap_or_default());
        self.revision.store(revision, Ordering::Relaxed);
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        // The apply thread waits for the copy only.
        let times = self.times.lock().clone();
        times.encode()
    }

    /// Saves the times while revisions are written, and when `stop` is set.
    pub(crate) async fn save_periodically(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let (mut saved, mut is_running) = (0, true);
        while is_running {
            is_running = sleep_unless_stopped(SAVE_INTERVAL, &mut stop).await;
            let (revision, times) = (self.revision.load(Ordering::Relaxed), self.clone());
            if (std::mem::replace(&mut saved, revision) != revision || !is_running)
                && let Ok(Err(error)) = tokio::task::spawn_blocking(move || times.save()).await
            {
                tracing::warn!(path = %self.path.display(), %error, "cannot save the times of revisions");
            }
        }
    }

    fn save(&self) -> io::Result<()> {
        let part = self.path.with_extension("part");
        let mut options = fs::File::options();
        options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&part)?
            .write_all(&self.encode())?;
        fs::rename(part, &self.path)
    }
}
