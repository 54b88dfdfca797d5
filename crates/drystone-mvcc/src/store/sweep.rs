//! Removes compacted records, a piece at a time.
//!
//! A compaction has two parts. First the keys that have changed since the previous one are walked:
//! versions that no read can see any more are removed from the index, and collected. Then their records
//! and summaries are removed, in order, and the hash that members compare is computed. Either part may
//! stop after any number of keys or records, and a restart begins again with the first part: records
//! that were removed before are simply not there.
//!
//! Compactions of prefixes are collected, and then swept together in the same way. They share the queue with
//! those of the store, so that no tombstone is removed before the puts that an earlier compaction has found.

mod dead;
mod records;

use crate::error::Error;
use crate::hash::KvHasher;
use crate::index::{Pruned, Span, Tree};
use crate::state::Pin;
use crate::store::Store;
use bytes::Bytes;
use dead::Dead;
use drystone_backend::Backend as _;
use drystone_backend::{Batch, Table};
use drystone_probe::{mark, mutant};
use drystone_types::{Revision, prefix_end};
use records::{Records, defers_deletes, is_worth_purging};
use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};

/// How many compactions may be queued behind the one that is being swept. When there are more, the
/// last two are merged into one, which has no hash, as in etcd when a compaction starts before the
/// last has ended.
const WAITING_MAX: usize = 10;
/// Prefixes are swept when their compacted records are this share of the store. The records of a prefix lie
/// between all others, so a sweep may rewrite the summaries of the whole store.
const PREFIXES_DUE_SHARE: u64 = 16;

/// The compactions whose removal is not complete.
#[derive(Debug)]
pub(crate) struct Sweeper {
    /// The last complete compaction, -1 for none.
    finished: i64,
    /// Keys whose versions are all older than this have nothing to remove.
    changed_from: i64,
    running: Option<Running>,
    waiting: VecDeque<Compaction>,
    /// Compacted prefixes that the next compaction in the queue takes along.
    unqueued: Prefixes,
    /// The sum of all [`Prefixes::freed_bytes`].
    freed_bytes: u64,
    /// The newest revision at which a prefix was compacted. The history below it has gaps.
    gaps_below: i64,
    /// After a compaction of the store: the last prefix whose quota was counted again.
    counted: Option<Bytes>,
}

#[derive(Debug, Default)]
struct Prefixes {
    /// The prefixes whose keys are still to be pruned, and at which revision. The empty one stands for all keys.
    revisions: BTreeMap<Bytes, i64>,
    /// Bytes that have left their quotas, and that are removed by the end of the compaction.
    freed_bytes: u64,
}

#[derive(Debug)]
struct Compaction {
    /// The compacted revision of the store, after and before it. They are equal if it has only prefixes.
    revision: i64,
    previous: i64,
    prefixes: Prefixes,
    /// The newest revision of the store and of those prefixes.
    newest: i64,
    /// Whether the hash is valid: the previous compaction was complete when this one was requested.
    hashes: bool,
    /// Shared by the states between the previous compaction and this one. Older states belong to
    /// older compactions, which are swept first.
    before: Vec<Weak<Pin>>,
}

#[derive(Debug)]
struct Running {
    compaction: Compaction,
    part: Part,
}

#[derive(Debug)]
enum Part {
    Index {
        /// The key to continue with.
        next: Vec<u8>,
        dead: Dead,
        /// How many of them are newer than the previous compaction.
        new_dead: usize,
    },
    Records(Records),
}

impl Sweeper {
    /// The remaining work after a restart: there is an interrupted compaction when `scheduled` is
    /// above `finished`.
    pub(crate) fn resume(finished: i64, scheduled: i64, changed_from: i64) -> Self {
        let mut sweeper = Self {
            finished,
            changed_from,
            running: None,
            waiting: VecDeque::new(),
            unqueued: Prefixes::default(),
            freed_bytes: 0,
            gaps_below: -1,
            counted: None,
        };
        if scheduled > finished {
            mark!("mvcc.sweep_resumed_after_restart");
            sweeper.waiting.push_back(Compaction {
                revision: scheduled,
                previous: finished,
                prefixes: Prefixes {
                    revisions: [(Bytes::new(), scheduled)].into(),
                    freed_bytes: 0,
                },
                newest: scheduled,
                hashes: false,
                before: Vec::new(),
            });
        }
        sweeper
    }

    /// Queues a compaction; `before` is shared by the states that precede it.
    pub(crate) fn schedule(&mut self, revision: i64, previous: i64, before: &Arc<Pin>) {
        let mut prefixes = std::mem::take(&mut self.unqueued);
        if revision > previous {
            prefixes.revisions.insert(Bytes::new(), revision);
        }
        let mut compaction = Compaction {
            revision,
            previous,
            newest: prefixes.revisions.values().fold(revision, |newest, it| newest.max(*it)),
            prefixes,
            hashes: self.finished == previous && revision > previous,
            before: vec![Arc::downgrade(before)],
        };
        if self.waiting.len() == WAITING_MAX
            && let Some(last) = self.waiting.pop_back()
        {
            mark!("mvcc.compactions_joined");
            compaction.previous = last.previous;
            compaction.newest = compaction.newest.max(last.newest);
            compaction.prefixes.freed_bytes += last.prefixes.freed_bytes;
            for (prefix, revision) in last.prefixes.revisions {
                compaction.prefixes.revisions.entry(prefix).or_insert(revision);
            }
            compaction.before.extend(last.before);
            compaction.before.retain(|pin| pin.strong_count() > 0);
        }
        self.waiting.push_back(compaction);
    }

