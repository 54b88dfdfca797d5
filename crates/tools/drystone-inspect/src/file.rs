//! The keys in a snapshot of etcd's format.

use crate::error::{Error, Result};
use crate::identity::Identity;
use crate::index::{Index, IndexWriter};
use crate::progress::Progress;
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_backend::{Read as _, Table};
use drystone_snapshot::{SnapshotFile, Trailer};
use drystone_types::text::with_sources;
use drystone_types::{KeyRange, Revision};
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
    /// The compacted revisions of prefixes. The empty prefix stands for all keys.
    compacted: Vec<(Bytes, i64)>,
    pub(crate) revision: i64,
    /// False for a snapshot file, and for a state that is known to be of another history than the cluster's.
    pub(crate) is_of_backup: bool,
    pub(crate) records: SnapshotFile,
}

impl StoreFile {
    /// Checks and indexes the whole file.
    pub(crate) fn open(path: &Path, name: String, progress: &Progress) -> Result<Self> {
        let records = open_verified(path, &name, progress)?;

        let scheduled = compaction_mark(&records, &name, drystone_mvcc::SCHEDULED_COMPACT)?;
        let compacted = compacted_prefixes(&records, &name, scheduled)?;

        let mut index = IndexWriter::new()?;
        let mut revision = scheduled;
        for_each_record(&records, &name, Table::Key, |key, value| {
            let (Some((at, _)), Ok(pair)) = (Revision::from_key(key), KeyValue::decode(value))
            else {
                return Err(unreadable(&name, "a record is corrupted"));
            };
            revision = revision.max(at.main);
            progress.set("versions read from the snapshot", index.versions);
            // A restore with a raised revision leaves a record without a key.
            if pair.key.is_empty() { Ok(()) } else { index.add(&pair, at) }
        })?;
        let index = index.finish()?;

        Ok(Self { name, index, compacted, revision, is_of_backup: false, records })
    }

    /// The oldest revision at which all keys of a range can be read.
    pub(crate) fn oldest_revision(&self, range: &KeyRange) -> i64 {
        let overlaps = |prefix: &[u8]| range.start.starts_with(prefix) || range.contains(prefix);
        let marks = self.compacted.iter().filter(|(prefix, _)| overlaps(&prefix[..]));
        marks.map(|(_, revision)| *revision).fold(1, i64::max)
    }

    /// A warning, unless this is known to be an earlier state of `cluster`, which is now at `revision`.
    pub(crate) fn doubt_origin(&self, cluster: Identity, revision: i64) -> Result<Option<String>> {
        let name = &self.name;
        let record = self.records.get(Table::Meta, OwnRecord::HistoryId.key());
        let record = record.map_err(read_failed(name))?.unwrap_or_default();
        let history = u64::from_str_radix(&String::from_utf8_lossy(&record), 16).unwrap_or(0);

        // etcd has no history ID.
        let are_comparable = history != 0 && cluster.history != 0;
        Ok(if self.revision > revision || are_comparable && history != cluster.history {
            Some(format!(
                "{name} is from a different cluster, or was taken before this cluster was \
                 recovered or restored offline."
            ))
        } else if !are_comparable {
            Some(format!("Cannot verify that {name} is from this cluster."))
        } else {
            None
        })
    }

    /// The pair that a put stored.
    pub(crate) fn pair(&self, revision: Revision) -> Result<KeyValue> {
        let record = self.records.get(Table::Key, revision.to_key(false).as_slice());
        let record = record.map_err(read_failed(&self.name))?;
        let pair = record.and_then(|record| KeyValue::decode(record).ok());
        pair.ok_or_else(|| unreadable(&self.name, "it has changed since it was opened"))
    }
}

/// The revision in one of etcd's compaction records, and at least 1.
fn compaction_mark(records: &SnapshotFile, name: &str, key: &str) -> Result<i64> {
    let mark = records.get(Table::Meta, key.as_bytes()).map_err(read_failed(name))?;
    Ok(mark.and_then(|it| Revision::from_key(&it)).map_or(1, |(revision, _)| revision.main.max(1)))
}

/// etcd's `scheduled` mark has the newest compaction of any prefix, but other keys keep their history.
fn compacted_prefixes(
    records: &SnapshotFile,
    name: &str,
    scheduled: i64,
) -> Result<Vec<(Bytes, i64)>> {
    let stored = meta_records(records, OwnRecord::PrefixCompaction.key());
    let mut marks = Vec::new();
    for (prefix, value) in stored.map_err(read_failed(name))? {
        let revision = <[u8; 8]>::try_from(&value[..])
            .map_err(|_| unreadable(name, "a record is corrupted"))?;
        marks.push((prefix, i64::from_be_bytes(revision)));
    }

    // An etcd that has run on this data has compacted all keys, and left the marks of prefixes behind.
    let finished = compaction_mark(records, name, drystone_mvcc::FINISHED_COMPACT)?;
    let are_current = marks.iter().any(|(_, revision)| *revision == scheduled);
    marks.push((Bytes::new(), if are_current { finished } else { scheduled }));
    Ok(marks)
}

/// Opens a snapshot and verifies its SHA-256. A copy of etcd's database has none, and is accepted.
pub(crate) fn open_verified(path: &Path, name: &str, progress: &Progress) -> Result<SnapshotFile> {
    let records = SnapshotFile::open(path).map_err(|error| {
        let cause = with_sources(&error);
        unreadable(name, &format!("{cause}. Use an uncompressed file created by `snapshot save`"))
    })?;

    progress.set("checking the snapshot", 0);
    let is_database = || path.metadata().is_ok_and(|it| it.len().is_multiple_of(SECTOR_BYTES));
    match SnapshotFile::verify_trailer(path).map_err(read_failed(name))? {
        Trailer::Valid => Ok(records),
        Trailer::Absent if is_database() => Ok(records),
        _ => Err(unreadable(name, "SHA-256 checksum mismatch. The file is corrupted or truncated")),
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
