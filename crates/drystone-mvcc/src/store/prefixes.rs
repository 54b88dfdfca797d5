//! The writer's side of quotas on prefixes, and of compactions of one prefix.

use super::Store;
use super::write::Change;
use crate::error::OpError;
use crate::index::Span;
use crate::quota::{Count, PrefixQuota, QuotaError};
use bytes::Bytes;
use drystone_backend::Batch;
use drystone_probe::{mark, mutant};
use drystone_types::KeyRange;
use std::ops::Bound;

#[doc(hidden)]
impl Store {
    /// Elastic quotas have a reserve for small updates, and compact the history that exceeds a new limit.
    /// This is not stored, and all members must switch at the same entry.
    pub fn set_elastic_quotas(&mut self, are_elastic: bool) {
        self.shared.quotas.lock().are_elastic = are_elastic;
    }

    /// Whether a quota may be set. It visits all keys of its prefix.
    ///
    /// # Errors
    /// The reason why the quota cannot be set.
    pub fn check_quota(&self, quota: &PrefixQuota) -> Result<(), QuotaError> {
        self.view().check_quota(&self.shared.quotas, quota)
    }

    /// Sets or replaces the quota of a prefix, which [`Store::check_quota`] has accepted.
    pub fn set_quota(&mut self, out: &mut Batch, quota: PrefixQuota) {
        let counts = self.view().counts_for(&quota);
        let limit = quota.bytes;
        let mut quotas = self.shared.quotas.lock();
        let mut exceeded = counts.clone();
        exceeded.retain(|(prefix, count)| {
            let has_own_quota = quota.is_per_folder && quotas.contains(prefix);
            quotas.are_elastic && count.used_bytes > limit && !has_own_quota
        });
        quotas.set(out, quota, counts);
        drop(quotas);
        self.has_quotas = true;

        for (prefix, count) in exceeded {
            self.trim_history(out, &prefix, limit.saturating_sub(count.live_bytes));
        }
    }

    /// Removes the quota and the floor of exactly this prefix.
    pub fn remove_quota(&mut self, out: &mut Batch, prefix: &[u8]) {
        let mut quotas = self.shared.quotas.lock();
        quotas.remove(out, prefix);
        self.has_quotas = quotas.all().next().is_some();
        self.staged.any |= self.floors.remove(out, prefix);
    }

    /// Whether any prefix has a quota.
    #[must_use]
    pub fn has_quotas(&self) -> bool {
        self.has_quotas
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

    /// [`Store::live_bytes`] minus the records that no longer count toward a prefix quota but have
    /// not been swept yet. As long as the prefix quotas add up to less than the store's quota,
    /// those prefixes therefore cannot fill the store.
    #[must_use]
    pub fn counted_bytes(&self) -> u64 {
        self.live_bytes.saturating_sub(self.sweeper.freed_bytes())
    }

    /// Compacts a prefix that has a quota, but only for [`Store::txn_as_tenant`] and
    /// [`Snapshot::for_tenant`](crate::Snapshot::for_tenant). It visits no keys and frees no space.
    ///
    /// # Errors
    /// Any error from [`Store::compact`].
    pub fn raise_floor(
        &mut self,
        out: &mut Batch,
        prefix: &[u8],
        revision: i64,
    ) -> Result<(), OpError> {
        self.check_compaction(prefix, self.floors.of_key(prefix), revision)?;
        self.floors.set(out, prefix, revision);
        self.staged.any = true;
        Ok(())
    }

    /// [`Store::compact`] for the keys with a prefix. It visits all of them.
    ///
    /// # Errors
    /// Any error from [`Store::compact`].
    pub fn compact_prefix(
        &mut self,
        out: &mut Batch,
        prefix: &[u8],
        revision: i64,
    ) -> Result<(), OpError> {
        if mutant!("mvcc.prefix_compaction_takes_all_keys") {
            return self.compact(out, revision);
        }
        self.check_compaction(prefix, -1, revision)?;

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

    /// Advances the store to a later revision without changing a key. The revision is stored in a
    /// record without a key, as after a restore that raises the revision. If the revision is
    /// reserved, the store advances to the first one after it that is not.
    pub fn raise_revision(&mut self, out: &mut Batch, revision: i64) {
        assert!(revision > self.revision, "revisions only rise");
        self.move_before(out, revision);
        let mut change = Change::new(self, out);
        change.put_nothing();
        change.finish();
    }
}

impl Store {
    /// The errors of [`Store::compact`], for a prefix that counts as compacted at `floor` or later.
    fn check_compaction(&self, prefix: &[u8], floor: i64, revision: i64) -> Result<(), OpError> {
        let compacted = self.compacted.max(self.prefixes.of_key(prefix)).max(floor);
        if revision <= compacted {
            return Err(OpError::Compacted { compacted });
        }
        if revision > self.revision {
            return Err(OpError::FutureRevision { requested: revision, current: self.revision });
        }
        Ok(())
    }

    /// Takes an exact count of a prefix in place of one from before a compaction of the store.
    pub(super) fn replace_count(&mut self, prefix: &[u8], exact: Count) {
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
