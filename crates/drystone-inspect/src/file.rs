//! The keys in a snapshot of etcd's format.

use crate::error::{Error, Result};
use crate::index::{Index, IndexWriter};
use crate::progress::Progress;
use drystone_api::mvccpb::KeyValue;
use drystone_backend::{Read as _, Table};
use drystone_snapshot::{SnapshotFile, Trailer};
use drystone_types::Revision;
use drystone_types::text::with_sources;
use prost::Message as _;
use std::ops::{Bound, ControlFlow};
use std::path::Path;

/// The length of a database without a SHA-256 is a multiple of this.
const SECTOR_BYTES: u64 = 512;

#[derive(Debug)]
pub(crate) struct StoreFile {
    /// For people.
    pub(crate) name: String,
    pub(crate) index: Index,
    pub(crate) oldest_revision: i64,
    pub(crate) revision: i64,
    /// False for a snapshot file, and for a state that is known to be of another history than the cluster's.
    pub(crate) is_of_backup: bool,
    pub(crate) records: SnapshotFile,
}

impl StoreFile {
    /// Checks and indexes the whole file.
    pub(crate) fn open(path: &Path, name: String, progress: &Progress) -> Result<Self> {
        let failed = |cause: &dyn std::error::Error| unreadable(&name, &with_sources(cause));
        let records = SnapshotFile::open(path).map_err(|error| {
            unreadable(
                &name,
                &format!(
                    "{}; give a file of `snapshot save`, not compressed",
                    with_sources(&error)
                ),
            )
        })?;
        progress.set("checking the snapshot", 0);
        match SnapshotFile::verify_trailer(path).map_err(|error| failed(&error))? {
            Trailer::Valid => {}
            Trailer::Absent
                if path.metadata().is_ok_and(|it| it.len().is_multiple_of(SECTOR_BYTES)) => {}
            _ => return Err(unreadable(&name, "its SHA-256 is wrong, so it was damaged or cut")),
        }
        let compacted = records.get(Table::Meta, drystone_mvcc::SCHEDULED_COMPACT.as_bytes());
        let compacted =
            compacted.map_err(|error| failed(&error))?.and_then(|it| Revision::from_key(&it));
        let oldest_revision = compacted.map_or(1, |(revision, _)| revision.main.max(1));
        let mut index = IndexWriter::new()?;
        let mut revision = oldest_revision;
        let mut added = Ok(());
        let mut add = |key: &[u8], value: &[u8]| {
            let (Some((at, _)), Ok(pair)) = (Revision::from_key(key), KeyValue::decode(value))
            else {
                return Err(unreadable(&name, "a record is damaged"));
            };
            revision = revision.max(at.main);
            progress.set("versions read from the snapshot", index.versions);
            // A restore with a raised revision leaves a record without a key.
            if pair.key.is_empty() { Ok(()) } else { index.add(&pair, at) }
        };
        let scanned =
            records.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
                added = add(key, value);
                if added.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
        scanned.map_err(|error| failed(&error)).and(added)?;
        Ok(Self {
            name,
            index: index.finish()?,
            oldest_revision,
            revision,
            is_of_backup: false,
            records,
        })
    }

    /// The pair that a put stored.
    pub(crate) fn pair(&self, revision: Revision) -> Result<KeyValue> {
        let record = self.records.get(Table::Key, revision.to_key(false).as_slice());
        let record = record.map_err(|error| unreadable(&self.name, &with_sources(&error)))?;
        let pair = record.and_then(|record| KeyValue::decode(record).ok());
        pair.ok_or_else(|| unreadable(&self.name, "it has changed since it was opened"))
    }
}

pub(crate) fn unreadable(name: &str, cause: &str) -> Error {
    Error::Unreadable(format!("cannot read {name}: {cause}"))
}
