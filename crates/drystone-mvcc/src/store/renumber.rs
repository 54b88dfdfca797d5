//! Finds the keys that need new modification revisions when one state replaces another.

use super::Store;
use crate::deleted::DeletedKeys;
use crate::index::Span;
use crate::{Error, KeyValue};
use drystone_backend::{Batch, Table};
use drystone_types::Revision;
use std::ops::ControlFlow;

/// Without the empty key of a raised revision.
const CLIENT_KEYS: Span<'static> = Span { start: &[0], end: None };

#[doc(hidden)]
impl Store {
    /// Where the keys with this prefix are stored, in the order of their modification.
    pub fn key_revisions(&self, prefix: &[u8]) -> Vec<Revision> {
        let end = drystone_types::prefix_end(prefix);
        let span = Span { start: prefix.max(CLIENT_KEYS.start), end: end.as_deref() };

        let mut revisions = Vec::new();
        let _ = self.tree.visit(span, true, &mut |_, entry| {
            revisions.push(entry.newest().revision());
            ControlFlow::Continue(())
        });
        revisions.sort_unstable();
        revisions
    }

    /// The pair at one of the [`Store::key_revisions`] of any state in this store's backend.
    pub fn stored_pair(&self, revision: Revision) -> Result<KeyValue, Error> {
        KeyValue::decode(&self.view().values.get(revision)?).map_err(|_| {
            Error::corrupt(Table::Key, &revision.to_key(false), "not a valid key-value record")
        })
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

        let mut whole = Vec::new();
        let _ = self.tree.visit(CLIENT_KEYS, true, &mut |key, entry| {
            whole.clear();
            key.append_to(&mut whole, 0);
            if live.deleted_keys.as_ref().is_none_or(|it| it.may_contain(&whole))
                && live.tree.get(&whole).is_none_or(|it| !it.is_live())
            {
                revisions.push(entry.newest().revision());
            }
            ControlFlow::Continue(())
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
