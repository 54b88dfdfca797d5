//! The writer's side of quotas on prefixes, and of compactions of one prefix.
//!
//! History counts towards a quota, and often only an operator may compact. So a write that does not fit compacts its
//! prefix, in the same entry, if that makes enough room.

use super::Store;
use super::write::Change;
use crate::error::OpError;
use crate::index::Span;
use crate::quota::{Count, PrefixQuota, QuotaError, put_cost};
use crate::request::Put;
use bytes::Bytes;
use drystone_backend::Batch;
use drystone_probe::{mark, mutant};
use drystone_types::KeyRange;
use std::collections::BTreeMap;
use std::ops::Bound;

/// A write compacts its prefix only while live data leaves this share of the quota free. With less, nearly
/// every write would have to, and each compaction visits all keys of the prefix.
const FREE_SHARE_MIN: u64 = 10;

/// The compactions of prefixes that must follow a write.
pub(super) type Room = Vec<(Bytes, i64)>;

#[doc(hidden)]
impl Store {
    /// Whether a quota may be set. It visits all keys of its prefix.
    ///
    /// # Errors
    /// Why not.
    pub fn check_quota(&self, quota: &PrefixQuota) -> Result<(), QuotaError> {
        let counts = self.view().counts_for(quota);
        self.shared.quotas.lock().check(quota, &counts)
    }

    /// Sets or replaces the quota of a prefix, which [`Store::check_quota`] has accepted.
    pub fn set_quota(&mut self, out: &mut Batch, quota: PrefixQuota) {
        let counts = self.view().counts_for(&quota);
        self.shared.quotas.lock().set(out, quota, counts);
        self.has_quotas = true;
    }

    /// Removes the quota of exactly this prefix.
    pub fn remove_quota(&mut self, out: &mut Batch, prefix: &[u8]) {
        let mut quotas = self.shared.quotas.lock();
        quotas.remove(out, prefix);
        self.has_quotas = quotas.all().next().is_some();
    }

    /// Whether any prefix has a quota.
    #[must_use]
    pub fn has_quotas(&self) -> bool {
        self.has_quotas
    }

    /// The first keys of a range: as many as one entry can delete without delaying others.
    #[must_use]
    pub fn first_keys(&self, range: &KeyRange) -> Vec<Bytes> {
        let (keys, _) = self.view().first_live_keys(range);
        keys.into_iter().map(|(key, _)| key.into()).collect()
    }

    /// Whether a key with this prefix exists.
    #[must_use]
    pub fn has_keys(&self, prefix: &[u8]) -> bool {
        self.tree.count(Span::of(&KeyRange::prefix(prefix))) > 0
    }

    /// Whether any change of a key with this prefix can still be read.
    #[must_use]
    pub fn has_history(&self, prefix: &[u8]) -> bool {
        self.view().count_of(prefix, &mut |_, _| {}).used_bytes > 0
    }

    /// The newest revision at which the store or any prefix is compacted.
    #[must_use]
    pub fn newest_compacted(&self) -> i64 {
        self.compacted.max(self.prefixes.newest())
    }

    /// [`Store::live_bytes`] without the records that have left a quota on a prefix and are not swept yet. While the
    /// quotas add up to less than the store may have, their prefixes so cannot fill it.
    #[must_use]
    pub fn counted_bytes(&self) -> u64 {
        self.live_bytes.saturating_sub(self.sweeper.freed_bytes())
    }

    /// [`Store::compact`] for the keys with a prefix. It visits all of them.
    ///
    /// # Errors
    /// Those of [`Store::compact`].
    pub fn compact_prefix(
        &mut self,
        out: &mut Batch,
        prefix: &[u8],
        revision: i64,
    ) -> Result<(), OpError> {
        if mutant!("mvcc.prefix_compaction_takes_all_keys") {
            return self.compact(out, revision);
        }
        let compacted = self.compacted.max(self.prefixes.of_key(prefix));
        if revision <= compacted {
            return Err(OpError::Compacted { compacted });
        }
        if revision > self.revision {
            return Err(OpError::FutureRevision { requested: revision, current: self.revision });
        }
        mark!("mvcc.prefix_compacted");
        let prefix = Bytes::copy_from_slice(prefix);
        let mut freed = 0;
        let before = self.view().count_of(&prefix, &mut |removed_at, bytes| {
            freed += if removed_at <= revision { bytes } else { 0 };
        });
        self.replace_count(&prefix, before);
        if let Some(count) = self.shared.quotas.lock().counts.get_mut(&prefix) {
            count.used_bytes -= freed;
            count.compacted = count.compacted.max(revision);
        }
        self.prefixes.raise(out, prefix.clone(), revision, self.compacted);
        self.staged.any = true;
        self.sweeper.prefix_compacted(prefix, revision, freed);
        if self.sweeper.are_prefixes_due(self.live_bytes) {
            self.sweep_prefixes(out);
        }
        Ok(())
    }

    /// Lets [`Store::sweep`] remove the compacted records of prefixes, however few they are.
    pub fn sweep_prefixes(&mut self, out: &mut Batch) {
        mark!("mvcc.prefixes_swept");
        self.schedule_sweep(out, self.compacted);
    }

    /// Moves the store to a later revision without changing a key. As after a restore that raises the revision, a
    /// record without a key holds it.
    pub fn raise_revision(&mut self, out: &mut Batch, revision: i64) {
        assert!(revision > self.revision, "revisions only rise");
        self.revision = revision - 1;
        let mut change = Change::new(self, out);
        change.put_nothing();
        change.finish();
    }
}

