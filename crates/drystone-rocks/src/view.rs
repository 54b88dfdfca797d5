//! A frozen state of the store.

use crate::engine::Engine;
use crate::parts::Unfinished;
use crate::read;
use crate::rewriter::Hold;
use bytes::Bytes;
use drystone_backend::{BackendError, Damage, KeyBounds, Read, Table, Visit};
use rocksdb::{DB, ReadOptions, Snapshot};
use self_cell::self_cell;
use std::fmt;
use std::sync::Arc;

struct Frozen<'db> {
    db: &'db DB,
    snapshot: Snapshot<'db>,
    /// Read options that use `snapshot`.
    options: ReadOptions,
    unfinished: Unfinished,
    damage: Damage,
    _hold: Hold,
}

self_cell!(
    /// A snapshot and its database, which stays open with it.
    pub(crate) struct View {
        owner: Arc<Engine>,
        #[covariant]
        dependent: Frozen,
    }
);

impl View {
    pub(crate) fn of(db: &Arc<Engine>, hold: Hold, damage: Damage) -> Result<Self, BackendError> {
        Self::try_new(Arc::clone(db), |db| {
            let snapshot = db.snapshot();
            let mut options = ReadOptions::default();
            options.set_snapshot(&snapshot);
            // Views serve long lists, whose blocks would replace all others in the cache.
            options.fill_cache(false);
            let unfinished = damage.note(Unfinished::read(db, &options))?;
            Ok(Frozen { db, snapshot, options, unfinished, damage, _hold: hold })
        })
    }
}

impl Read for View {
    fn scan_summaries(&self, from: &[u8], visit: &mut Visit<'_>) -> Result<(), BackendError> {
        let frozen = self.borrow_dependent();
        let mut options = ReadOptions::default();
        options.set_snapshot(&frozen.snapshot);
        let visit = &mut frozen.unfinished.skipping(None, visit);
        frozen.damage.note(read::scan_summaries(frozen.db, options, from, visit))
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        let frozen = self.borrow_dependent();
        if frozen.unfinished.hides(Some(table), key) {
            return Ok(None);
        }
        frozen.damage.note(read::get(frozen.db, &frozen.options, table, key))
    }

    fn get_many(&self, table: Table, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, BackendError> {
        let frozen = self.borrow_dependent();
        if frozen.unfinished.exists() {
            return keys.iter().map(|key| self.get(table, key)).collect();
        }
        frozen.damage.note(read::get_many(frozen.db, &frozen.options, table, keys))
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        let frozen = self.borrow_dependent();
        let mut options = ReadOptions::default();
        options.set_snapshot(&frozen.snapshot);
        let visit = &mut frozen.unfinished.skipping(Some(table), visit);
        frozen.damage.note(read::scan(frozen.db, options, table, bounds, visit))
    }
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View").field("dir", &self.borrow_owner().path()).finish_non_exhaustive()
    }
}
