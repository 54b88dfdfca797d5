//! The versions of keys in the order of keys. Snapshots and watches have them in that of revisions.

use crate::error::{Error, Result};
use crate::temp_table::{TableWriter, TempTable};
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use drystone_mvcc::{Usage, UsageCounter};
use drystone_types::{KeyRange, Revision};
use prost::Message as _;
use redb::ReadableTable as _;

/// Rows are sorted in memory in batches of about this size: that touches fewer pages of the table.
const BATCH_BYTES: usize = 8 << 20;
const ROW_BYTES: usize = 64;

/// A key with a main and a sub revision.
type Version = (&'static [u8], i64, i64);
/// The bytes of a pair; `None` for a deletion.
type Length = Option<u64>;

pub(crate) struct IndexWriter {
    table: TableWriter<Version, Length>,
    batch: Vec<(Vec<u8>, Revision, Length)>,
    batch_bytes: usize,
    pub(crate) versions: u64,
}

impl IndexWriter {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self { table: TableWriter::new()?, batch: Vec::new(), batch_bytes: 0, versions: 0 })
    }

    /// A deletion is a pair with version 0.
    pub(crate) fn add(&mut self, pair: &KeyValue, revision: Revision) -> Result<()> {
        let length = (pair.version > 0).then(|| pair.encoded_len() as u64);
        self.batch.push((pair.key.to_vec(), revision, length));
        self.batch_bytes += ROW_BYTES + pair.key.len();
        self.versions += 1;
        if self.batch_bytes >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        self.batch.sort_unstable();
        self.table.insert(
            self.batch.iter().map(|(key, at, length)| ((&key[..], at.main, at.sub), *length)),
        )?;
        self.batch.clear();
        self.batch_bytes = 0;
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<Index> {
        self.flush()?;
        self.table.finish().map(Index)
    }
}

#[derive(Debug)]
pub(crate) struct Index(TempTable<Version, Length>);

impl Index {
    /// Visits the versions up to `revision` for as long as `visit` returns true.
    pub(crate) fn versions(
        &self,
        range: &KeyRange,
        revision: i64,
        mut visit: impl FnMut(&[u8], Revision, Length) -> Result<bool>,
    ) -> Result<()> {
        for row in self.0.rows.range((&range.start[..], 0, 0)..).map_err(Error::temporary)? {
            let (version, length) = row.map_err(Error::temporary)?;
            let (key, main, sub) = version.value();
            if !range.contains(key)
                || (main <= revision && !visit(key, Revision { main, sub }, length.value())?)
            {
                break;
            }
        }
        Ok(())
    }

    /// That of a key's newest version; 0 if it has none.
    pub(crate) fn last_revision(&self, key: &Bytes) -> Result<i64> {
        let mut last = 0;
        self.versions(&KeyRange::key(key.clone()), i64::MAX, |_, revision, _| {
            last = revision.main;
            Ok(true)
        })?;
        Ok(last)
    }

    /// [`Index::versions`] for those that a read at `revision` gets.
    pub(crate) fn live(
        &self,
        range: &KeyRange,
        revision: i64,
        mut visit: impl FnMut(&[u8], Revision) -> Result<bool>,
    ) -> Result<()> {
        let mut last_key = Vec::new();
        let mut newest = None;
        self.versions(range, revision, |key, version, length| {
            if key != last_key {
                if let Some(newest) = newest.take()
                    && !visit(&last_key, newest)?
                {
                    return Ok(false);
                }
                key.clone_into(&mut last_key);
            }
            newest = length.map(|_| version);
            Ok(true)
        })?;
        newest.map_or(Ok(()), |newest| visit(&last_key, newest).map(drop))
    }

    pub(crate) fn usage(&self, selection: &KeySelection, revision: i64) -> Result<Usage> {
        let mut counter = UsageCounter::new(selection.prefix());
        self.versions(&selection.range(), revision, |key, _, length| {
            if selection.contains(key) {
                counter.add(key, length);
            }
            Ok(true)
        })?;
        Ok(counter.finish())
    }
}
