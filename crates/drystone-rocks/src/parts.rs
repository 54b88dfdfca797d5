//! A batch that is written in parts, and is still atomic.
//!
//! RocksDB may flush after any part, so its files can have records of an entry that does not count as
//! applied. This is why nobody sees them:
//!
//! * Parts only add records and summaries above all that exist. The first part also writes a marker
//!   with its first key, and the batch that completes them deletes the marker. RocksDB makes batches
//!   durable in order, so the files have the marker exactly if they have parts without their batch.
//! * A view and a read-only store ignore everything from that key on. Opening for writing deletes it,
//!   and the marker last. A checkpoint is made only without a marker.
//! * A release that does not know the marker finds a malformed summary, and refuses the store.

use crate::error::from_engine;
use crate::read::{self, MARKER};
use bytes::Bytes;
use drystone_backend::{BackendError, Table, Visit};
use rocksdb::{DB, ReadOptions, WriteBatch, WriteOptions};
use std::ops::ControlFlow;

/// Bytes of deletes that are written at once.
const DISCARD_BYTES: usize = 1 << 20;

/// The parts without their batch in one state of a store.
#[derive(Debug, Default)]
pub(crate) struct Unfinished {
    first_key: Option<Bytes>,
}

impl Unfinished {
    pub(crate) fn read(db: &DB, options: &ReadOptions) -> Result<Self, BackendError> {
        let marker = db
            .get_cf_opt(read::summaries(db), MARKER, options)
            .map_err(|error| from_engine("read", db.path(), &error))?;
        Ok(Self { first_key: marker.map(Bytes::from) })
    }

    pub(crate) fn exists(&self) -> bool {
        self.first_key.is_some()
    }

    /// Whether a key belongs to a part. `None` stands for the summaries.
    pub(crate) fn hides(&self, table: Option<Table>, key: &[u8]) -> bool {
        let has_parts = matches!(table, None | Some(Table::Key));
        has_parts && self.first_key.as_ref().is_some_and(|first| key >= first)
    }

    /// `visit`, for a scan that ends where the parts begin.
    pub(crate) fn before(
        &self,
        table: Option<Table>,
        visit: &mut Visit<'_>,
    ) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> {
        move |key, value| {
            if self.hides(table, key) { ControlFlow::Break(()) } else { visit(key, value) }
        }
    }

    /// Deletes the parts. The entry that wrote them is applied again.
    pub(crate) fn discard(self, db: &DB, options: &WriteOptions) -> Result<(), rocksdb::Error> {
        let Some(first_key) = self.first_key else { return Ok(()) };
        let mut deletes = WriteBatch::default();
        // The marker sorts after all summaries, so it is deleted last.
        for family in [read::column_family(db, Table::Key), read::summaries(db)] {
            let mut records = db.raw_iterator_cf(family);
            records.seek(&first_key);
            while let Some(key) = records.key() {
                deletes.delete_cf(family, key);
                if deletes.size_in_bytes() >= DISCARD_BYTES {
                    db.write_opt(std::mem::take(&mut deletes), options)?;
                }
                records.next();
            }
            records.status()?;
        }
        db.write_opt(deletes, options)
    }
}
