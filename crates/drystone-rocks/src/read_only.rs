//! Reads a store's directory without changing it.

use crate::files::StoreFiles;
use drystone_backend::{BackendError, Read};
use drystone_delta::DeltaView;
use drystone_types::Applied;
use std::path::Path;
use std::sync::Arc;

const BASE_CACHE_BYTES: usize = 4 << 20;

/// A store as it is in its files. Takes no lock, and changes no byte of the directory.
#[derive(Debug)]
pub struct ReadOnlyStore {
    view: DeltaView,
    applied: Applied,
}

impl ReadOnlyStore {
    /// Checks the store in `dir` and opens it. `None` if there is none yet: the directory is missing or
    /// empty, or a crash has interrupted the creation of the store.
    ///
    /// # Errors
    /// [`BackendError::Corrupt`] when files are missing or damaged, as far as that shows without
    /// reading all of them; [`BackendError::Io`] for everything else.
    pub fn open(dir: &Path) -> Result<Option<Self>, BackendError> {
        let Some(files) = StoreFiles::open(dir)? else { return Ok(None) };
        let applied = files.applied();
        Ok(Some(Self { view: DeltaView::open(Arc::new(files), BASE_CACHE_BYTES)?, applied }))
    }

    /// The newest entry whose effects are in the files.
    #[must_use]
    pub fn applied(&self) -> Applied {
        self.applied
    }
}

impl Read for ReadOnlyStore {
    drystone_backend::forward_reads!(|this| this.view);
}
