//! Decides which unsynced watchers may read history now.
//!
//! The unsynced watchers of a stream wait in line. The first of them are runnable: as many as the queue has responses,
//! and none while the stream is stalled. Publishing visits only synced watchers, and catching up only runnable ones.
//! So an event costs the same, however many other watchers its stream has.

use super::Hub;
use crate::index::{Index, Slot};
use crate::random::Random;
use crate::share::{EVENT_COST, Shares};
use crate::watcher::{State, Watcher};
use drystone_probe::{mark, mutant};
use std::collections::BTreeSet;

/// Watchers by their position, each as (revision, slot).
#[derive(Debug)]
pub(super) struct Positions {
    /// All unsynced watchers, at their next revision.
    pub(super) unsynced: BTreeSet<(i64, Slot)>,
    /// Those of them that are runnable and have no share.
    pub(super) runnable: BTreeSet<(i64, Slot)>,
    /// The same watchers, by their keys.
    pub(super) runnable_index: Index,
    /// Those that start above the hub's revision, at their start.
    pub(super) future: BTreeSet<(i64, Slot)>,
}

impl Positions {
    pub(super) fn new(random: Random) -> Self {
        Self {
            unsynced: BTreeSet::new(),
            runnable: BTreeSet::new(),
            runnable_index: Index::new(random),
            future: BTreeSet::new(),
        }
    }

    /// Makes an unsynced watcher eligible for catch-up or not, in its share if it has one.
    fn set_runnable(
        &mut self,
        shares: &mut Shares,
        watcher: &Watcher,
        slot: Slot,
        is_runnable: bool,
    ) {
        let State::Unsynced { next } = watcher.state else { return };
        if let Some(share) = watcher.share {
            shares.set_runnable(share, slot, is_runnable);
        } else if is_runnable {
            self.runnable.insert((next, slot));
            self.runnable_index.insert(&watcher.wants.range, slot);
        } else {
            self.runnable.remove(&(next, slot));
            self.runnable_index.remove(&watcher.wants.range, slot);
        }
    }

    fn move_unsynced(&mut self, slot: Slot, from: i64, to: i64) {
        for positions in [&mut self.unsynced, &mut self.runnable] {
            if positions.remove(&(from, slot)) {
                positions.insert((to, slot));
            }
        }
    }
}

impl Hub {
    /// The watcher continues at `next`, from history, or ends when that is compacted. It goes to the end of its
    /// stream's line, so that watchers with a long history cannot keep the others waiting.
    pub(super) fn set_unsynced(&mut self, slot: Slot, next: i64) {
        if next < self.compacted {
            self.end_by_compaction(slot, self.compacted);
            return;
        }

        // Usually nobody waits, and the watcher would be runnable again at once.
        let watcher = &mut self.watchers[slot];
        if let State::Unsynced { next: from } = watcher.state
            && self.streams[watcher.stream].backlog.waiting.is_empty()
        {
            watcher.state = State::Unsynced { next };
            self.positions.move_unsynced(slot, from, next);
            return;
        }

        self.leave_position(slot);
        let watcher = &mut self.watchers[slot];
        watcher.state = State::Unsynced { next };
        let stays_indexed = watcher.share.is_none() && mutant!("watch.unsynced_watcher_hears_live");
        watcher.set_indexed(&mut self.index, slot, stays_indexed);
        self.positions.unsynced.insert((next, slot));

        let stream_slot = watcher.stream;
        let backlog = &mut self.streams[stream_slot].backlog;
        watcher.ticket = backlog.next_ticket;
        backlog.next_ticket += 1;
        backlog.waiting.insert((watcher.ticket, slot));
        self.fill_runnable(stream_slot);
    }

    /// Removes a watcher from the sets of unsynced and future ones.
    pub(super) fn leave_position(&mut self, slot: Slot) {
        let watcher = &self.watchers[slot];
        let stream = &mut self.streams[watcher.stream];
        if self.positions.future.remove(&(watcher.revision_min, slot)) {
            stream.future -= 1;
        }

        let State::Unsynced { next } = watcher.state else { return };
        self.positions.unsynced.remove(&(next, slot));
        if stream.backlog.runnable.remove(&(watcher.ticket, slot)) {
            self.positions.set_runnable(&mut self.shares, watcher, slot, false);
            self.fill_runnable(watcher.stream);
        } else {
            stream.backlog.waiting.remove(&(watcher.ticket, slot));
        }
    }

    /// Stops events for a stream. Its runnable watchers keep their places in the line.
    pub(super) fn stall(&mut self, stream_slot: Slot) {
        let stream = &mut self.streams[stream_slot];
        if std::mem::replace(&mut stream.stalled, true) {
            return;
        }
        mark!("watch.stream_stalled");

        // Stalling and resuming visit each runnable watcher, and a slow client can cause both in every turn.
        if let Some(share) = stream.share {
            self.shares.all[share].charge(stream.backlog.runnable.len() * EVENT_COST, self.now);
        }
        for place @ (_, slot) in std::mem::take(&mut stream.backlog.runnable) {
            self.positions.set_runnable(&mut self.shares, &self.watchers[slot], slot, false);
            stream.backlog.waiting.insert(place);
        }
    }

    pub(super) fn unstall(&mut self, stream_slot: Slot) {
        let stream = &mut self.streams[stream_slot];
        stream.stalled = false;
        stream.refused_bytes = 0;
        mark!("watch.stream_went_on");
        self.fill_runnable(stream_slot);
    }

    fn fill_runnable(&mut self, stream_slot: Slot) {
        let stream = &mut self.streams[stream_slot];
        let runnable_max = if stream.stalled { 0 } else { self.config.queue_responses_max.max(1) };
        while stream.backlog.runnable.len() < runnable_max
            && let Some(place @ (_, slot)) = stream.backlog.waiting.pop_first()
        {
            self.positions.set_runnable(&mut self.shares, &self.watchers[slot], slot, true);
            stream.backlog.runnable.insert(place);
        }
    }
}