impl Store {
    /// Decides whether puts fit into the quotas of their keys. Changes nothing that an entry depends on.
    pub(super) fn find_room(&mut self, puts: &[&Put]) -> Result<Room, OpError> {
        let mut costs = BTreeMap::new();
        for put in puts {
            let Some(limit) = self.shared.quotas.lock().limit_of(&put.key) else { continue };
            let kept = put.ignore_value.then(|| self.tree.get(&put.key)).flatten();
            let value_bytes = kept.map_or(put.value.len(), |entry| entry.newest_pair().1);
            *costs.entry(limit).or_default() += put_cost(put.key.len(), value_bytes);
        }
        let mut room = Room::new();
        for ((prefix, limit), cost) in costs {
            if let Some(revision) = self.compaction_for(prefix, limit, cost)? {
                room.push((Bytes::copy_from_slice(prefix), revision));
            }
        }
        Ok(room)
    }

    /// Compacts after the write, since its transaction may read the revisions that go.
    pub(super) fn make_room(&mut self, out: &mut Batch, room: Room) {
        for (prefix, revision) in room {
            mark!("mvcc.prefix_compacted_at_its_quota");
            self.compact_prefix(out, &prefix, revision).expect("the prefix has history there");
        }
    }

    /// The revision at which a prefix must be compacted to take `cost` more bytes, if any.
    fn compaction_for(
        &mut self,
        prefix: &[u8],
        limit: u64,
        cost: u64,
    ) -> Result<Option<i64>, OpError> {
        let mut count = self.shared.quotas.lock().counts.get(prefix).copied().unwrap_or_default();
        if count.used_bytes + cost <= limit {
            return Ok(None);
        }
        let Some(free) = limit.checked_sub(count.live_bytes + cost) else { return full() };
        // Members count again at different times after a compaction, so only an exact count may refuse.
        if count.compacted < self.view().compacted_in(&KeyRange::prefix(prefix))
            && !mutant!("mvcc.quota_judged_by_old_count")
        {
            count = self.view().count_of(prefix, &mut |_, _| {});
            self.replace_count(prefix, count);
            if count.used_bytes + cost <= limit {
                return Ok(None);
            }
        }
        if limit - count.live_bytes < limit / FREE_SHARE_MIN {
            return full();
        }

        // The newest history stays, up to half of the free bytes: watchers that lag a little need it.
        let mut history = Vec::new();
        self.view().count_of(prefix, &mut |removed_at, bytes| history.push((removed_at, bytes)));
        history.sort_unstable();
        let mut kept: u64 = history.iter().map(|(_, bytes)| bytes).sum();
        let mut revision = None;
        for removed in history.chunk_by(|one, other| one.0 == other.0) {
            // The tombstones of the newest revision go only with a compaction at that of this write.
            let kept_max = if removed[0].0 > self.revision { free } else { free / 2 };
            if kept <= kept_max {
                break;
            }
            kept -= removed.iter().map(|(_, bytes)| bytes).sum::<u64>();
            revision = Some(removed[0].0);
        }
        Ok(revision)
    }

    /// Takes an exact count of a prefix in place of one from before a compaction of the store.
    fn replace_count(&mut self, prefix: &[u8], exact: Count) {
        let mut quotas = self.shared.quotas.lock();
        let Some(count) = quotas.counts.get_mut(prefix) else { return };
        assert!(
            count.live_bytes == exact.live_bytes && count.used_bytes >= exact.used_bytes,
            "a count follows all changes of its keys"
        );
        self.sweeper.freed_by_store(count.used_bytes - exact.used_bytes);
        *count = exact;
        if exact.used_bytes == 0 {
            quotas.counts.remove(prefix);
        }
    }

    /// Counts the prefixes after `last` again, until about `budget` keys and versions are visited. Returns the last one.
    pub(super) fn count_again(&mut self, mut last: Bytes, budget: usize) -> Option<Bytes> {
        let mut visited = 0;
        while visited < budget {
            let after = (Bound::Excluded(&last), Bound::Unbounded);
            last = self.shared.quotas.lock().counts.range::<Bytes, _>(after).next()?.0.clone();
            visited += 1 + self.tree.count(Span::of(&KeyRange::prefix(&last)));
            let count = self.view().count_of(&last, &mut |_, _| visited += 1);
            self.replace_count(&last, count);
        }
        Some(last)
    }

    /// After a start: counts the quotas, and finds what the sweep of prefixes has left.
    pub(super) fn resume_prefixes(&mut self) {
        let quotas = Vec::from_iter(self.shared.quotas.lock().all().cloned());
        self.has_quotas = !quotas.is_empty();
        let counts = Vec::from_iter(quotas.iter().flat_map(|quota| self.view().counts_for(quota)));
        if self.is_sweeping() {
            for (prefix, _) in &counts {
                let mut unswept = 0;
                self.view().count_at(prefix, -1, &mut |removed_at, bytes| {
                    unswept += if removed_at <= self.compacted { bytes } else { 0 };
                });
                self.sweeper.freed_by_store(unswept);
            }
        }
        self.shared.quotas.lock().counts.extend(counts);
        for (prefix, revision) in self.prefixes.clone().iter() {
            let mut freed = 0;
            self.view().count_at(prefix, self.compacted, &mut |removed_at, bytes| {
                freed += if removed_at <= revision { bytes } else { 0 };
            });
            self.sweeper.prefix_compacted(prefix.clone(), revision, freed);
        }
    }
}

fn full<T>() -> Result<T, OpError> {
    mark!("mvcc.prefix_full");
    Err(OpError::PrefixFull)
}
