//! A member's log and store in memory. They outlive its restarts.

use drystone_backend::{Backend, MemBackend};
use drystone_server::Storage;
use drystone_wal::Disk;
use drystone_wal::testing::SimDisk;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Small, because a log allocates two files when it starts.
const SEGMENT_BYTES: u32 = 256 << 10;

#[derive(Debug)]
pub(crate) struct Memory {
    disk: SimDisk,
    stores: Mutex<BTreeMap<PathBuf, MemBackend>>,
}

impl Memory {
    pub(crate) fn new() -> Self {
        Self { disk: SimDisk::new(0), stores: Mutex::default() }
    }
}

impl Storage for Memory {
    fn disk(&self) -> Arc<dyn Disk> {
        Arc::new(self.disk.clone())
    }

    fn segment_bytes(&self) -> u32 {
        SEGMENT_BYTES
    }

    fn open_store(&self, dir: &Path) -> anyhow::Result<Arc<dyn Backend>> {
        let mut stores = self.stores.lock();
        // The member removes the directory of a store that a snapshot has replaced.
        stores.retain(|dir, _| dir.exists());
        if !stores.contains_key(dir) {
            let is_new = dir.read_dir()?.next().is_none();
            let store = if is_new { MemBackend::new() } else { MemBackend::open_checkpoint(dir)? };
            stores.insert(dir.to_owned(), store);
        }
        Ok(Arc::new(stores[dir].clone()))
    }
}
