//! Changes that happen together or not at all.

use crate::Table;
use bytes::Bytes;
use drystone_types::Applied;

/// One change of one key of one table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Set `key` to `value`.
    Put {
        /// The table.
        table: Table,
        /// The key; not empty.
        key: Bytes,
        /// The value; may be empty.
        value: Bytes,
    },
    /// Remove `key`; nothing happens when it is not there.
    Delete {
        /// The table.
        table: Table,
        /// The key; not empty.
        key: Bytes,
    },
}

/// Changes that a store applies atomically: after a crash, either all or none of them are present.
///
/// Later changes to a key override earlier ones. A batch produced by applying log entries records
/// the last entry ([`Batch::set_applied`]), so that the store always knows how much of the log it
/// contains. A maintenance batch, such as one that removes compacted revisions, leaves the applied
/// mark unchanged.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    changes: Vec<Change>,
    summaries: Vec<(Bytes, Option<Bytes>)>,
    applied: Option<Applied>,
    bytes: usize,
}

impl Batch {
    /// An empty batch.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a put.
    pub fn put(&mut self, table: Table, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let key = key.into();
        let value = value.into();
        self.bytes += key.len() + value.len();
        self.changes.push(Change::Put { table, key, value });
    }

    /// Adds a delete.
    pub fn delete(&mut self, table: Table, key: impl Into<Bytes>) {
        let key = key.into();
        self.bytes += key.len();
        self.changes.push(Change::Delete { table, key });
    }

    /// Sets or removes a key of the [summaries](crate::Backend::keeps_summaries).
    pub fn set_summary(&mut self, key: impl Into<Bytes>, value: Option<Bytes>) {
        let key = key.into();
        self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        self.summaries.push((key, value));
    }

    /// The changes of the summaries, in the order they were added.
    #[must_use]
    pub fn summaries(&self) -> &[(Bytes, Option<Bytes>)] {
        &self.summaries
    }

    /// Appends the contents of a later batch.
    pub fn append(&mut self, later: &Self) {
        self.changes.extend_from_slice(&later.changes);
        self.summaries.extend_from_slice(&later.summaries);
        self.applied = later.applied.or(self.applied);
        self.bytes += later.bytes;
    }

    /// Removes the puts to [`Table::Key`] and the summaries from `first_summary` on, and returns them as a
    /// part for [`Backend::write_part`](crate::Backend::write_part). Their keys must ascend, and be new
    /// to the store.
    #[doc(hidden)]
    #[must_use]
    pub fn take_records(&mut self, first_summary: &[u8]) -> Self {
        let whole = std::mem::take(self);
        self.applied = whole.applied;
        let mut part = Self::new();
        for change in whole.changes {
            match change {
                Change::Put { table: Table::Key, key, value } => part.put(Table::Key, key, value),
                Change::Put { table, key, value } => self.put(table, key, value),
                Change::Delete { table, key } => self.delete(table, key),
            }
        }
        for (key, value) in whole.summaries {
            if key >= first_summary {
                part.set_summary(key, value);
            } else {
                self.set_summary(key, value);
            }
        }
        part
    }

    /// Declares that the batch holds the effects of every entry up to and including `applied`.
    pub fn set_applied(&mut self, applied: Applied) {
        self.applied = Some(applied);
    }

    /// The last entry whose effects the batch holds; `None` for a maintenance batch.
    #[must_use]
    pub fn applied(&self) -> Option<Applied> {
        self.applied
    }

    /// The changes, in the order they were added.
    #[must_use]
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// The total size of keys and values in bytes, for limiting the batch size.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// True when the batch changes nothing and moves no mark.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.summaries.is_empty() && self.applied.is_none()
    }

    /// Empties the batch and keeps its memory.
    pub fn clear(&mut self) {
        self.changes.clear();
        self.summaries.clear();
        self.applied = None;
        self.bytes = 0;
    }
}
