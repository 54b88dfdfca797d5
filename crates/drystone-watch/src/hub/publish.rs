//! The live path.

use super::Hub;
use crate::index::Slot;
use crate::response::event_bytes;
use crate::watcher::{Pending, State};
use crate::{Config, History, StreamId};
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_types::{KeyRange, RevisionEvents};
use std::collections::BTreeSet;

/// A [`Run`] ends at these sizes, or at those of a response if they are smaller.
const RUN_REVISIONS_MAX: usize = 32;
const RUN_BYTES_MAX: usize = 64 << 10;
/// So many watchers get room for all revisions that may follow in a run. With more watchers, runs are short.
const RESERVING_WATCHERS_MAX: usize = 4_096;

/// Consecutive revisions whose events are queued together. That costs a watcher much less than
/// queueing each.
#[derive(Default)]
struct Run {
    revisions: usize,
    /// The most bytes of one watcher.
    bytes: usize,
    /// The events of all watchers.
    deliveries: usize,
}

impl Run {
    fn is_full(&self, config: &Config) -> bool {
        self.revisions >= config.response_revisions_max.min(RUN_REVISIONS_MAX)
            || self.bytes >= config.response_bytes_max.min(RUN_BYTES_MAX)
            || self.deliveries >= config.catch_up_deliveries_max
    }
}

impl Hub {
    /// Publishes changes that the store has just made visible, in order; [`Hub::revision`] moves on
    /// with them. Events go to the queues of the matching watchers; where a queue is full the
    /// watcher is left to [`Hub::catch_up`]. Never waits and never fails.
    ///
    /// Replaced pairs are read from `history`, at most once per event and only when a matching
    /// watcher requested them; when that fails, those watchers get the event later through
    /// [`Hub::catch_up`], which returns the error.
    ///
    /// Revisions that were published before are ignored. Skipped revisions are read from history.
    pub fn publish(&mut self, batches: &[RevisionEvents], history: &dyn History) {
        let mut run = Run::default();
        for (number, batch) in batches.iter().enumerate() {
            if batch.revision <= self.revision {
                continue;
            }
            // Revisions are missing: the watchers read them from history.
            if batch.revision > self.revision + 1 {
                self.end_run(&mut run);
                self.restored(batch.revision - 1);
            }
            self.revision = batch.revision;
            self.reach_futures();
            self.match_batch(&batches[number..], &mut run, history);
            if run.is_full(&self.config) {
                self.end_run(&mut run);
            }
        }
        self.end_run(&mut run);
        self.encoder.end();
        debug_assert!(
            self.positions.future.first().is_none_or(|(start, _)| *start > self.revision),
            "a watcher whose start revision has come receives events"
        );
    }

    /// The store is at `revision` now and the changes up to it were not published (a member was
    /// rebuilt from a snapshot). Watchers continue from their position, through [`Hub::catch_up`];
    /// report the store's compaction with [`Hub::compacted`] afterwards. Nothing happens when the
    /// hub is at this revision already.
    pub fn restored(&mut self, revision: i64) {
        if revision <= self.revision {
            return;
        }
        mark!("watch.restored");
        self.skipped_from.get_or_insert(self.revision + 1);
        let back = mutant!("watch.goes_back_when_restored");
        let next = if back { 1 } else { self.revision + 1 };
        self.revision = revision;
        let synced: Vec<_> = self
            .watchers
            .iter()
            .filter(|(_, watcher)| {
                watcher.state == State::Synced && watcher.revision_min <= revision
            })
            .map(|(slot, _)| slot)
            .collect();
        for slot in synced {
            if mutant!("watch.restored_watchers_stay_synced") {
                break;
            }
            mark!("watch.restored_with_watchers");
            self.set_unsynced(slot, next.max(self.watchers[slot].revision_min));
        }
        self.reach_futures();
    }

    /// Cancels the watchers whose next revision is compacted at a revision that was skipped, or a later one. Even a
    /// watcher that was up to date can be among them, as after a restore. Call it before [`Hub::compacted`].
    pub fn cancel_cut_off(&mut self, history: &dyn History) {
        let Some(skipped) = self.skipped_from.take() else { return };
        if history.compacted_in(&KeyRange::all()) < skipped {
            return;
        }

        for (next, slot) in Vec::from_iter(self.positions.unsynced.iter().copied()) {
            let compacted = history.compacted_in(&self.watchers[slot].wants.range);
            if next < compacted && skipped <= compacted {
                mark!("watch.watcher_cut_off");
                self.cut_off(slot, compacted);
            }
        }
    }

    pub(super) fn cut_off(&mut self, slot: Slot, compacted: i64) {
        if !mutant!("watch.switch_leaves_stream_open") {
            self.cut_off.insert(self.streams[self.watchers[slot].stream].id);
        }
        self.end_by_compaction(slot, compacted);
    }

