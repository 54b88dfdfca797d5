//! What is safe on disk, after a sync of the log, a flush of the store, or the installation of a snapshot.

use drystone_types::LogIndex;
use std::sync::atomic::{AtomicU64, Ordering};

/// How far the log and the store are durable.
#[derive(Debug)]
pub(crate) struct DurableStatus {
    persisted: AtomicU64,
    flushed: AtomicU64,
}

impl DurableStatus {
    pub(super) fn new(flushed: LogIndex) -> Self {
        Self { persisted: AtomicU64::new(0), flushed: AtomicU64::new(flushed.0) }
    }

    /// The number of the last append that the log has synced.
    pub(crate) fn persisted(&self) -> u64 {
        self.persisted.load(Ordering::Acquire)
    }

    /// The index of the last entry that the store has after a crash.
    pub(crate) fn flushed(&self) -> u64 {
        self.flushed.load(Ordering::Acquire)
    }

    pub(in crate::member) fn set_persisted(&self, number: u64) {
        self.persisted.store(number, Ordering::Release);
    }

    /// A flush of the old store may end after a snapshot was installed, and must not lower the index.
    pub(in crate::member) fn raise_flushed(&self, index: LogIndex) {
        self.flushed.fetch_max(index.0, Ordering::AcqRel);
    }
}
