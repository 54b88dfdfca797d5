//! A file of etcd as a store that is only read.

use crate::Error;
use bytes::Bytes;
use drystone_backend::{
    Backend, BackendError, Batch, KeyBounds, Read, Size, Table, Visit, applied_of, bounds_are_empty,
};
use drystone_bolt::trailer::{self, Trailer};
use drystone_bolt::{Contents, Database};
use drystone_types::Applied;
use std::fs::File;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

/// A snapshot, or the file `member/snap/db` of an etcd that does not run.
///
/// It implements [`Backend`], so a key-value store can be opened on it. Everything that would
/// change it fails. The file must not change meanwhile.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    database: Arc<Database<File>>,
    applied: Applied,
}

impl SnapshotFile {
    /// Opens a file. This checks the first pages only; see [`SnapshotFile::check`].
    ///
    /// # Errors
    /// When the file cannot be read, or is no database of bbolt.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let mut file = Self {
            database: Arc::new(Database::open(File::open(path)?)?),
            applied: Applied::default(),
        };
        file.applied = applied_of(&file)?;
        Ok(file)
    }

    /// Compares a file with the SHA-256 at its end. Files that etcd did not make for a client have
    /// none.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn verify_trailer(path: &Path) -> Result<Trailer, Error> {
        Ok(trailer::verify(&File::open(path)?)?)
    }

    /// Reads every page and finds all damage that can be seen without a checksum.
    ///
    /// # Errors
    /// The first damage.
    pub fn check(&self, progress: impl FnMut(drystone_bolt::Progress)) -> Result<Contents, Error> {
        Ok(self.database.check(progress)?)
    }

    pub(crate) fn database(&self) -> &Database<File> {
        &self.database
    }
}

fn failed(error: &drystone_bolt::Error) -> BackendError {
    BackendError::corrupt("the snapshot", error)
}

impl Read for SnapshotFile {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        let value = match self.database.bucket(table.name().as_bytes()) {
            Ok(Some(bucket)) => bucket.get(key),
            // Older releases of etcd have fewer buckets.
            Ok(None) => Ok(None),
            Err(error) => Err(error),
        };
        value.map(|value| value.map(Bytes::from)).map_err(|error| failed(&error))
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        let bucket = self.database.bucket(table.name().as_bytes()).map_err(|e| failed(&e))?;
        let Some(bucket) = bucket else { return Ok(()) };
        if bounds_are_empty(bounds) {
            return Ok(());
        }
        let (Bound::Included(start) | Bound::Excluded(start)) = bounds.0 else {
            return visit_all(bucket.iter(), bounds, visit);
        };
        visit_all(bucket.iter_from(start), bounds, visit)
    }
}

fn visit_all(
    entries: drystone_bolt::Entries<'_, File>,
    bounds: KeyBounds<'_>,
    visit: &mut Visit<'_>,
) -> Result<(), BackendError> {
    for entry in entries {
        let (key, value) = entry.map_err(|error| failed(&error))?;
        let is_before = matches!(bounds.0, Bound::Excluded(start) if key == start);
        let is_behind = match bounds.1 {
            Bound::Unbounded => false,
            Bound::Included(end) => *key > *end,
            Bound::Excluded(end) => *key >= *end,
        };
        if is_behind || (!is_before && visit(&key, &value).is_break()) {
            break;
        }
    }
    Ok(())
}

fn read_only() -> BackendError {
    BackendError::io("write", "a snapshot is read-only")
}

impl Backend for SnapshotFile {
    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        Ok(Arc::new(self.clone()))
    }

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        if batch.is_empty() { Ok(()) } else { Err(read_only()) }
    }

    fn applied(&self) -> Applied {
        self.applied
    }

    fn durable(&self) -> Applied {
        self.applied
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        Ok(self.applied)
    }

    fn size(&self) -> Size {
        let bytes = self.database.pages() * u64::from(self.database.page_size());
        Size { allocated_bytes: bytes, in_use_bytes: bytes }
    }

    fn checkpoint(&self, _dir: &Path) -> Result<Applied, BackendError> {
        Err(read_only())
    }
}
