//! Builds a standby state beside the live one, and swaps the two. See [`crate::scope`].

use super::{Store, open};
use crate::quota::Quotas;
use crate::scope::{RECORD, Revisions, Scope, Scoped};
use crate::{Error, KeyValue};
use bytes::Bytes;
use drystone_backend::{Backend as _, Batch, Read, Table};
use drystone_probe::mutant;
use drystone_types::Revision;
use std::ops::{Bound, ControlFlow};
use std::sync::{Arc, Weak};

/// Keys that move to another state are written in parts of this size.
const PART_BYTES: usize = 4 << 20;

#[doc(hidden)]
impl Store {
    /// The revisions that belong to this state.
    pub fn revisions(&self) -> Revisions {
        self.shared.backend.scope.load().revisions.clone()
    }

    /// Can be upgraded for as long as the store or any of its readers exists.
    pub fn users(&self) -> Weak<dyn Send + Sync> {
        Arc::downgrade(&self.shared) as _
    }

    pub fn set_standby_bytes(&mut self, bytes: u64) {
        self.standby_bytes = bytes;
    }

    pub(super) fn set_live(&mut self, out: &mut Batch, revisions: Revisions) {
        if !mutant!("mvcc.live_revisions_not_stored") {
            out.put(Table::Meta, RECORD, revisions.encode());
        }
        let scope = Scope { revisions, is_live: true };
        self.next_reserved = scope.next_reserved(self.revision);
        self.shared.backend.scope.store(Arc::new(scope));
    }

    /// Loads another state of the same backend. It has no quotas, and counts as never compacted.
    pub fn open_standby(&self, revisions: Revisions) -> Result<Self, Error> {
        let first = revisions.first().unwrap_or(0);
        let preloaded = self.take_preloaded(&revisions);
        let backend = Scoped::standby(self.shared.backend.whole.clone(), revisions);

        let mut standby = open::open(Arc::new(backend), self.config, preloaded)?;
        standby.revision = standby.revision.max(first - 1);
        Ok(standby)
    }

    /// [`Store::copy_in`] for a state without readers. Neighbors with equal `mod_revision` share their new revision.
    pub fn stage(&mut self, out: &mut Batch, pairs: &[KeyValue]) -> Result<(), Error> {
        for group in pairs.chunk_by(|a, b| a.mod_revision == b.mod_revision) {
            self.copy_in(out, group.to_vec())?;
        }

        // A second value cache would double the memory.
        self.staged.pairs.clear();
        self.publish();
        Ok(())
    }

    /// [`Store::stage`] for one of many keys above all revisions of the backend. It keeps `out` small.
    pub fn carry_over(&mut self, out: &mut Batch, pair: KeyValue) -> Result<(), Error> {
        let before = out.bytes();
        self.copy_in(out, vec![pair])?;

        if out.bytes() / PART_BYTES > before / PART_BYTES {
            self.stage(out, &[])?;
            let part = out.take_records(&Revision::default().to_key(false));
            if !self.shared.backend.write_part(&part) {
                out.append(&part);
            }
        }
        Ok(())
    }

    /// Fails if [`Store::go_live`] would fail on the quotas in `records`.
    pub fn check_stored_quotas(records: &dyn Read) -> Result<(), Error> {
        Quotas::load(records).map(drop)
    }

    /// Takes over the revisions after all that `live` has used or reserved. `live` must have nothing left to publish.
    pub fn succeed(&mut self, out: &mut Batch, live: &Self) {
        let taken = live.taken_revision();
        assert!(!live.staged.any && self.revision <= taken, "the revision moves forward");

        let used = live.revisions().without(&(live.revision + 1..i64::MAX).into());
        live.shared.backend.scope.store(Arc::new(Scope { revisions: used, is_live: false }));
        self.revision = taken;
        self.set_live(out, self.revisions().with(&(taken + 1..i64::MAX).into()));

        // Members and the backup compare digests across the switch.
        self.digest = live.digest;
        self.records_written = live.records_written;
        self.shared.digest_history.copy_from(&live.shared.digest_history);
    }

    /// Completes [`Store::succeed`]: adopts the quotas in `records`, and compacts all history, so that every watcher
    /// has to list again.
    pub fn go_live(
        &mut self,
        out: &mut Batch,
        records: &dyn Read,
        min_revision: i64,
    ) -> Result<(), Error> {
        self.stage(out, &[])?;
        out.delete(Table::Meta, crate::FINISHED_COMPACT);
        self.skip_and_compact(out, min_revision);
        if !mutant!("mvcc.restored_history_hashed") {
            self.sweeper.has_gaps_below(self.revision);
        }

        *self.shared.quotas.lock() = Quotas::load(records)?;
        self.resume_prefixes();
        Ok(())
    }

    /// Moves to at least `min_revision` and compacts there, so that every watcher has to list again.
    pub fn skip_and_compact(&mut self, out: &mut Batch, min_revision: i64) {
        // A watcher that is up to date waits for the next revision, and may start at the compacted one.
        let step = if mutant!("mvcc.restore_keeps_watchers") { 1 } else { 2 };
        self.raise_revision(out, min_revision.max(self.revision + step));
        self.compact(out, self.revision).expect("the revision is new");
    }

    /// Returns a batch that deletes about `budget` records of `orphans` (records that no state
    /// owns), and removes them from that set. The batch is empty if there are no orphans.
    pub fn delete_orphans(&self, orphans: &mut Revisions, budget: usize) -> Result<Batch, Error> {
        assert_eq!(orphans.without(&self.revisions()), *orphans, "no live record is deleted");
        let mut batch = Batch::new();
        let Some(first) = orphans.first() else { return Ok(batch) };
        let backend = &self.shared.backend.whole;

        let mut next = i64::MAX;
        let scoped = Scoped::standby(backend.clone(), orphans.clone());
        scoped.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |key, _| {
            if batch.changes().len() >= budget.max(1) {
                next = Revision::from_key(key).map_or(first, |(revision, _)| revision.main);
                return ControlFlow::Break(());
            }
            batch.delete(Table::Key, Bytes::copy_from_slice(key));
            ControlFlow::Continue(())
        })?;
        scoped.scan_summaries(&first.to_be_bytes(), &mut |key, _| {
            if *key >= next.to_be_bytes()[..] {
                return ControlFlow::Break(());
            }
            batch.set_summary(Bytes::copy_from_slice(key), None);
            ControlFlow::Continue(())
        })?;

        *orphans = orphans.without(&(0..next).into());
        Ok(batch)
    }

    /// Lets the backend free the space of deleted records.
    pub fn reclaim_space(&self) {
        if let Some(reclaimer) = self.shared.backend.reclaimer() {
            reclaimer.compacted(self.live_bytes + self.standby_bytes);
        }
    }
}