    /// The streams with a watcher that was canceled for a reason that etcd does not have: by [`Hub::cancel_cut_off`], or
    /// by the compaction of a prefix.
    pub fn take_cut_off(&mut self) -> BTreeSet<StreamId> {
        std::mem::take(&mut self.cut_off)
    }

    /// Watchers whose start revision has been reached become ordinary ones.
    fn reach_futures(&mut self) {
        while let Some(&(start, slot)) = self.positions.future.first() {
            if start > self.revision {
                break;
            }
            mark!("watch.future_came");
            self.positions.future.pop_first();
            self.watchers[slot].set_indexed(&mut self.index, slot, true);
            let stream = self.watchers[slot].stream;
            self.streams[stream].future -= 1;
        }
    }

    /// Adds the events of the first batch to the pending ones of their watchers, and to `run`.
    fn match_batch(&mut self, batches: &[RevisionEvents], run: &mut Run, history: &dyn History) {
        let batch = &batches[0];
        // The revisions that may follow in the run.
        let expected = (batches.len() - 1).min(RUN_REVISIONS_MAX - 1 - run.revisions);
        let Self { watchers, index, encoder, compacted, touched, shares, now, .. } = self;
        let deliveries_max = self.config.pending_events_max;
        let mut deferred = Vec::new();
        encoder.begin(batch.events.len());
        for (place, event) in batch.events.iter().enumerate() {
            let mut bytes = 0;
            index.visit(&event.key, |slot| {
                let watcher = &mut watchers[slot];
                if let Some(share) = watcher.share
                    && !shares.all[share].admits(watcher, event, batch.revision, *now)
                {
                    return deferred.push(slot);
                }
                if !watcher.matches_live(batch.revision, event.kind) {
                    return;
                }
                let expected = if touched.len() < RESERVING_WATCHERS_MAX { expected } else { 0 };
                match watcher.pending.events.len() {
                    0 if !watcher.pending.failed => {
                        touched.push((slot, batch.revision));
                        if watcher.is_busy {
                            watcher.pending.events.reserve_exact(1 + expected);
                        }
                    }
                    1 => watcher.pending.events.reserve(1 + expected),
                    _ => {}
                }
                run.deliveries += 1;
                // Reading the events again would cost more than references that are smaller than they are.
                if run.deliveries > deliveries_max.saturating_add(run.bytes / size_of::<Bytes>()) {
                    watcher.pending.failed = true;
                    return;
                }
                // The usual case needs no history, and so no result to copy.
                if !watcher.wants.prev_kv {
                    let event = encoder.plain(batch, place);
                    bytes = bytes.max(event_bytes(event));
                    return watcher.pending.push(batch.revision, event.clone());
                }
                encoder.read_ahead(batches, place, watcher, *compacted, history);
                match encoder.event(batch, place, true, *compacted, history) {
                    Ok(encoded) => {
                        if let Some(share) = watcher.share
                            && watcher.free_revision != batch.revision
                        {
                            shares.all[share].charge(encoded.len() - event.kv.len(), *now);
                        }
                        bytes = bytes.max(event_bytes(&encoded));
                        watcher.pending.push(batch.revision, encoded);
                    }
                    Err(_) => watcher.pending.failed = true,
                }
            });
            run.bytes += bytes;

            // They leave the index at once, since the revision may have many more events.
            while let Some(slot) = deferred.pop() {
                let watcher = &mut watchers[slot];
                if watcher.pending.events.is_empty() && !watcher.pending.failed {
                    touched.push((slot, batch.revision));
                }
                watcher.pending.failed = true;
                watcher.set_indexed(index, slot, false);
            }
        }
        run.revisions += 1;
    }

    /// Queues the pending events. A watcher whose events cannot be queued reads them from history.
    fn end_run(&mut self, run: &mut Run) {
        *run = Run::default();
        let mut touched = std::mem::take(&mut self.touched);
        for (slot, first) in touched.drain(..) {
            // A replaced pair could not be read, the share is spent, or the run had too many events.
            if self.watchers[slot].pending.failed {
                self.watchers[slot].pending = Pending::default();
                self.set_unsynced(slot, first);
            } else if !self.hand_over(slot, self.revision) {
                mark!("watch.live_watcher_overflowed");
                if !mutant!("watch.stalled_watcher_loses_events") {
                    self.set_unsynced(slot, first);
                }
            } else if mutant!("watch.event_twice_after_overflow") {
                // The fault: the queue is checked only after the events were added.
                let stream = &self.streams[self.watchers[slot].stream];
                if stream.queue.is_full(&self.config) {
                    self.set_unsynced(slot, first);
                }
            }
        }
        self.touched = touched;
    }
}
