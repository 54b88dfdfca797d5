//! A flush of all tables.

use crate::read;
use rocksdb::{DB, FlushOptions};

/// Writes the memory tables of all tables to files, and waits for that.
pub(crate) fn flush(db: &DB) -> Result<(), rocksdb::Error> {
    let mut options = FlushOptions::default();
    options.set_wait(true);
    db.flush_cfs_opt(&Vec::from_iter(read::column_families(db)), &options)
}
