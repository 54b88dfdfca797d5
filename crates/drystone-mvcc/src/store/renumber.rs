//! Finds the keys that need new modification revisions when one state replaces another.

use super::Store;
use crate::deleted::DeletedKeys;
use crate::index::Span;
use crate::{Error, KeyValue};
use bytes::Bytes;
use drystone_backend::{Batch, Table};
use drystone_types::Revision;
use std::ops::ControlFlow;

/// Without the empty key of a raised revision.
const CLIENT_KEYS: Span<'static> = Span { start: &[0], end: None };

/// At feature level 10, a switch gives new revisions to the keys that it changes only if they are no larger than this.
/// Both numbers decide what an entry does, so they must never change.
pub const RENUMBERED_BYTES_MAX: usize = 32 << 20;
const BYTES_PER_KEY: usize = 512;

#[doc(hidden)]
impl Store {
    /// Where the keys with this prefix are stored, in the order of their modification.
    pub fn key_revisions(&self, prefix: &[u8]) -> Vec<Revision> {
        let end = drystone_types::prefix_end(prefix);
        let span = Span { start: prefix.max(CLIENT_KEYS.start), end: end.as_deref() };

        let mut revisions = Vec::new();
        self.tree.for_each(span, true, |_, entry| revisions.push(entry.newest().revision()));
        revisions.sort_unstable();
        revisions
    }

    /// The pair at one of the [`Store::key_revisions`] of any state in this store's backend.
    pub fn stored_pair(&self, revision: Revision) -> Result<KeyValue, Error> {
        KeyValue::decode(&self.view().values.get(revision)?).map_err(|_| {
            Error::corrupt(Table::Key, &revision.to_key(false), "not a valid key-value record")
        })
    }

    /// The keys that `is_wanted` selects, in ascending order.
    pub fn keys_where(&self, is_wanted: impl Fn(&[u8]) -> bool) -> Vec<Bytes> {
        let mut keys = Vec::new();
        self.tree.for_each(CLIENT_KEYS, true, |key, _| {
            keys.extend(is_wanted(key).then(|| Bytes::copy_from_slice(key)));
        });
        keys
    }

    /// Starts to remember deleted keys. Without that, [`Store::outdated_revisions`] suspects every missing key.
    pub fn track_deletes(&mut self, out: &mut Batch) {
        self.deleted_keys.insert(DeletedKeys::new()).store_if_changed(out);
    }

    pub fn forget_deletes(&mut self, out: &mut Batch) {
        if self.deleted_keys.take().is_some() {
            DeletedKeys::remove(out);
        }
    }

    /// Remembers the `pairs` of another state that have the numbers of a live key, but not its value. That happens
    /// after an earlier restore, and the index alone does not show it.
    pub fn track_lookalikes(&mut self, out: &mut Batch, pairs: &[KeyValue]) -> Result<(), Error> {
        if self.deleted_keys.is_none() {
            return Ok(());
        }

        for pair in pairs {
            if self.has_numbers(&pair.key, pair.create_revision, pair.version)
                && self.pair(&pair.key)?.is_some_and(|it| it.value != pair.value)
            {
                self.deleted_keys.iter_mut().for_each(|it| it.insert_lookalike(&pair.key));
            }
        }
        self.deleted_keys.iter_mut().for_each(|it| it.store_if_changed(out));
        Ok(())
    }

    fn has_numbers(&self, key: &[u8], create_revision: i64, version: i64) -> bool {
        let numbers = self.tree.get(key).filter(|it| it.is_live()).map(|it| it.numbers());
        numbers.is_some_and(|it| (it.create_revision, it.version) == (create_revision, version))
    }

    /// The [`Store::key_revisions`] of the keys that are different in `live`, up to `bytes_max`. Clients
    /// have read them at revisions above those of this state, so they would look unchanged.
    pub fn changed_revisions(&self, live: &Self, bytes_max: usize) -> Vec<Revision> {
        // A full filter suspects every key, so the certain ones come first.
        let (mut certain, mut suspected) = (Vec::new(), Vec::new());
        self.tree.for_each(CLIENT_KEYS, true, |key, entry| {
            let numbers = entry.numbers();
            if numbers.mod_revision > live.revision {
                // It was staged ahead, or the switch has already written it.
            } else if !live.has_numbers(key, numbers.create_revision, numbers.version) {
                certain.push(entry.newest_pair());
            } else if live.deleted_keys.as_ref().is_none_or(|it| it.suspects(key)) {
                suspected.push(entry.newest_pair());
            }
        });

        let mut bytes = 0;
        let fitting = [certain, suspected].into_iter().take_while(|pairs| {
            bytes += pairs.iter().map(|(_, length)| length + BYTES_PER_KEY).sum::<usize>();
            bytes <= bytes_max
        });
        let mut revisions = Vec::from_iter(fitting.flatten().map(|(revision, _)| revision));
        revisions.sort_unstable();
        revisions
    }

