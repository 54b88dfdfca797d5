//! The store with metrics of writes, flushes and checkpoints.

use drystone_backend::{
    Backend, BackendError, Barrier, Batch, Change, Garbage, Read, Reclaimer, Table,
};
use drystone_metrics::{Counter, Histogram, Registry, metric};
use drystone_types::Applied;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

/// Handles for the operations of the store.
#[derive(Clone, Debug)]
struct Handles {
    commit: Histogram,
    flush: Histogram,
    saved: Histogram,
    copy: Histogram,
    compacted: Counter,
}

/// Metrics of the store.
#[derive(Clone, Debug)]
pub struct StoreMetrics {
    handles: Handles,
    /// The current store. The reference is weak, so that metrics do not keep a replaced store open.
    #[cfg(feature = "rocksdb")]
    pub current: Arc<parking_lot::Mutex<std::sync::Weak<drystone_rocks::RocksBackend>>>,
}

impl StoreMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let histogram = |name| registry.histogram(name, &[]);
        let handles = Handles {
            commit: histogram(metric!("etcd_disk_backend_commit_duration_seconds")),
            flush: histogram(metric!("drystone_store_flush_duration_seconds")),
            saved: histogram(metric!("etcd_debugging_snap_save_total_duration_seconds")),
            copy: histogram(metric!("etcd_disk_backend_snapshot_duration_seconds")),
            compacted: registry
                .counter(metric!("etcd_debugging_mvcc_db_compaction_keys_total"), &[]),
        };
        Self {
            handles,
            #[cfg(feature = "rocksdb")]
            current: Arc::default(),
        }
    }

    /// Metrics of the storage engine, if a store is open.
    #[cfg(feature = "rocksdb")]
    pub fn engine(&self) -> Option<drystone_rocks::Metrics> {
        let current = self.current.lock().upgrade();
        current.map(|store| store.metrics())
    }
}

/// A store that records the time of writes. Reads are not recorded.
#[derive(Debug)]
pub struct MeasuredStore {
    store: Arc<dyn Backend>,
    handles: Handles,
}

impl MeasuredStore {
    pub fn new(store: Arc<dyn Backend>, metrics: &StoreMetrics) -> Self {
        Self { store, handles: metrics.handles.clone() }
    }
}

impl Read for MeasuredStore {
    drystone_backend::forward_reads!(|this| this.store);
}

impl Backend for MeasuredStore {
    drystone_backend::forward_status!(store);

    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        self.store.view()
    }

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        let began = Instant::now();
        self.store.write(batch)?;
        self.handles.commit.record(began.elapsed());
        // Only the removal of compacted revisions writes batches without an applied index.
        if batch.applied().is_none() {
            let removed =
                |change: &&Change| matches!(change, Change::Delete { table: Table::Key, .. });
            let removed = batch.changes().iter().filter(removed).count();
            self.handles.compacted.increment(removed as u64);
        }
        Ok(())
    }

    fn set_barrier(&self, barrier: Arc<dyn Barrier>) {
        self.store.set_barrier(barrier);
    }

    fn write_part(&self, part: &Batch) -> bool {
        self.store.write_part(part)
    }

    fn purge(&self, garbage: Garbage) -> Result<(), BackendError> {
        if garbage.is_deleted() {
            return self.store.purge(garbage);
        }
        let start = garbage.start().to_vec();
        let end = garbage.end().to_vec();
        let compacted = self.handles.compacted.clone();
        self.store.purge(Garbage::new(start, end, garbage.bytes(), move |key| {
            let is_removed = garbage.contains(key);
            compacted.increment(is_removed.into());
            is_removed
        }))
    }

    fn reclaimer(&self) -> Option<&dyn Reclaimer> {
        self.store.reclaimer()
    }

    fn check_files(&self) -> Result<(), BackendError> {
        self.store.check_files()
    }

    fn damage(&self) -> Option<BackendError> {
        self.store.damage()
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        let began = Instant::now();
        let durable = self.store.flush()?;
        self.handles.flush.record(began.elapsed());
        self.handles.saved.record(began.elapsed());
        Ok(durable)
    }

    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        let began = Instant::now();
        let copied = self.store.checkpoint(dir)?;
        self.handles.copy.record(began.elapsed());
        Ok(copied)
    }
}