    /// Notes that members have swept different parts of the history below `revision`, so its hashes would differ.
    pub(crate) fn has_gaps_below(&mut self, revision: i64) {
        self.gaps_below = self.gaps_below.max(revision);
    }

    /// Notes the compaction of a prefix, which has taken `freed_bytes` out of its quota.
    pub(crate) fn prefix_compacted(&mut self, prefix: Bytes, revision: i64, freed_bytes: u64) {
        self.unqueued.revisions.insert(prefix, revision);
        self.unqueued.freed_bytes += freed_bytes;
        self.freed_bytes += freed_bytes;
        self.gaps_below = self.gaps_below.max(revision);
    }

    /// Notes bytes that a compaction of the store has taken out of a quota.
    pub(crate) fn freed_by_store(&mut self, bytes: u64) {
        let running = self.running.as_mut().map(|running| &mut running.compaction);
        if let Some(last) = self.waiting.back_mut().or(running) {
            last.prefixes.freed_bytes += bytes;
            self.freed_bytes += bytes;
        }
    }

    /// Bytes that have left their quotas and may still be in the store.
    pub(crate) fn freed_bytes(&self) -> u64 {
        self.freed_bytes
    }

    pub(crate) fn are_prefixes_due(&self, store_bytes: u64) -> bool {
        self.unqueued.freed_bytes > store_bytes / PREFIXES_DUE_SHARE
    }

    /// Makes the next steps count the quotas again.
    pub(crate) fn count_again(&mut self) {
        self.counted.get_or_insert_default();
    }

    fn is_idle(&self) -> bool {
        self.running.is_none() && self.waiting.is_empty()
    }

    /// The next compaction to work on.
    fn take(&mut self) -> Option<Running> {
        let start = |compaction| {
            let part = Part::Index { next: Vec::new(), dead: Dead::default(), new_dead: 0 };
            Running { compaction, part }
        };
        self.running.take().or_else(|| self.waiting.pop_front().map(start))
    }
}

impl Compaction {
    /// True while a reader can still see records that this compaction removes.
    fn is_held(&mut self) -> bool {
        self.before.retain(|pin| pin.strong_count() > 0);
        !self.before.is_empty()
    }
}

/// What decides how fast [`Store::sweep`] must go.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SweepBacklog {
    /// Records that were written since the store was opened.
    pub records_written: u64,
    /// Compactions that wait behind the one that is being swept.
    pub compactions_waiting: usize,
}

impl Store {
    /// See [`SweepBacklog`].
    #[doc(hidden)]
    #[must_use]
    pub fn sweep_backlog(&self) -> SweepBacklog {
        let compactions = usize::from(self.sweeper.running.is_some()) + self.sweeper.waiting.len();
        SweepBacklog {
            records_written: self.records_written,
            compactions_waiting: compactions.saturating_sub(1),
        }
    }

    /// The last compaction whose removal is complete, -1 for none. A compaction at R has taken
    /// physical effect when this is at least R and the last batch that the sweep returned is
    /// written.
    #[must_use]
    pub fn swept(&self) -> i64 {
        self.sweeper.finished
    }

    /// True while a compaction waits to be swept.
    #[must_use]
    pub fn is_sweeping(&self) -> bool {
        !self.sweeper.is_idle()
    }

    /// Whether this record no longer counts in [`Store::live_bytes`], although the backend may still have it.
    #[must_use]
    pub fn awaits_purge(&self, record: Revision) -> bool {
        let part = self.sweeper.running.as_ref().map(|running| &running.part);
        matches!(part, Some(Part::Records(records)) if records.awaits_purge(record))
    }

