//! Finds the history that etcd must not get.
//!
//! At startup, etcd takes a key's create revision and version from its oldest record, and counts on from there
//! (`restoreIntoIndex` in `server/storage/mvcc/kvstore.go`). A *break* is a record whose numbers do not follow from the
//! one before it. A restore writes such records, and an unfinished compaction can leave them. etcd would get other
//! numbers, but only until it compacts and restarts, so its members would disagree.
//!
//! Leaving out a key's records before its last break is safe if the file counts as compacted there: no read can
//! reach them. The store itself is never changed.

use crate::codec::Fields;
use drystone_backend::{BackendError, Read, Table};
use drystone_probe::mutant;
use drystone_types::Revision;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

/// Memory for the keys that one pass over the records checks.
const PASS_BYTES_MAX: usize = 32 << 20;
const BYTES_PER_KEY: usize = 96;

/// The last break of each key that has one.
#[derive(Clone, Debug, Default)]
pub struct Breaks {
    by_key: BTreeMap<Box<[u8]>, Revision>,
    newest: Option<Revision>,
}

impl Breaks {
    /// The main revision at which a file without the earlier records must count as compacted.
    pub fn newest(&self) -> Option<i64> {
        self.newest.map(|it| it.main)
    }

    /// Whether a record of [`Table::Key`] comes before a break of its key.
    pub fn hides(&self, stored_key: &[u8], value: &[u8]) -> bool {
        self.newest.is_some()
            && !mutant!("mvcc.snapshot_keeps_restored_history")
            && Record::read(stored_key, value).is_some_and(|record| {
                self.by_key.get(record.key).is_some_and(|last| record.revision < *last)
            })
    }
}

struct Record<'a> {
    revision: Revision,
    key: &'a [u8],
    /// The create revision and the version. `None` for a tombstone.
    numbers: Option<(i64, i64)>,
}

impl<'a> Record<'a> {
    /// `None` for a raise of the revision. A corrupted record is passed on as it is, too.
    fn read(stored_key: &[u8], value: &'a [u8]) -> Option<Self> {
        let (revision, is_tombstone) = Revision::from_key(stored_key)?;
        let fields = Fields::read(value).ok().filter(|it| !it.key.is_empty())?;
        let numbers = (!is_tombstone).then_some((fields.create_revision, fields.version));
        Some(Self { revision, key: &value[fields.key], numbers })
    }
}

/// What etcd's index has for a key after its records so far.
#[derive(Clone, Copy, Debug)]
enum Indexed {
    Nothing,
    Deleted,
    Live { create_revision: i64, version: i64 },
}

/// A search for the breaks in the live state of a view. The caller reads the records anyway, so it makes the first
/// pass: it calls [`Search::add`] for each of them. That is the only pass, unless very many keys have history.
#[derive(Debug)]
pub struct Search {
    bytes_max: usize,
    /// The keys of this pass.
    keys: BTreeMap<Box<[u8]>, Indexed>,
    /// The first key that is left for the next pass.
    rest: Option<Box<[u8]>>,
    found: Breaks,
}

impl Search {
    pub fn begin(view: &dyn Read) -> Result<Self, BackendError> {
        Self::within(view, PASS_BYTES_MAX)
    }

    fn within(view: &dyn Read, bytes_max: usize) -> Result<Self, BackendError> {
        let mut search =
            Self { bytes_max, keys: BTreeMap::new(), rest: None, found: Breaks::default() };
        search.choose_keys(view, b"")?;
        Ok(search)
    }

    /// A finished compaction has left one record per key, and neither a creation nor a deletion is a break. So only the
    /// keys of later updates need checking.
    fn choose_keys(&mut self, view: &dyn Read, first: &[u8]) -> Result<(), BackendError> {
        let mark = view.get(Table::Meta, crate::FINISHED_COMPACT.as_bytes())?;
        let finished =
            mark.and_then(|it| Revision::from_key(&it)).map_or(0, |(it, _)| it.main.max(0));
        let from = Revision::first(finished.saturating_add(1)).to_key(false);

        let Self { keys, rest, bytes_max, .. } = self;
        keys.clear();
        let mut bytes = 0;
        view.scan(Table::Key, (Bound::Included(&from[..]), Bound::Unbounded), &mut |at, value| {
            if let Some(Record { revision, key, numbers: Some(numbers) }) = Record::read(at, value)
                && numbers != (revision.main, 1)
                && key >= first
                && rest.as_deref().is_none_or(|rest| key < rest)
                && keys.insert(key.into(), Indexed::Nothing).is_none()
            {
                bytes += key.len() + BYTES_PER_KEY;
            }
            while bytes > *bytes_max && keys.len() > 1 {
                let (last, _) = keys.pop_last().expect("there are several");
                bytes -= last.len() + BYTES_PER_KEY;
                *rest = Some(last);
            }
            ControlFlow::Continue(())
        })?;
        Ok(())
    }

    /// Takes the next record of [`Table::Key`].
    pub fn add(&mut self, stored_key: &[u8], value: &[u8]) {
        let Some(Record { revision, key, numbers }) = Record::read(stored_key, value) else {
            return;
        };
        let Some(indexed) = self.keys.get_mut(key) else { return };
        let Some((create_revision, version)) = numbers else {
            *indexed = Indexed::Deleted;
            return;
        };

        let derived = match std::mem::replace(indexed, Indexed::Live { create_revision, version }) {
            Indexed::Nothing => return,
            Indexed::Deleted => (revision.main, 1),
            Indexed::Live { create_revision, version } => {
                (create_revision, version.saturating_add(1))
            }
        };
        if derived != (create_revision, version) {
            self.found.by_key.insert(key.into(), revision);
            self.found.newest = self.found.newest.max(Some(revision));
        }
    }

    /// Makes the remaining passes.
    pub fn finish(mut self, view: &dyn Read) -> Result<Breaks, BackendError> {
        while let Some(first) = self.rest.take() {
            self.choose_keys(view, &first)?;
            view.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |at, value| {
                self.add(at, value);
                ControlFlow::Continue(())
            })?;
        }
        Ok(self.found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, KeyValue, NoLeases, Put, Store};
    use drystone_backend::{Backend as _, Batch, MemBackend};
    use std::sync::Arc;

    #[test]
    fn every_break_is_found_however_many_passes_it_takes() {
        let backend = Arc::new(MemBackend::new());
        let mut store = Store::open(backend.clone(), Config::default()).unwrap();
        let out = &mut Batch::new();
        let keys = Vec::from_iter((0..20).map(|number| format!("{:02}", number * 7 % 20)));
        for key in keys.iter().chain(&keys) {
            store.put(out, &Put::new(key.clone(), "v"), &NoLeases).unwrap();
        }

        let mut restored = Vec::from_iter(keys.iter().step_by(3).map(String::as_bytes));
        for key in &restored {
            let pair = store.pair(key).unwrap().unwrap();
            store.copy_in(out, vec![KeyValue { version: 1, ..pair }]).unwrap();
        }
        backend.write(out).unwrap();
        restored.sort_unstable();

        for bytes_max in [0, 5 * BYTES_PER_KEY, PASS_BYTES_MAX] {
            let mut search = Search::within(&*backend, bytes_max).unwrap();
            let add = &mut |at: &[u8], value: &[u8]| {
                search.add(at, value);
                ControlFlow::Continue(())
            };
            backend.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), add).unwrap();

            let breaks = search.finish(&*backend).unwrap();
            assert_eq!(Vec::from_iter(breaks.by_key.keys().map(|it| &**it)), restored);
            assert_eq!(breaks.newest(), Some(store.revision()));
        }
    }
}