    /// The [`Store::key_revisions`] that may be lower than what clients have seen in `live`. This state got its
    /// revisions when `live` was at `numbered_at`.
    ///
    /// The result does not depend on how far `live` is swept, so it is equal on all members.
    pub fn outdated_revisions(&self, live: &Self, numbered_at: i64) -> Vec<Revision> {
        let mut revisions = Vec::new();
        live.tree.visit_changed(CLIENT_KEYS, numbered_at, &mut |key, entry| {
            if entry.is_live() && entry.newest().main > numbered_at {
                let own = self.tree.get(&key.to_vec()).filter(|own| own.is_live());
                revisions.extend(own.map(|own| own.newest().revision()));
            }
            ControlFlow::Continue(())
        });

        self.tree.for_each(CLIENT_KEYS, true, |key, entry| {
            if live.deleted_keys.as_ref().is_none_or(|it| it.may_contain(key))
                && live.tree.get(key).is_none_or(|it| !it.is_live())
            {
                revisions.push(entry.newest().revision());
            }
        });

        // Later ones were written by the switch itself.
        revisions.retain(|revision| revision.main <= live.revision);
        revisions.sort_unstable();
        revisions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, NoLeases, Put};
    use drystone_backend::{Backend as _, MemBackend};
    use std::sync::Arc;

    #[test]
    fn only_older_entries_limit_the_keys_that_are_renumbered() {
        for (value_bytes, expected) in
            [(RENUMBERED_BYTES_MAX / 5, 4), (RENUMBERED_BYTES_MAX / 4, 0)]
        {
            let mut live = Store::open(Arc::new(MemBackend::new()), Config::default()).unwrap();
            let out = &mut Batch::new();
            live.reserve(out, 2..6);
            let mut staged = live.open_standby((2..6).into()).unwrap();
            for key in ["a", "b", "c", "d"] {
                staged.put(out, &Put::new(key, vec![0; value_bytes]), &NoLeases).unwrap();
            }
            assert_eq!(staged.changed_revisions(&live, RENUMBERED_BYTES_MAX).len(), expected);
            assert_eq!(staged.changed_revisions(&live, usize::MAX).len(), 4);
        }
    }

    /// Regression: lookalikes filled the filter of deleted keys, so a switch copied the keys that the live state lacked.
    #[test]
    fn lookalikes_are_renumbered_after_a_restart_and_make_no_other_key_outdated() {
        const KEYS: i64 = 5_000;
        let backend = Arc::new(MemBackend::new());
        let open = || Store::open(backend.clone(), Config::default()).unwrap();
        let (mut live, out) = (open(), &mut Batch::new());
        for number in 0..KEYS {
            live.put(out, &Put::new(format!("both/{number}"), "new"), &NoLeases).unwrap();
        }
        let pair = |number| live.pair(format!("both/{number}").as_bytes()).unwrap().unwrap();
        let lookalikes =
            Vec::from_iter((0..KEYS).map(|it| KeyValue { value: "old".into(), ..pair(it) }));

        let reserved = live.revision() + 1..live.revision() + 1 + 2 * KEYS;
        live.reserve(out, reserved.clone());
        live.track_deletes(out);
        live.track_lookalikes(out, &lookalikes).unwrap();
        let mut staged = live.open_standby(reserved.clone().into()).unwrap();
        for pair in &lookalikes {
            staged.carry_over(out, pair.clone()).unwrap();
            staged
                .put(out, &Put::new([&pair.key[..], b"/only"].concat(), "old"), &NoLeases)
                .unwrap();
        }
        backend.write(out).unwrap();

        let live = open();
        assert_eq!(staged.changed_revisions(&live, usize::MAX).len(), 2 * lookalikes.len());
        assert_eq!(staged.outdated_revisions(&live, reserved.end), []);
    }

    #[test]
    fn only_changed_keys_are_outdated_after_a_compaction_and_a_restart() {
        let backend = Arc::new(MemBackend::new());
        let open = || Store::open(backend.clone(), Config::default()).unwrap();
        let (mut live, out) = (open(), &mut Batch::new());
        live.reserve(out, 2..1_002);
        live.track_deletes(out);
        let mut staged = live.open_standby((2..1_002).into()).unwrap();
        for number in 0..1_000 {
            staged.put(out, &Put::new(number.to_string(), "old"), &NoLeases).unwrap();
        }

        for key in ["7", "8", "other"] {
            live.put(out, &Put::new(key, "new"), &NoLeases).unwrap();
        }
        live.delete_keys(out, &["8".into()]);
        live.skip_and_compact(out, 0);
        backend.write(out).unwrap();
        live.publish();
        while let Some(batch) = live.sweep(100).unwrap() {
            backend.write(&batch).unwrap();
        }

        let outdated = staged.outdated_revisions(&open(), 1_002);
        assert_eq!(
            Vec::from_iter(outdated.iter().map(|it| staged.stored_pair(*it).unwrap().key)),
            ["7", "8"]
        );
    }
}
