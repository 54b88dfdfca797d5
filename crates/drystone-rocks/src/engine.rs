//! An open database, shared by the store, its views and its background thread.

use rocksdb::DB;
use std::ops::Deref;

/// A database, and whatever keeps its path valid.
pub(crate) struct Engine {
    db: DB,
    // Last, because RocksDB still deletes files while it closes.
    _path_guard: Box<dyn Send + Sync>,
}

impl Engine {
    pub(crate) fn new(db: DB, path_guard: impl Send + Sync + 'static) -> Self {
        Self { db, _path_guard: Box::new(path_guard) }
    }
}

impl Deref for Engine {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.db
    }
}
