//! A flush of all tables.

use crate::read;
use drystone_backend::Table;
use rocksdb::{DB, FlushOptions};

/// Writes the memory tables of all tables to files, and waits for that.
pub(crate) fn flush(db: &DB) -> Result<(), rocksdb::Error> {
    let mut options = FlushOptions::default();
    options.set_wait(true);
    db.flush_cfs_opt(&Table::ALL.map(|table| read::column_family(db, table)), &options)
}
