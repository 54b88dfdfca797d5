//! The second part of a compaction: hashes the records, and removes those that are not kept.
//!
//! Where a compaction leaves little of the revisions since the previous one, deleting them one by one
//! is costly. The first pass over them then only hashes. The backend purges what it can, and a second
//! pass deletes the rest.
//!
//! Deletes free no space until the backend rewrites the files, which a few large records never make
//! it do. So where many bytes were deleted, it is asked to purge that range at the end.
//!
//! A key must not come back after a crash, so its tombstone must not go before its older puts. Deletes
//! ensure that by their ascending order. A purge has no order, so it gets no tombstones.

use crate::error::Error;
use crate::hash::KvHasher;
use crate::store::record_bytes;
use bytes::Bytes;
use drystone_backend::{Backend, Batch, Garbage, Table};
use drystone_probe::{mark, mutant};
use drystone_types::Revision;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// A compaction purges only if its new revisions fill at least so many steps.
const PURGED_STEPS_MIN: usize = 10;
/// Deleted records are purged if they have at least so many bytes.
const DELETED_BYTES_MIN: u64 = 8 << 20;
/// That rewrites the records between them, which may have at most so many times their bytes.
const KEPT_PER_DELETED_MAX: u64 = 2;

#[derive(Debug)]
pub(super) struct Records {
    /// The compacted revision.
    revision: i64,
    /// The revisions up to it that stay, ascending.
    keep: Arc<Vec<Revision>>,
    /// The record to continue with, in stored form.
    next: Vec<u8>,
    /// How many of `keep` are before it.
    passed: usize,
    hasher: KvHasher,
    pass: Pass,
    deleted: Deleted,
}

/// The range of the records that were deleted.
#[derive(Debug, Default)]
struct Deleted {
    /// The main revisions of the first and the last one.
    range: Option<(i64, i64)>,
    bytes: u64,
    /// Bytes of the other records in the range, and of those that were seen after it.
    kept_bytes: u64,
    later_bytes: u64,
}

impl Deleted {
    fn add(&mut self, main: i64, bytes: u64, is_deleted: bool) {
        if is_deleted {
            let (first, last) = self.range.unwrap_or((main, main));
            self.range = Some((first.min(main), last.max(main)));
            self.bytes += bytes;
            self.kept_bytes += std::mem::take(&mut self.later_bytes);
        } else if self.range.is_some() {
            self.later_bytes += bytes;
        }
    }

    fn is_worth_a_purge(&self) -> bool {
        self.bytes >= DELETED_BYTES_MIN.max(self.kept_bytes / KEPT_PER_DELETED_MAX)
    }

    /// The range, with no garbage but what is deleted already.
    fn garbage(&self) -> Garbage {
        let (first, last) = self.range.unwrap_or_default();
        let [start, end] = [first, last + 1].map(|main| Revision::first(main).to_key(false));
        Garbage::new(start, end, self.bytes, |_| false)
    }
}

#[derive(Debug)]
enum Pass {
    /// Hashes all records, and deletes those before the revision `purged_from`.
    First { purged_from: i64, garbage_bytes: u64 },
    /// Deletes what the purge has left.
    Second,
    /// All deletes are written, and their space is to be freed.
    Free,
}

/// The result of one step.
pub(super) struct Removed {
    /// Bytes of records that count as removed from now on.
    pub(super) bytes: u64,
    pub(super) is_last: bool,
}

impl Records {
    /// For the compaction at `revision`, in steps of about `budget` records.
    pub(super) fn new(
        previous: i64,
        revision: i64,
        mut keep: Vec<Revision>,
        budget: usize,
    ) -> Self {
        keep.sort_unstable();
        let first_new = previous.max(0) + 1;
        let new = usize::try_from(revision - previous.max(0)).unwrap_or(0);
        let kept = keep.len() - keep.partition_point(|kept| kept.main < first_new);
        let purges = new / PURGED_STEPS_MIN >= budget && kept <= new / 2;
        let purged_from = if purges { first_new } else { i64::MAX };
        Self {
            revision,
            keep: Arc::new(keep),
            next: Revision::first(0).to_key(false),
            passed: 0,
            hasher: KvHasher::new(previous, revision),
            pass: Pass::First { purged_from, garbage_bytes: 0 },
            deleted: Deleted::default(),
        }
    }

