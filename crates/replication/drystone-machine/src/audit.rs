//! Shows what each entry has done, for an audit trail.

use bytes::Bytes;
use drystone_backend::Barrier;
use drystone_mvcc::Store;
use drystone_types::{Entry, EventKind, LogIndex};

use crate::command::Command;
use crate::outcome::Answer;

/// Sees each entry before the store has its changes. As a [`Barrier`] it can so keep the store from
/// becoming durable ahead of its own records.
pub trait Auditor: Barrier {
    /// The machine has this state, after a start or a snapshot. The next entry follows it.
    fn resumed(&self, index: LogIndex, revision: i64);

    /// An entry was applied. After a restart, some are applied again.
    fn applied(&self, applied: &AppliedEntry<'_>);
}

/// An entry, and the state right after it.
#[derive(Debug)]
pub struct AppliedEntry<'a> {
    /// The entry.
    pub entry: &'a Entry,
    /// Its keys and values have moved into the store: see [`AppliedEntry::for_each_key`]. Cluster changes that
    /// had no effect are left out.
    pub command: &'a Command,
    /// `None` if the entry was refused or is empty.
    pub answer: Option<&'a Answer>,
    /// Whether it made [`AppliedEntry::revision`].
    pub has_changed_keys: bool,
    /// That of the cluster after the entry.
    pub history: crate::HistoryId,
    pub(crate) store: &'a Store,
}

impl AppliedEntry<'_> {
    /// The revision after the entry.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.store.revision()
    }

    /// Calls `visit` for each key that the entry put or deleted, in the order of keys.
    pub fn for_each_key(&self, visit: &mut dyn FnMut(&[u8], EventKind)) {
        if self.has_changed_keys {
            self.store.for_each_newest_change(visit);
        }
    }

    /// The encoded pairs of a changed key before and after the entry.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn pairs(&self, key: &[u8]) -> Result<[Option<Bytes>; 2], drystone_mvcc::Error> {
        let before = self.store.pair_at(key, self.revision() - 1)?;
        Ok([before, self.store.pair_at(key, self.revision())?])
    }
}
