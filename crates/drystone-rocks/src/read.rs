//! Reads, shared by the store and its views.

use crate::error::from_engine;
use bytes::Bytes;
use drystone_backend::{BackendError, KeyBounds, Table, Visit, bounds_are_empty};
use rocksdb::{ColumnFamily, DB, DBRawIterator, ReadOptions};
use std::ops::{Bound, ControlFlow};

/// Earlier releases open this column family and ignore it. They would refuse a store with a new one.
pub(crate) const SUMMARIES: &str = "default";
/// Sorts after all summaries, and is none: see [`crate::parts`].
pub(crate) const MARKER: &[u8] = b"\xff\xffunfinished";
/// Accompanies [`MARKER`] if the store has records above the parts.
pub(crate) const END_MARKER: &[u8] = b"\xff\xffunfinished/end";

/// The size of the reads of a scan from the first record on.
const READAHEAD_BYTES: usize = 256 << 10;

pub(crate) fn named<'db>(db: &'db DB, name: &str) -> &'db ColumnFamily {
    db.cf_handle(name).expect("every column family was opened with the database")
}

pub(crate) fn column_family(db: &DB, table: Table) -> &ColumnFamily {
    named(db, table.name())
}

pub(crate) fn summaries(db: &DB) -> &ColumnFamily {
    named(db, SUMMARIES)
}

pub(crate) fn column_families(db: &DB) -> impl Iterator<Item = &ColumnFamily> {
    Table::ALL.into_iter().map(|table| column_family(db, table)).chain([summaries(db)])
}

pub(crate) fn get(
    db: &DB,
    options: &ReadOptions,
    table: Table,
    key: &[u8],
) -> Result<Option<Bytes>, BackendError> {
    // The pinned slice borrows from the engine, so one copy is unavoidable.
    let value = db
        .get_pinned_cf_opt(column_family(db, table), key, options)
        .map_err(|error| from_engine("read", db.path(), &error))?;
    Ok(value.map(|value| Bytes::copy_from_slice(&value)))
}

pub(crate) fn get_many(
    db: &DB,
    options: &ReadOptions,
    table: Table,
    keys: &[Bytes],
) -> Result<Vec<Option<Bytes>>, BackendError> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let sorted = keys.is_sorted();
    db.batched_multi_get_cf_opt(column_family(db, table), keys, sorted, options)
        .into_iter()
        .map(|value| match value {
            Ok(value) => Ok(value.map(|value| Bytes::copy_from_slice(&value))),
            Err(error) => Err(from_engine("read", db.path(), &error)),
        })
        .collect()
}

/// Scans with `options`, which are new except for a snapshot.
pub(crate) fn scan(
    db: &DB,
    mut options: ReadOptions,
    table: Table,
    bounds: KeyBounds<'_>,
    visit: &mut Visit<'_>,
) -> Result<(), BackendError> {
    if bounds_are_empty(bounds) {
        return Ok(());
    }
    let (from, to) = bounds;
    // A scan of revisions or from the first record on (a hash, a snapshot) reads each block
    // once. In the cache they would only replace the blocks that requests use.
    if table == Table::Key || from == Bound::Unbounded {
        options.fill_cache(false);
    }
    if from == Bound::Unbounded {
        options.set_readahead_size(READAHEAD_BYTES);
    }
    match to {
        Bound::Unbounded => {}
        Bound::Excluded(to) => options.set_iterate_upper_bound(to),
        Bound::Included(to) => options.set_iterate_upper_bound(after(to)),
    }
    let mut pairs = db.raw_iterator_cf_opt(column_family(db, table), options);
    match from {
        Bound::Unbounded => pairs.seek_to_first(),
        Bound::Included(from) => pairs.seek(from),
        Bound::Excluded(from) => pairs.seek(after(from)),
    }
    visit_all(db, pairs, visit)
}

pub(crate) fn scan_summaries(
    db: &DB,
    mut options: ReadOptions,
    from: &[u8],
    visit: &mut Visit<'_>,
) -> Result<(), BackendError> {
    options.fill_cache(false);
    let mut pairs = db.raw_iterator_cf_opt(summaries(db), options);
    pairs.seek(from);
    visit_all(db, pairs, &mut |key, value| {
        if key.starts_with(MARKER) { ControlFlow::Continue(()) } else { visit(key, value) }
    })
}

fn visit_all(
    db: &DB,
    mut pairs: DBRawIterator<'_>,
    visit: &mut Visit<'_>,
) -> Result<(), BackendError> {
    while let Some((key, value)) = pairs.item() {
        if visit(key, value).is_break() {
            return Ok(());
        }
        pairs.next();
    }
    pairs.status().map_err(|error| from_engine("scan", db.path(), &error))
}

/// The smallest key above `key`.
pub(crate) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
