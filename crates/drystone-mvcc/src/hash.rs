//! Digests of history, equal to etcd's (`server/storage/mvcc/hash.go`).

use crate::checksum::Checksum;
use crate::outcome::HashKv;
use drystone_backend::Table;
use drystone_types::Revision;

/// How many hashes taken during compactions are kept.
const RING_HASHES: usize = 10;

/// Feeds records, in order, into one hash.
#[derive(Debug)]
pub(crate) struct KvHasher {
    sum: Checksum,
    /// The compacted revision: records that compaction removes do not count.
    compact_revision: i64,
    /// The last revision that counts.
    revision: i64,
    /// Position in the set of kept revisions.
    searched: usize,
}

impl KvHasher {
    pub(crate) fn new(compact_revision: i64, revision: i64) -> Self {
        let sum = Checksum::of(Table::Key.name().as_bytes(), &[]);
        Self { sum, compact_revision, revision, searched: 0 }
    }

    /// Adds a record if it counts. Of the revisions up to the compacted one only those in `keep`
    /// do, which is ascending and the same for each call.
    ///
    /// etcd has two more rules: nothing is left out when nothing is kept, and tombstones at the
    /// compacted revision never count. The caller that builds `keep` applies both.
    pub(crate) fn add(&mut self, revision: Revision, keep: &[Revision], record: Checksum) {
        if revision.main > self.revision {
            return;
        }
        if revision.main <= self.compact_revision {
            while keep.get(self.searched).is_some_and(|kept| *kept < revision) {
                self.searched += 1;
            }
            if keep.get(self.searched) != Some(&revision) {
                return;
            }
        }
        self.append(record);
    }

    /// Adds records that count.
    pub(crate) fn append(&mut self, records: Checksum) {
        self.sum.append(records);
    }

    pub(crate) fn finish(&self) -> HashKv {
        let Self { sum, compact_revision, revision, .. } = *self;
        HashKv { hash: sum.crc, compact_revision, revision }
    }
}

/// The newest hashes that were taken during compactions.
#[derive(Debug, Default)]
pub(crate) struct HashRing {
    /// By descending revision.
    hashes: Vec<HashKv>,
}

impl HashRing {
    pub(crate) fn push(&mut self, hash: HashKv) {
        self.hashes.retain(|held| held.revision != hash.revision);
        self.hashes.push(hash);
        self.hashes.sort_by_key(|held| std::cmp::Reverse(held.revision));
        self.hashes.truncate(RING_HASHES);
    }

    pub(crate) fn find(&self, revision: i64) -> Option<HashKv> {
        self.hashes.iter().find(|hash| hash.revision == revision).copied()
    }

    pub(crate) fn newest_first(&self) -> &[HashKv] {
        &self.hashes
    }
}
