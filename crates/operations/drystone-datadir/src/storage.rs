//! Where a member keeps its log and its store: files and RocksDB, or what its program provides.

use drystone_backend::Backend;
use drystone_wal::Disk;
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;

/// Another place for the log and the store, for `ServerBuilder::storage`.
/// The member's identity and snapshots in transit are still files in the data directory.
pub trait Storage: Debug + Send + Sync {
    /// The file system of the log.
    fn disk(&self) -> Arc<dyn Disk>;

    /// The size of the log's files.
    fn segment_bytes(&self) -> u32;

    /// Opens the store of a directory, which exists. It is empty for a new store, and has the files of
    /// [`Backend::checkpoint`] for a snapshot from another member.
    ///
    /// # Errors
    /// Why the store cannot be opened. The member then ends.
    fn open_store(&self, dir: &Path) -> anyhow::Result<Arc<dyn Backend>>;
}

/// Opens a RocksDB store of a member that does not run.
#[cfg(feature = "rocksdb")]
pub(crate) fn open_offline(dir: &Path) -> anyhow::Result<Arc<dyn Backend>> {
    let config = drystone_rocks::Config::scaled(drystone_config::scaled);
    Ok(Arc::new(drystone_rocks::RocksBackend::open(dir, config)?))
}

#[cfg(not(feature = "rocksdb"))]
pub(crate) fn open_offline(_: &Path) -> anyhow::Result<Arc<dyn Backend>> {
    anyhow::bail!("an on-disk store requires the `rocksdb` Cargo feature")
}