    pub(super) fn hasher(&self) -> &KvHasher {
        &self.hasher
    }

    /// Looks at up to `budget` records, and adds their deletes to `batch`.
    pub(super) fn remove(
        &mut self,
        backend: &dyn Backend,
        budget: usize,
        batch: &mut Batch,
    ) -> Result<Removed, Error> {
        if matches!(self.pass, Pass::Free) {
            backend.purge(self.deleted.garbage())?;
            return Ok(Removed { bytes: 0, is_last: true });
        }
        let beyond = i64::from(mutant!("mvcc.sweep_goes_one_too_far"));
        let end = Revision::first(self.revision + 1 + beyond).to_key(false);
        let (mut seen, mut bytes, mut rest, mut damaged) = (0, 0, None, None);
        let bounds = (Bound::Included(self.next.as_slice()), Bound::Excluded(end.as_slice()));
        backend.scan(Table::Key, bounds, &mut |key, value| {
            if seen == budget {
                mark!("mvcc.sweep_paused_in_records");
                rest = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            seen += 1;
            let Some((revision, _)) = Revision::from_key(key) else {
                damaged = Some(Error::corrupt(Table::Key, key, "not a revision"));
                return ControlFlow::Break(());
            };
            // Records and `keep` both ascend, so one cursor replaces a search for each record.
            self.passed += self.keep[self.passed..].iter().take_while(|it| **it < revision).count();
            let mut deletes = self.keep.get(self.passed) != Some(&revision);
            if let Pass::First { purged_from, garbage_bytes } = &mut self.pass {
                // Tombstones that the previous compaction kept are not in `keep` of a later one.
                // `keep` is never empty, because the change at the compacted revision is kept.
                self.hasher.add(revision, &self.keep, key, value);
                let removed = if deletes { record_bytes(key, value) } else { 0 };
                bytes += removed;
                if revision.main >= *purged_from {
                    *garbage_bytes += removed;
                    deletes = false;
                }
            }
            self.deleted.add(revision.main, record_bytes(key, value), deletes);
            if deletes {
                batch.delete(Table::Key, Bytes::copy_from_slice(key));
            }
            ControlFlow::Continue(())
        })?;
        if let Some(error) = damaged {
            return Err(error);
        }
        match (rest, &self.pass) {
            (Some(rest), _) => self.next = rest,
            (None, &Pass::First { purged_from, garbage_bytes: bytes @ 1.. }) => {
                mark!("mvcc.sweep_purged");
                (self.next, self.pass) = (Revision::first(purged_from).to_key(false), Pass::Second);
                self.passed = self.keep.partition_point(|kept| kept.main < purged_from);
                // The second pass sees again what stays of these.
                self.deleted.later_bytes = 0;
                backend.purge(self.garbage(bytes))?;
            }
            (None, _) if self.deleted.is_worth_a_purge() => self.pass = Pass::Free,
            (None, _) => return Ok(Removed { bytes, is_last: true }),
        }
        Ok(Removed { bytes, is_last: false })
    }

    /// The puts that are not kept, from the next record on.
    fn garbage(&self, bytes: u64) -> Garbage {
        let (keep, end) = (self.keep.clone(), Revision::first(self.revision + 1).to_key(false));
        Garbage::new(self.next.clone(), end, bytes, move |key| {
            Revision::from_key(key).is_some_and(|(revision, is_tombstone)| {
                !is_tombstone && keep.binary_search(&revision).is_err()
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_records_are_purged_unless_they_are_few_or_far_apart() {
        // Records as MiB and whether they are deleted.
        let purged = |records: &[(u64, bool)]| {
            let mut deleted = Deleted::default();
            for (main, (mib, is_deleted)) in (1..).zip(records) {
                deleted.add(main, mib << 20, *is_deleted);
            }
            deleted.range.filter(|_| deleted.is_worth_a_purge())
        };
        assert_eq!(purged(&[(900, false), (4, true), (4, true), (900, false)]), Some((2, 3)));
        assert_eq!(purged(&[(4, true), (16, false), (4, true)]), Some((1, 3)));
        assert_eq!(purged(&[(4, true), (17, false), (4, true)]), None);
        assert_eq!(purged(&[(7, true)]), None);
    }
}