    /// Removes the next piece of compacted records: examines no more than `budget_revisions` keys
    /// or records, at least one, and returns the batch to be written, which may be empty. `None`
    /// when there is nothing to do, or nothing yet because a snapshot from before the compaction
    /// exists or the backend purges ([`Store::is_sweeping`] distinguishes the two).
    ///
    /// The result of reads does not change. Call it between entries, when every batch has been
    /// written, and write its batch before the next call.
    ///
    /// # Errors
    /// When the backend fails or holds an invalid record.
    pub fn sweep(&mut self, budget_revisions: usize) -> Result<Option<Batch>, Error> {
        let budget = budget_revisions.max(1);
        if let Some(last) = self.sweeper.counted.take() {
            self.sweeper.counted = self.count_again(last, budget);
            return Ok(Some(Batch::new()));
        }

        let Some(Running { mut compaction, part }) = self.sweeper.take() else {
            return Ok(None);
        };
        assert!(compaction.revision <= self.compacted, "only compacted revisions are swept");

        // Prune the index before the records, so that it never points to a deleted record.
        let mut batch = Batch::new();
        let part = match part {
            Part::Index { next, mut dead, mut new_dead } => {
                // A key was put at 2, 5 and 9. After a compaction at 7, a read at 7 still sees 5:
                // so 2 goes, 5 stays, and 9 is not touched. Had 5 been a delete, it would
                // go too. Records are ordered by revision, so only the index knows this.
                let Compaction { previous, revision, newest, .. } = compaction;
                let changed_from = self.sweeper.changed_from;
                let prefixes = &mut compaction.prefixes.revisions;
                let next = prune(&mut self.tree, changed_from, prefixes, next, budget, |removed| {
                    assert!(removed.main <= newest, "a compaction removes nothing above it");
                    dead.insert(removed);
                    new_dead += usize::from(removed.main > previous);
                });

                // Publish the pruned index now, unless there are unpublished changes: they publish
                // it later.
                if !self.staged.any {
                    self.show();
                }

                match next {
                    Some(next) => Part::Index { next, dead, new_dead },
                    None => {
                        self.sweeper.changed_from = changed_from.max(revision);
                        let new = self.blocks.records_in(previous + 1..=newest);
                        let purges = is_worth_purging(new, new_dead, budget)
                            && !defers_deletes(&*self.shared.backend);
                        Part::Records(Records::new(previous, newest, dead, purges))
                    }
                }
            }
            // Readers of an older snapshot may still fetch these records.
            part @ Part::Records(_) if compaction.is_held() => {
                mark!("mvcc.sweep_held_by_reader");
                self.sweeper.running = Some(Running { compaction, part });
                return Ok(None);
            }
            part @ Part::Records(_) if self.shared.backend.is_purging() => {
                self.sweeper.running = Some(Running { compaction, part });
                return Ok(None);
            }
            Part::Records(mut records) => {
                assert!(compaction.before.is_empty(), "no record is removed that a snapshot sees");
                let removed =
                    records.remove(&*self.shared.backend, &mut self.blocks, budget, &mut batch)?;
                self.live_bytes = self.live_bytes.saturating_sub(removed.bytes);
                if removed.is_last {
                    mark!("mvcc.sweep_finished");
                    self.finish(&compaction, records.hasher(), &mut batch);
                    return Ok(Some(batch));
                }
                Part::Records(records)
            }
        };
        self.sweeper.running = Some(Running { compaction, part });
        Ok(Some(batch))
    }

    fn finish(&mut self, compaction: &Compaction, hasher: &KvHasher, batch: &mut Batch) {
        // A hash covers the records between two compactions.
        assert_eq!(compaction.previous, self.sweeper.finished, "compactions are swept in order");
        // Written no earlier than the last deletes: after a crash, a missing mark only repeats the
        // sweep, while an early one would leave records behind.
        if compaction.revision > compaction.previous {
            let mark = Revision::first(compaction.revision).to_key(false);
            batch.put(Table::Meta, crate::FINISHED_COMPACT, mark);
            self.blocks.set_marks((self.compacted, compaction.revision), batch);
        }
        self.sweeper.finished = compaction.revision;
        self.sweeper.freed_bytes -= compaction.prefixes.freed_bytes;
        // Members have swept different parts of the compacted prefixes.
        let has_gaps = self.sweeper.gaps_below > compaction.previous;
        if compaction.hashes && (!has_gaps || mutant!("mvcc.history_with_gaps_hashed")) {
            self.shared.hashes.lock().push(hasher.finish());
        }
        self.reclaim_space();
    }
}

/// Prunes the entries of up to `budget` keys of `prefixes`, in the first one from `next` on. Removes the prefixes
/// that are done, and returns the key to continue with.
fn prune(
    tree: &mut Tree,
    changed_from: i64,
    prefixes: &mut BTreeMap<Bytes, i64>,
    mut next: Vec<u8>,
    mut budget: usize,
    mut removed: impl FnMut(Revision),
) -> Option<Vec<u8>> {
    while let Some((prefix, &revision)) = prefixes.first_key_value() {
        let end = prefix_end(prefix);
        let span = Span { start: next.as_slice().max(prefix), end: end.as_deref() };
        let mut rest = None;
        let mut less = Vec::new();
        tree.visit_changed(span, changed_from, &mut |key, entry| {
            if budget == 0 {
                mark!("mvcc.sweep_paused_in_index");
                rest = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            budget -= 1;
            match entry.prune(revision, &mut removed) {
                Pruned::Same => {}
                Pruned::Less(entry) => less.push((key.to_vec(), Some(entry))),
                Pruned::Gone => less.push((key.to_vec(), None)),
            }
            ControlFlow::Continue(())
        });

        // The tree cannot be changed while it is visited.
        for (key, entry) in less {
            match entry {
                Some(entry) => tree.set(&key, |_| entry),
                None => drop(tree.remove(&key)),
            }
        }

        if rest.is_some() {
            return rest;
        }
        prefixes.pop_first();
        next.clear();
    }
    None
}
