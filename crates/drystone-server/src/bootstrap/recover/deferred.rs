//! A store that is read-only until something needs to change it.

use crate::bootstrap::error::StartError;
use crate::error::ErrorKind;
use drystone_backend::{Backend, BackendError, Barrier, Batch, Garbage, Read, Reclaimer, Size};
use drystone_types::Applied;
use parking_lot::Mutex;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// Opens the store for writing.
pub(super) type Open = Box<dyn Fn() -> Result<Arc<dyn Backend>, StartError> + Send + Sync>;

/// Lets a member load its keys from a read-only store, and go on with them once the same store is open
/// for writing. Loading them twice would double the time of a restart.
pub(crate) struct DeferredStore {
    /// `None` once the store is open for writing.
    read_only: Mutex<Option<Arc<dyn Read>>>,
    /// The mark of the read-only store.
    found: Applied,
    keeps_summaries: bool,
    open: Open,
    opened: OnceLock<Arc<dyn Backend>>,
}

impl DeferredStore {
    pub(super) fn new(
        read_only: Arc<dyn Read>,
        found: Applied,
        keeps_summaries: bool,
        open: Open,
    ) -> Self {
        let read_only = Mutex::new(Some(read_only));
        Self { read_only, found, keeps_summaries, open, opened: OnceLock::new() }
    }

    /// Opens the store for writing, unless that is done.
    pub(super) fn open(&self) -> Result<&dyn Backend, StartError> {
        if let Some(store) = self.opened.get() {
            return Ok(&**store);
        }
        let store = (self.open)()?;
        if store.applied() != self.found {
            let error = anyhow::anyhow!("another process modified the store during startup");
            return Err(StartError::of_kind(ErrorKind::DataDirInUse, error));
        }
        let store = self.opened.get_or_init(|| store);
        *self.read_only.lock() = None;
        Ok(&**store)
    }

    fn writable(&self) -> Result<&dyn Backend, BackendError> {
        self.open().map_err(|error| match error {
            StartError::Damaged(damage) => BackendError::corrupt("startup", damage.what),
            StartError::Other(error) => BackendError::io("open", format!("{error:#}")),
        })
    }

    fn readable(&self) -> Arc<dyn Read> {
        if let Some(store) = self.opened.get() {
            return store.clone();
        }
        let store = self.read_only.lock().clone();
        store.expect("only the thread of the start uses a store that is not open")
    }
}

impl Read for DeferredStore {
    drystone_backend::forward_reads!(|this| this.readable());
}

impl Backend for DeferredStore {
    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        self.writable()?.view()
    }

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        self.writable()?.write(batch)
    }

    fn set_barrier(&self, barrier: Arc<dyn Barrier>) {
        self.opened
            .get()
            .expect("the store is open before entries are applied")
            .set_barrier(barrier);
    }

    fn write_part(&self, part: &Batch) -> bool {
        self.writable().is_ok_and(|store| store.write_part(part))
    }

    fn keeps_summaries(&self) -> bool {
        self.opened.get().map_or(self.keeps_summaries, |store| store.keeps_summaries())
    }

    fn purge(&self, garbage: Garbage) -> Result<(), BackendError> {
        self.writable()?.purge(garbage)
    }

    fn is_purging(&self) -> bool {
        self.opened.get().is_some_and(|store| store.is_purging())
    }

    fn reclaimer(&self) -> Option<&dyn Reclaimer> {
        self.opened.get()?.reclaimer()
    }

    fn check_files(&self) -> Result<(), BackendError> {
        self.opened.get().map_or(Ok(()), |store| store.check_files())
    }

    fn damage(&self) -> Option<BackendError> {
        self.opened.get()?.damage()
    }

    fn applied(&self) -> Applied {
        self.opened.get().map_or(self.found, |store| store.applied())
    }

    fn durable(&self) -> Applied {
        self.opened.get().map_or(self.found, |store| store.durable())
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        self.writable()?.flush()
    }

    fn size(&self) -> Size {
        self.opened.get().map(|store| store.size()).unwrap_or_default()
    }

    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        self.writable()?.checkpoint(dir)
    }
}

impl fmt::Debug for DeferredStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeferredStore").field("opened", &self.opened).finish_non_exhaustive()
    }
}
