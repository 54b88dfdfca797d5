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
        let records = open_verified(path, &name, progress)?;

        let compacted = records.get(Table::Meta, drystone_mvcc::SCHEDULED_COMPACT.as_bytes());
        let compacted =
            compacted.map_err(read_failed(&name))?.and_then(|it| Revision::from_key(&it));
        let oldest_revision = compacted.map_or(1, |(revision, _)| revision.main.max(1));

        let mut index = IndexWriter::new()?;
        let mut revision = oldest_revision;
        for_each_record(&records, &name, Table::Key, |key, value| {
            let (Some((at, _)), Ok(pair)) = (Revision::from_key(key), KeyValue::decode(value))
            else {
                return Err(unreadable(&name, "a record is damaged"));
            };
            revision = revision.max(at.main);
            progress.set("versions read from the snapshot", index.versions);
            // A restore with a raised revision leaves a record without a key.
            if pair.key.is_empty() { Ok(()) } else { index.add(&pair, at) }
        })?;
        let index = index.finish()?;

        Ok(Self { name, index, oldest_revision, revision, is_of_backup: false, records })
    }

    /// The pair that a put stored.
    pub(crate) fn pair(&self, revision: Revision) -> Result<KeyValue> {
        let record = self.records.get(Table::Key, revision.to_key(false).as_slice());
        let record = record.map_err(read_failed(&self.name))?;
        let pair = record.and_then(|record| KeyValue::decode(record).ok());
        pair.ok_or_else(|| unreadable(&self.name, "it has changed since it was opened"))
    }
}

/// Opens a snapshot and verifies its SHA-256. A copy of etcd's database has none, and is accepted.
fn open_verified(path: &Path, name: &str, progress: &Progress) -> Result<SnapshotFile> {
    let records = SnapshotFile::open(path).map_err(|error| {
        let cause = with_sources(&error);
        unreadable(name, &format!("{cause}; give a file of `snapshot save`, not compressed"))
    })?;

    progress.set("checking the snapshot", 0);
    let is_database = || path.metadata().is_ok_and(|it| it.len().is_multiple_of(SECTOR_BYTES));
    match SnapshotFile::verify_trailer(path).map_err(read_failed(name))? {
        Trailer::Valid => Ok(records),
        Trailer::Absent if is_database() => Ok(records),
        _ => Err(unreadable(name, "its SHA-256 is wrong, so it was damaged or cut")),
    }
}

/// Visits the records of a table in the snapshot `name`, until `visit` fails.
pub(crate) fn for_each_record(
    records: &SnapshotFile,
    name: &str,
    table: Table,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<()> {
    let mut visited = Ok(());
    let scanned = records.scan(table, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
        visited = visit(key, value);
        if visited.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    scanned.map_err(read_failed(name)).and(visited)
}

/// For `map_err`: reports an error and its sources as a failure to read `name`.
pub(crate) fn read_failed<E: std::error::Error + 'static>(name: &str) -> impl Fn(E) -> Error {
    move |error| unreadable(name, &with_sources(&error))
}

pub(crate) fn unreadable(name: &str, cause: &str) -> Error {
    Error::Unreadable(format!("cannot read {name}: {cause}"))
}
