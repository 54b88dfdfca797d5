//! What etcd makes of the history in a snapshot.

use super::Promise::EtcdAgrees;
use crate::Violation;
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use std::collections::BTreeMap;

/// The keys of an etcd that has loaded these records.
///
/// etcd takes the create revision and the version from a key's first record, and counts on from there
/// (`restoreIntoIndex` in `server/storage/mvcc/kvstore.go`). After a compaction and a restart, the first record is the
/// last one. If the two give different numbers, members disagree at the key's next write.
#[derive(Debug, Default)]
pub struct EtcdView {
    /// `None` for a key that was deleted.
    keys: BTreeMap<Bytes, Option<Entry>>,
}

#[derive(Debug)]
struct Entry {
    stored: KeyValue,
    /// The create revision and the version in etcd's index.
    indexed: (i64, i64),
}

impl EtcdView {
    /// Loads the next record, which the file has at this `revision`.
    pub fn put(&mut self, revision: i64, stored: KeyValue) {
        // Such a record only raises the revision, as after `etcdutl snapshot restore --bump-revision`.
        if stored.key.is_empty() {
            return;
        }

        let indexed = match self.keys.get(&stored.key) {
            None => (stored.create_revision, stored.version),
            Some(None) => (revision, 1),
            Some(Some(Entry { indexed: (created, version), .. })) => (*created, version + 1),
        };
        self.keys.insert(stored.key.clone(), Some(Entry { stored, indexed }));
    }

    /// Loads the next record, which is a tombstone.
    pub fn delete(&mut self, key: Bytes) {
        self.keys.insert(key, None);
    }

    /// What etcd serves, in key order.
    pub fn pairs(&self) -> impl Iterator<Item = &KeyValue> {
        self.keys.values().flatten().map(|entry| &entry.stored)
    }

    /// Checks that etcd counts each key's numbers as they are stored.
    pub fn check(&self) -> Result<(), Violation> {
        for Entry { stored, indexed } in self.keys.values().flatten() {
            let numbers = (stored.create_revision, stored.version);
            require!(
                numbers == *indexed,
                EtcdAgrees,
                "{:?} has the create revision and version {numbers:?}, but etcd derives {indexed:?}",
                stored.key
            );
        }
        Ok(())
    }

    /// Checks that etcd has the keys that the cluster has `served` at the snapshot's revision.
    pub fn compare(&self, served: &[KeyValue]) -> Result<(), Violation> {
        for (theirs, ours) in self.pairs().zip(served) {
            require!(theirs == ours, EtcdAgrees, "etcd has {theirs:?} in place of {ours:?}");
        }

        let count = self.pairs().count();
        require!(count == served.len(), EtcdAgrees, "etcd has {count} of {} keys", served.len());
        Ok(())
    }
}
