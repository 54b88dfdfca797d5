//! Joins RocksDB, the delta layer above it, and the thread that collects their garbage.

use crate::reclaim::Rewriter;
use crate::store::RawStore;
use crate::{Config, Metrics};
use drystone_backend::{Backend, BackendError, Barrier, Batch, Garbage, Read, Reclaimer};
use drystone_delta::DeltaStore;
use drystone_types::Applied;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// A [`Backend`] in a directory. See the crate's documentation.
///
/// Dropping it closes the directory once the last view is dropped, without a flush.
pub struct RocksBackend {
    store: Arc<DeltaStore<RawStore>>,
    rewriter: Rewriter,
}

impl RocksBackend {
    /// Opens the store in `dir`, or creates one if the directory is missing or empty. All data found is
    /// durable.
    ///
    /// Blocks on the disk, with many files up to seconds.
    ///
    /// # Errors
    /// [`BackendError::InUse`] when the directory is open already, here or in another process;
    /// [`BackendError::Corrupt`] when files are missing or damaged, as far as that shows without
    /// reading all of them, and then no byte has changed; [`BackendError::Io`] for everything else.
    pub fn open(dir: &Path, config: Config) -> Result<Self, BackendError> {
        Self::open_holding(dir, config, ())
    }

    /// [`RocksBackend::open`] for a path that is valid only while `path_guard` exists.
    ///
    /// # Errors
    /// Those of [`RocksBackend::open`].
    #[doc(hidden)]
    pub fn open_holding(
        dir: &Path,
        config: Config,
        path_guard: impl Send + Sync + 'static,
    ) -> Result<Self, BackendError> {
        let store =
            Arc::new(DeltaStore::open(RawStore::open(dir, config, path_guard)?, config.deltas())?);
        if store.is_enabled() {
            store.engine().tune_for_deltas();
        }
        Ok(Self { rewriter: Rewriter::start(store.clone())?, store })
    }

    /// The engine's statistics. Takes the engine's lock a few dozen times for a short moment;
    /// calling it once per second is fine.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        let mut metrics = self.store.engine().metrics();
        metrics.block_cache_bytes += self.store.cache_bytes() as u64;
        metrics
    }

    /// Rewrites all files without deleted and replaced records. This takes as long as writing the whole
    /// store, and needs as much space again.
    ///
    /// # Errors
    /// Any error is final: the store is poisoned.
    pub fn rewrite(&self) -> Result<(), BackendError> {
        self.rewriter.erase_deferred()?;
        self.store.engine().rewrite()
    }
}

impl Read for RocksBackend {
    drystone_backend::forward_reads!(|this| this.store);
}

impl Backend for RocksBackend {
    drystone_backend::forward_status!(store);

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        let was_enabled = self.store.is_enabled();
        self.store.write(batch)?;
        if !was_enabled && self.store.is_enabled() {
            self.store.engine().tune_for_deltas();
        }
        Ok(())
    }

    fn reclaimer(&self) -> Option<&dyn Reclaimer> {
        Some(&self.rewriter)
    }

    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        self.store.view()
    }

    fn write_part(&self, part: &Batch) -> bool {
        self.store.write_part(part)
    }

    fn set_barrier(&self, barrier: Arc<dyn Barrier>) {
        self.store.engine().barrier.set(barrier).expect("a store has one barrier");
    }

    fn purge(&self, garbage: Garbage) -> Result<(), BackendError> {
        self.store.purge(garbage)
    }

    fn check_files(&self) -> Result<(), BackendError> {
        self.store.check_files()
    }

    fn damage(&self) -> Option<BackendError> {
        self.store.damage()
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        self.store.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        self.store.checkpoint(dir)
    }
}

impl fmt::Debug for RocksBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RocksBackend").field(self.store.engine()).finish()
    }
}
