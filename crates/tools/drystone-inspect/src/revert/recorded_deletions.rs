//! Links the transactions of a deletion that was too large for one. The history does not link them, but the
//! record of the revert that sent them has their revisions, or at least their keys if a response was lost.

use super::record::{RecordReader, UNCONFIRMED};
use super::records::{Records, unreadable};
use crate::error::{Error, Result};
use crate::identity::Identity;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io;
use std::ops::RangeInclusive;

/// About 50 MB. The transactions of older records stay unlinked.
const VERSIONS_MAX: usize = 1_000_000;
/// A link to a restore has to list the revisions of these transactions.
const UNCONFIRMED_MAX: usize = 200;

/// Identifies a set of versions of keys, each of which can be deleted only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    pub(crate) fn of(key: &[u8], mod_revision: i64) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::default().hash_one((key, mod_revision)))
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }
}

/// The deletions in some records.
#[derive(Debug, Default)]
pub(crate) struct RecordedDeletions {
    ids: Vec<String>,
    /// Indexes into `ids`, by the revision of a deletion and the mod revision that it deleted.
    ///
    /// A wiped etcd keeps its cluster ID and reuses its revisions, so the first alone could match an old record.
    /// A key would not do as the second, because root sees a tenant's keys under other names.
    confirmed: BTreeMap<(i64, i64), usize>,
    /// The same for transactions whose response was lost, by the selected versions that each was to delete.
    unconfirmed: BTreeMap<Fingerprint, usize>,
}

impl RecordedDeletions {
    /// Those of all users and tenants of a cluster, in the records that were written since a time and
    /// after a revision.
    pub(crate) fn since(
        records: &Records,
        cluster: Identity,
        selection: &KeySelection,
        since_ms: u64,
        after_revision: i64,
    ) -> Self {
        let mut found = Self::default();
        for mut reader in records.written_since(since_ms) {
            if (Identity { tenant: cluster.tenant, ..reader.header.cluster() }).may_be(cluster)
                && reader.has_write_after(after_revision).unwrap_or(false)
            {
                // A corrupted record must not hide the deletions, and an undo reports it.
                drop(found.add(reader, selection));
            }
        }
        found
    }

    /// Those in the record with this ID.
    pub(super) fn of(records: &Records, id: &str) -> Result<Self> {
        if records.find(id).is_none() {
            return Err(Error::Invalid(
                "this console does not have the record of this deletion. Choose the deletion again on \
                 the Recently deleted page"
                    .into(),
            ));
        }

        let mut found = Self::default();
        found
            .add(records.read(id)?, &KeySelection::default())
            .map_err(|error| unreadable(id, &error))?;
        Ok(found)
    }

    fn add(&mut self, mut reader: RecordReader, selection: &KeySelection) -> io::Result<()> {
        let at = self.ids.len();
        self.ids.push(reader.header.id.clone());

        while self.confirmed.len() < VERSIONS_MAX
            && let Some(writes) = reader.next_writes()?
        {
            let mut unconfirmed = Vec::new();
            for write in writes {
                let (Some(old), None) = (write.old, write.new) else { continue };
                if write.revision != UNCONFIRMED {
                    self.confirmed.entry((write.revision, old.mod_revision)).or_insert(at);
                } else if selection.contains(&write.key) {
                    unconfirmed.push(Fingerprint::of(&write.key, old.mod_revision));
                }
            }

            if let Some(versions) = unconfirmed.into_iter().reduce(Fingerprint::union)
                && self.unconfirmed.len() < UNCONFIRMED_MAX
            {
                self.unconfirmed.entry(versions).or_insert(at);
            }
        }
        Ok(())
    }

    /// The ID of the record whose revert deleted `pair` in `revision`.
    pub(crate) fn record_of(&self, revision: i64, pair: &KeyValue) -> Option<&str> {
        self.confirmed.get(&(revision, pair.mod_revision)).map(|at| self.ids[*at].as_str())
    }

    /// The ID of the record with an unconfirmed transaction that was to delete exactly these versions.
    pub(crate) fn record_of_unconfirmed(&self, versions: Fingerprint) -> Option<&str> {
        self.unconfirmed.get(&versions).map(|at| self.ids[*at].as_str())
    }

    pub(super) fn has_any_outside(&self, revisions: &RangeInclusive<i64>) -> bool {
        self.confirmed.keys().any(|(revision, _)| !revisions.contains(revision))
    }
}

#[cfg(test)]
impl RecordedDeletions {
    /// Says that the record `id` deleted a pair with mod revision 0 in `revision`.
    pub(crate) fn insert(&mut self, revision: i64, id: &str) {
        self.confirmed.insert((revision, 0), self.ids.len());
        self.ids.push(id.to_owned());
    }

    /// Says that the record `id` lost the response to a deletion of these keys.
    pub(crate) fn insert_unconfirmed(&mut self, keys: [&str; 2], id: &str) {
        let [first, second] = keys.map(|key| Fingerprint::of(key.as_bytes(), 0));
        self.unconfirmed.insert(first.union(second), self.ids.len());
        self.ids.push(id.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::revert::record::{Header, NOT_WRITTEN};
    use crate::revert::{Action, Step};

    const ID: &str = "0123456789ab";

    fn pair(mod_revision: i64) -> KeyValue {
        KeyValue { mod_revision, ..KeyValue::default() }
    }

    #[test]
    fn only_a_deletion_of_the_same_versions_in_the_same_cluster_is_linked() {
        let dir = tempfile::tempdir().unwrap();
        let records = Records::new(vec![dir.path().into()]);
        let header =
            Header { id: ID.into(), cluster_id: 1, history_id: 2, tenant: 3, ..Header::default() };
        // The second run continues the first.
        for (mod_revision, outcome) in [(2, 10), (3, UNCONFIRMED), (4, NOT_WRITTEN), (5, 20)] {
            let current = Some(pair(mod_revision));
            let step = Step { key: "a".into(), action: Action::Delete, current, wanted: None };
            let mut writer = records.begin(&header, "ann").unwrap();
            writer.sending(&[step]).unwrap();
            writer.settled(vec![outcome]).unwrap();
        }

        let cluster = Identity { id: 1, history: 2, tenant: 0 };
        let all = KeySelection::default();
        let listed = RecordedDeletions::since(&records, cluster, &all, 0, 19);
        for found in [listed, RecordedDeletions::of(&records, ID).unwrap()] {
            assert_eq!(Vec::from_iter(found.confirmed.keys().copied()), [(10, 2), (20, 5)]);
            assert_eq!(found.record_of(10, &pair(2)), Some(ID));
            assert_eq!(found.record_of(10, &pair(5)), None);

            let (lost, foreign) = (Fingerprint::of(b"a", 3), Fingerprint::of(b"b", 3));
            assert_eq!(found.record_of_unconfirmed(lost), Some(ID));
            for other in [foreign, lost.union(foreign), Fingerprint::of(b"a", 4)] {
                assert_eq!(found.record_of_unconfirmed(other), None);
            }
        }

        assert!(RecordedDeletions::since(&records, cluster, &all, 0, 20).confirmed.is_empty());
        for other in [Identity { id: 9, ..cluster }, Identity { history: 9, ..cluster }] {
            assert!(RecordedDeletions::since(&records, other, &all, 0, 0).confirmed.is_empty());
        }
    }
}
