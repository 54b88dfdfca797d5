//! A batch that is written in parts, and is still atomic.
//!
//! RocksDB may flush after any part, so its files can have records of an entry that does not count as
//! applied. This is why nobody sees them:
//!
//! * Parts only add records and summaries in a range that had none. It begins at their first key, and ends
//!   at the next record of the store, if a restore has staged any ahead. The first part also writes a marker
//!   with that range, and the batch that completes them deletes the marker. RocksDB makes batches
//!   durable in order, so the files have the marker exactly if they have parts without their batch.
//! * A view and a read-only store ignore everything in that range. Opening for writing deletes it,
//!   and the marker last. A checkpoint is made only without a marker.
//! * A release that does not know the marker finds a malformed summary, and refuses the store.

use crate::error::from_engine;
use crate::read::{self, END_MARKER, MARKER};
use bytes::Bytes;
use drystone_backend::{BackendError, Batch, Change, Table, Visit};
use rocksdb::{DB, ReadOptions, WriteBatch, WriteOptions};
use std::ops::ControlFlow;

/// Bytes of deletes that are written at once.
const DISCARD_BYTES: usize = 1 << 20;

/// The parts without their batch in one state of a store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unfinished {
    first_key: Option<Bytes>,
    /// The first record above the parts.
    end: Option<Bytes>,
}

impl Unfinished {
    pub(crate) fn read(db: &DB, options: &ReadOptions) -> Result<Self, BackendError> {
        let get = |marker| {
            let value = db.get_cf_opt(read::summaries(db), marker, options);
            value.map(|it| it.map(Bytes::from)).map_err(|it| from_engine("read", db.path(), &it))
        };
        let Some(first_key) = get(MARKER)? else { return Ok(Self::default()) };
        Ok(Self { first_key: Some(first_key), end: get(END_MARKER)? })
    }

    /// The range for parts that begin at `first_key`.
    pub(crate) fn starting_at(db: &DB, first_key: Bytes) -> Result<Self, BackendError> {
        let mut records = db.raw_iterator_cf(read::column_family(db, Table::Key));
        records.seek(&first_key);
        records.status().map_err(|error| from_engine("read", db.path(), &error))?;
        Ok(Self { first_key: Some(first_key), end: records.key().map(Bytes::copy_from_slice) })
    }

    /// Whether all records of a part are in the range.
    pub(crate) fn covers(&self, part: &Batch) -> bool {
        let is_hidden = |it: &Change| matches!(it, Change::Put { table, key, .. } if self.hides(Some(*table), key));
        part.changes().iter().all(is_hidden)
    }

    pub(crate) fn set_marker(&self, db: &DB, out: &mut WriteBatch) {
        for (marker, key) in [(MARKER, &self.first_key), (END_MARKER, &self.end)] {
            if let Some(key) = key {
                out.put_cf(read::summaries(db), marker, key);
            }
        }
    }

    pub(crate) fn delete_marker(db: &DB, out: &mut WriteBatch) {
        out.delete_cf(read::summaries(db), MARKER);
        out.delete_cf(read::summaries(db), END_MARKER);
    }

    pub(crate) fn exists(&self) -> bool {
        self.first_key.is_some()
    }

    /// Whether a key belongs to a part. `None` stands for the summaries.
    pub(crate) fn hides(&self, table: Option<Table>, key: &[u8]) -> bool {
        let has_parts = matches!(table, None | Some(Table::Key));
        has_parts
            && self.first_key.as_ref().is_some_and(|first| key >= first)
            && self.end.as_ref().is_none_or(|end| key < end)
    }

    /// `visit`, for a scan that skips the parts.
    pub(crate) fn skipping(
        &self,
        table: Option<Table>,
        visit: &mut Visit<'_>,
    ) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> {
        move |key, value| match self.hides(table, key) {
            false => visit(key, value),
            true if self.end.is_some() => ControlFlow::Continue(()),
            true => ControlFlow::Break(()),
        }
    }

    /// Deletes the parts. The entry that wrote them is applied again.
    pub(crate) fn discard(self, db: &DB, options: &WriteOptions) -> Result<(), rocksdb::Error> {
        let Some(first_key) = &self.first_key else { return Ok(()) };
        let mut deletes = WriteBatch::default();
        for family in [read::column_family(db, Table::Key), read::summaries(db)] {
            let mut records = db.raw_iterator_cf(family);
            records.seek(first_key);
            while let Some(key) = records.key().filter(|it| *it < MARKER && self.hides(None, it)) {
                deletes.delete_cf(family, key);
                if deletes.size_in_bytes() >= DISCARD_BYTES {
                    db.write_opt(std::mem::take(&mut deletes), options)?;
                }
                records.next();
            }
            records.status()?;
        }
        Self::delete_marker(db, &mut deletes);
        db.write_opt(deletes, options)
    }
}
