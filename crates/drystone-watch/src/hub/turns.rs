//! Tenants take turns at catching up, in short steps and at the rates of their shares.
//!
//! A watcher that exceeds its share is treated like one whose queue is full: it keeps its position and reads the
//! events from history, so it loses none. New events cost it nothing until then.

use super::Hub;
use super::catch_up::TRY_EACH_MAX;
use crate::index::Slot;
use crate::share::{EVENT_COST, RESPONSE_COST, SKIP_COST};
use crate::watcher::State;
use crate::{Allowance, Changes, History, HistoryError, StreamId};
use std::time::Duration;

/// Revisions times watchers in one turn. Other tenants' events wait for one turn at most.
const TURN_DELIVERIES_MAX: usize = 256;
/// Bytes times watchers in one turn. A single revision for a single watcher may exceed it.
const TURN_BYTES_MAX: usize = 64 << 10;
/// The wait after a turn that could do nothing.
const RETRY: Duration = Duration::from_millis(50);

impl Hub {
    /// Sets the time for the rates of shares, and for retries after a lack of memory. It has the same origin as in [`Hub::tick`].
    #[doc(hidden)]
    pub fn set_time(&mut self, now: Duration) {
        self.now = now;
        self.resume_starved();
    }

    /// Updates a tenant's allowance, and charges a stream to it unless the stream already has watchers.
    /// Such a stream catches up through [`Hub::take_turn`], not [`Hub::catch_up`].
    #[doc(hidden)]
    pub fn set_allowance(&mut self, stream: StreamId, allowance: Allowance) {
        let Some(&slot) = self.stream_slots.get(&stream) else { return };
        let share = self.shares.set(allowance, self.now);
        if self.streams[slot].watchers.is_empty() {
            self.leave_share(slot);
            self.streams[slot].share = Some(share);
            self.shares.all[share].streams += 1;
        }
    }

    /// When [`Hub::take_turn`] next has something to do.
    #[must_use]
    #[doc(hidden)]
    pub fn next_turn(&self) -> Option<Duration> {
        self.shares.next_turn().map(|(at, _)| at)
    }

    /// Delivers one short piece of history for the tenant whose turn is due, if any.
    ///
    /// # Errors
    /// As [`Hub::catch_up`].
    #[doc(hidden)]
    pub fn take_turn(&mut self, history: &dyn History) -> Result<(), HistoryError> {
        let now = self.now;
        let Some((_, slot)) = self.shares.next_turn().filter(|(at, _)| *at <= now) else {
            return Ok(());
        };
        // This stands unless the turn makes progress.
        self.shares.schedule(slot, now.saturating_add(RETRY));

        if let Some(cost) = self.serve_share(slot, history)? {
            self.shares.all[slot].charge(cost, now);
            self.shares.schedule(slot, Duration::ZERO);
        }
        Ok(())
    }

    /// Serves the next watchers of a share, and returns the cost. `None` if `history` is too old.
    fn serve_share(
        &mut self,
        share: Slot,
        history: &dyn History,
    ) -> Result<Option<usize>, HistoryError> {
        let mut group = self.next_group(share);
        let Some(&(from, first)) = group.first() else { return Ok(None) };
        let revisions =
            (TURN_DELIVERIES_MAX / group.len()).min(self.config.response_revisions_max).max(1);
        let piece = match self.read_for(&group, revisions, history) {
            Err(HistoryError::Compacted { revision }) if revision > from => {
                self.compacted(revision);
                return Ok(Some(RESPONSE_COST));
            }
            piece => piece?,
        };
        let next = piece.next.min(self.revision + 1);
        if next <= from {
            return Ok(None);
        }

        let events = || piece.batches.iter().flat_map(|batch| &batch.events);
        let bytes: usize = events().map(|event| event.kv.len()).sum();
        // A piece usually ends a little above its size, which must not split the group.
        let fitting = (2 * TURN_BYTES_MAX / bytes.max(1)).max(1);
        let served = group.iter().take(fitting).take_while(|(at, _)| *at < next).count();
        group.truncate(served);
        self.shares.all[share].cursor = group.last().map_or(first, |(_, slot)| *slot) + 1;

        let queued_before = self.queued_bytes;
        let watchers = self.end_compacted(group, next, history);
        self.deliver_piece(&piece, watchers, next, history)?;
        let sent = self.queued_bytes - queued_before;

        // An estimate of the store's search, which passes over other keys' revisions up to a limit.
        let skipped_max = revisions * if next > self.revision { 8 } else { 64 };
        let skipped = usize::try_from(next - from).unwrap_or(usize::MAX).min(skipped_max);
        let overhead = RESPONSE_COST + events().count() * EVENT_COST;
        Ok(Some(skipped * SKIP_COST + bytes + sent + (1 + served) * overhead))
    }

    /// The positions of a share's next watcher, and of those right after it that can use the same piece.
    fn next_group(&self, share: Slot) -> Vec<(i64, Slot)> {
        let mut group: Vec<(i64, Slot)> = Vec::new();
        // A larger group would be matched through the index of runnable watchers, which has none with a share.
        for slot in self.shares.all[share].waiting().take(TRY_EACH_MAX) {
            let watcher = &self.watchers[slot];
            let State::Unsynced { next } = watcher.state else { break };
            let differs = |(from, first): &(i64, Slot)| {
                next < *from || watcher.wants.range != self.watchers[*first].wants.range
            };
            if group.first().is_some_and(differs) {
                break;
            }
            group.push((next, slot));
        }
        group
    }

    fn read_for(
        &self,
        group: &[(i64, Slot)],
        revisions: usize,
        history: &dyn History,
    ) -> Result<Changes, HistoryError> {
        let (from, first) = group[0];
        let range = &self.watchers[first].wants.range;
        let puts = group.iter().any(|(_, slot)| !self.watchers[*slot].wants.no_put);
        let bytes = self.piece_bytes_max().min(TURN_BYTES_MAX / group.len());
        history
            .changes_of(range, puts, from, self.revision, revisions, bytes)
            .unwrap_or_else(|| history.changes(from, self.revision, revisions, bytes))
    }

    /// The stream must have no watchers.
    pub(super) fn leave_share(&mut self, stream_slot: Slot) {
        if let Some(share) = self.streams[stream_slot].share.take() {
            self.shares.all[share].streams -= 1;
        }
    }
}

#[cfg(test)]
mod tests;
