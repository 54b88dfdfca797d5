//! Opens a member's store: RocksDB, or the one of the embedding program.

use super::deferred::{DeferredStore, Open};
use crate::bootstrap::error::StartError;
use drystone_backend::{Backend, MemBackend, Read};
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_observability::metrics::{MeasuredStore, Metrics, StoreMetrics};
use drystone_types::{Applied, LogIndex};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A read-only store, and the last entry in it.
type Found = (Arc<dyn Read>, Applied);

/// Opens the store in a directory for writing, or creates it.
pub(crate) fn open_store(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    dir: &Path,
) -> anyhow::Result<Arc<dyn Backend>> {
    Ok(open(config, layout, &metrics.store, dir)?)
}

fn open(
    config: &Config,
    layout: &Layout,
    metrics: &StoreMetrics,
    dir: &Path,
) -> Result<Arc<dyn Backend>, StartError> {
    let store = match &layout.storage {
        Some(storage) => {
            let created = std::fs::create_dir_all(dir).map_err(anyhow::Error::from);
            created.and_then(|()| storage.open_store(dir)).map_err(StartError::Other)
        }
        None => open_rocksdb(config, layout, metrics, dir),
    };
    let store = store.map_err(|error| error.context(cannot_open(dir)))?;
    Ok(Arc::new(MeasuredStore::new(store, metrics)))
}

fn cannot_open(dir: &Path) -> String {
    format!("cannot open the store in {}", dir.display())
}

/// A store's directory, and the store if it exists.
pub(super) struct Store {
    pub(super) dir: PathBuf,
    pub(super) store: Option<DeferredStore>,
}

impl Store {
    /// The store in a directory, read-only so far.
    pub(super) fn read(
        config: &Config,
        layout: &Layout,
        metrics: &Metrics,
        dir: PathBuf,
    ) -> Result<Self, StartError> {
        if !layout.has_store(&dir) {
            return Ok(Self { dir, store: None });
        }

        if layout.storage.is_some() {
            // The store of an embedding program has no read-only mode.
            let store = open_store(config, layout, metrics, &dir)?;
            let opened = store.clone();
            let layout = layout.clone();
            let open = Box::new(move || Ok(layout.create().map(|()| opened.clone())?));
            let applied = store.applied();
            let keeps_summaries = store.keeps_summaries();
            let store = Some(DeferredStore::new(store, applied, keeps_summaries, open));
            return Ok(Self { dir, store });
        }

        // Loading the keys takes a while, and only the store that they come from may be opened.
        layout.pin_store(&dir)?;
        let found = read_rocksdb(&dir).map_err(|error| error.context(cannot_open(&dir)))?;
        let open = open_later(config, layout, metrics, &dir);
        let store = found.map(|(store, applied)| DeferredStore::new(store, applied, true, open));
        Ok(Self { dir, store })
    }

    pub(super) fn applied(&self) -> Option<LogIndex> {
        self.store.as_ref().map(|store| store.applied().index)
    }
}

/// The last entry in the current store, if that is on disk and readable.
pub(crate) fn read_applied(layout: &Layout) -> Option<Applied> {
    let (_, applied) = read_rocksdb(&layout.current_store().ok()?).ok()??;
    Some(applied)
}

/// An empty store, which is created when it is opened for writing.
pub(super) fn to_create(
    config: &Config,
    layout: &Layout,
    metrics: &Metrics,
    dir: &Path,
) -> DeferredStore {
    let open = open_later(config, layout, metrics, dir);
    DeferredStore::new(Arc::new(MemBackend::new()), Applied::default(), false, open)
}

fn open_later(config: &Config, layout: &Layout, metrics: &Metrics, dir: &Path) -> Open {
    let config = config.clone();
    let layout = layout.clone();
    let metrics = metrics.store.clone();
    let dir = dir.to_owned();
    Box::new(move || {
        layout.create()?;
        open(&config, &layout, &metrics, &dir)
    })
}

#[cfg(not(feature = "rocksdb"))]
const NO_ROCKSDB: &str = "an on-disk store requires the `rocksdb` feature of drystone-server";

#[cfg(not(feature = "rocksdb"))]
fn read_rocksdb(_: &Path) -> Result<Option<Found>, StartError> {
    Err(anyhow::anyhow!(NO_ROCKSDB).into())
}

#[cfg(not(feature = "rocksdb"))]
fn open_rocksdb(
    _: &Config,
    _: &Layout,
    _: &StoreMetrics,
    _: &Path,
) -> Result<Arc<dyn Backend>, StartError> {
    Err(anyhow::anyhow!(NO_ROCKSDB).into())
}

#[cfg(feature = "rocksdb")]
fn read_rocksdb(dir: &Path) -> Result<Option<Found>, StartError> {
    let Some(store) = drystone_rocks::ReadOnlyStore::open(dir)? else { return Ok(None) };
    let applied = store.applied();
    Ok(Some((Arc::new(store), applied)))
}

#[cfg(feature = "rocksdb")]
fn open_rocksdb(
    config: &Config,
    layout: &Layout,
    metrics: &StoreMetrics,
    dir: &Path,
) -> Result<Arc<dyn Backend>, StartError> {
    use drystone_limits::admission::{descriptors, store_files};
    let defaults = drystone_rocks::Config::scaled(drystone_config::scaled);
    let settings = drystone_rocks::Config {
        block_cache_bytes: config.block_cache_bytes,
        write_buffer_bytes: config.write_buffer_bytes,
        open_files_max: store_files(descriptors()).min(defaults.open_files_max),
        ..defaults
    };
    let pinned = layout.pin_store(dir)?;
    let store = Arc::new(drystone_rocks::RocksBackend::open_holding(
        pinned.path(),
        settings,
        pinned.clone(),
    )?);
    pinned.store_opened();
    *metrics.current.lock() = Arc::downgrade(&store);
    Ok(Arc::new(drystone_rocks::BufferedBackend::new(store)?))
}
