//! How far a database from or for etcd is, in the log and in metrics.

use anyhow::Context as _;
use bytes::Bytes;
use drystone_backend::{Backend as _, BackendError, KeyBounds, Read, Table, Visit};
use drystone_metrics::metric;
use drystone_observability::metrics::Metrics;
use drystone_snapshot::SnapshotFile;
use std::ops::{ControlFlow, Deref};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const LOG_PAUSE: Duration = Duration::from_secs(5);
/// Progress is published after so many bytes.
const STEP_BYTES: u64 = 1 << 20;

/// One pass over a database.
pub(super) struct Progress {
    step: &'static str,
    /// `None` if it is not known.
    total_bytes: Option<u64>,
    done_bytes: u64,
    published_bytes: u64,
    logged: Instant,
    metrics: Arc<Metrics>,
}

impl Progress {
    pub(super) fn begin(
        metrics: &Arc<Metrics>,
        step: &'static str,
        total_bytes: Option<u64>,
    ) -> Self {
        let logged = Instant::now();
        let metrics = metrics.clone();
        let progress =
            Self { step, total_bytes, done_bytes: 0, published_bytes: 0, logged, metrics };
        progress.log();
        progress
    }

    pub(super) fn add(&mut self, bytes: u64) {
        self.set(self.done_bytes + bytes);
    }

    fn set(&mut self, done_bytes: u64) {
        self.done_bytes = done_bytes;
        if done_bytes >= self.published_bytes + STEP_BYTES {
            self.publish();
            if self.logged.elapsed() >= LOG_PAUSE {
                self.logged = Instant::now();
                self.log();
            }
        }
    }

    fn publish(&mut self) {
        let name = metric!("drystone_migration_bytes_total");
        let bytes = self.done_bytes.saturating_sub(self.published_bytes);
        self.metrics.registry.counter(name, &[self.step]).increment(bytes);
        self.published_bytes = self.done_bytes;
    }

    fn log(&self) {
        let Self { step, done_bytes, total_bytes, .. } = *self;
        tracing::info!(
            step,
            done_bytes,
            total_bytes,
            "converting a database to or from etcd's format"
        );
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.publish();
    }
}

/// Reads every page of a database.
pub(super) fn check(metrics: &Arc<Metrics>, database: &SnapshotFile) -> anyhow::Result<()> {
    let bytes = database.size().allocated_bytes;
    let mut progress = Progress::begin(metrics, "check", Some(bytes));
    let checked = database.check(|done| progress.set(bytes / done.pages.max(1) * done.checked));
    checked.map(drop).context("etcd's database is corrupted")
}

/// Follows a copy into a new store, and then the comparison of both.
pub(super) fn reporter(metrics: &Arc<Metrics>) -> impl FnMut(drystone_snapshot::Progress) {
    let mut copying = Progress::begin(metrics, "copy", None);
    let mut comparing = None;
    move |done| match done.compared_bytes {
        0 => copying.set(done.written_bytes),
        bytes => comparing
            .get_or_insert_with(|| Progress::begin(metrics, "compare", Some(done.written_bytes)))
            .set(bytes),
    }
}

/// Records whose scans fail once `stop` is set or its sender is gone.
#[derive(Debug)]
pub(super) struct Stoppable<R> {
    pub(super) records: R,
    pub(super) stop: watch::Receiver<bool>,
}

impl<R: Deref<Target: Read> + std::fmt::Debug + Send + Sync> Read for Stoppable<R> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        self.records.get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        let is_stopped = || self.stop.has_changed().is_err() || *self.stop.borrow();
        self.records.scan(table, bounds, &mut |key, value| {
            if is_stopped() { ControlFlow::Break(()) } else { visit(key, value) }
        })?;
        if is_stopped() { Err(BackendError::io("read", "the member is stopping")) } else { Ok(()) }
    }
}
