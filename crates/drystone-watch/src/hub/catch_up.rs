//! Delivers history to unsynced watchers.

use super::Hub;
use crate::index::Slot;
use crate::response::event_bytes;
use crate::watcher::{Pending, State};
use crate::{Changes, History, HistoryError};
use drystone_probe::{mark, mutant};
use drystone_types::{KeyRange, RevisionEvents};
use std::cell::LazyCell;

/// With at most this many watchers, each is checked in turn; with more, the index is used.
pub(super) const TRY_EACH_MAX: usize = 8;

impl Hub {
    /// True when [`Hub::catch_up`] has something to do: a watcher is unsynced and its stream has
    /// room.
    #[must_use]
    pub fn wants_catch_up(&self) -> bool {
        !self.positions.runnable.is_empty()
    }

    /// Reads history for unsynced watchers whose streams have room, a piece at a time; a piece
    /// serves every watcher whose position is inside it, with [`History::changes_of`] those of one
    /// range. Stops after about `revisions_max` revisions, and after
    /// [`Config::catch_up_deliveries_max`](crate::Config::catch_up_deliveries_max) events were
    /// delivered, counted once per watcher. Returns true when it could continue at once; false when
    /// all is done, or `history` is older than the published revision and a new view is needed.
    ///
    /// Half of the pieces go to the watchers closest to the newest revision, the other half sweep
    /// from the oldest on, so that neither group starves.
    ///
    /// # Errors
    /// [`HistoryError::Failed`] as returned by `history`. Nothing is lost: watchers keep their
    /// position.
    pub fn catch_up(
        &mut self,
        history: &dyn History,
        revisions_max: usize,
    ) -> Result<bool, HistoryError> {
        let mut left = revisions_max.max(1);
        let mut deliveries_left = self.config.catch_up_deliveries_max.max(1);
        while left > 0 && deliveries_left > 0 {
            let Some((from, first)) = self.next_piece() else { break };
            let (piece, alike) = match self.read_piece(history, from, first) {
                Ok(read) => read,
                // The store was compacted and the hub has not been notified yet.
                Err(HistoryError::Compacted { revision }) if revision > from => {
                    mark!("watch.history_was_compacted");
                    self.compacted(revision);
                    continue;
                }
                Err(error) => return Err(error),
            };
            let next = piece.next.min(self.revision + 1);
            // The view is older than the published revision.
            if next <= from {
                mark!("watch.history_was_old");
                return Ok(false);
            }
            left = left.saturating_sub(piece.batches.len().max(1));
            if self.sweep_next {
                self.sweep_at = (from, first + 1);
            }
            let inside = self.end_compacted(alike, next, history);
            let watchers = self.deliver_piece(&piece, inside, next, history)?;
            let events: usize = piece.batches.iter().map(|batch| batch.events.len()).sum();
            deliveries_left = deliveries_left.saturating_sub(watchers * events);
        }
        if !self.wants_catch_up() {
            self.dense = 0..0;
        }
        Ok(self.wants_catch_up())
    }

    /// Of the watchers positioned before `next`, cancels those whose prefix was compacted, and returns the others.
    pub(super) fn end_compacted(
        &mut self,
        positions: Vec<(i64, Slot)>,
        next: i64,
        history: &dyn History,
    ) -> Vec<Slot> {
        let mut inside = Vec::new();
        for (position, slot) in positions.into_iter().filter(|(position, _)| *position < next) {
            let compacted = history.compacted_in(&self.watchers[slot].wants.range);
            if position < compacted && !mutant!("watch.compacted_prefix_skipped") {
                mark!("watch.prefix_was_compacted");
                self.cut_off(slot, compacted);
            } else {
                inside.push(slot);
            }
        }
        inside
    }

    pub(super) fn piece_bytes_max(&self) -> usize {
        self.config.response_bytes_max.min(self.config.queue_bytes_max)
    }

    /// The piece for `first`, which is at `from`, and the positions of the watchers that it can serve.
    fn read_piece(
        &mut self,
        history: &dyn History,
        from: i64,
        first: Slot,
    ) -> Result<(Changes, Vec<(i64, Slot)>), HistoryError> {
        let bytes_max = self.piece_bytes_max();
        let alike = self.same_range(from, first);
        let all = self
            .positions
            .runnable
            .range((from, 0)..)
            .copied()
            .take(self.config.catch_up_watchers_max.max(1));
        let ranges_before =
            |end| all.clone().take_while(|(next, _)| *next < end).count() / alike.len();
        if !self.dense.contains(&from) || ranges_before(self.dense.end) <= 1 {
            let puts = alike.iter().any(|(_, slot)| !self.watchers[*slot].wants.no_put);
            let range = &self.watchers[first].wants.range;
            let revisions = self.piece_revisions(&alike, from);
            if let Some(piece) = history
                .changes_of(range, puts, from, self.revision, revisions, bytes_max)
                .transpose()?
            {
                // If the other ranges are as busy as this one, they need half of these revisions or more.
                let span = usize::try_from(piece.next - from).unwrap_or(0);
                if piece.next <= self.revision
                    && piece.batches.len() * ranges_before(piece.next) >= span / 2
                {
                    self.dense = from..piece.next;
                }
                return Ok((piece, alike));
            }
        }
        let all = Vec::from_iter(all);
        Ok((
            history.changes(from, self.revision, self.piece_revisions(&all, from), bytes_max)?,
            all,
        ))
    }

    /// Where the next piece begins, and the watcher that it is for.
    fn next_piece(&mut self) -> Option<(i64, Slot)> {
        self.sweep_next = !self.sweep_next;
        let reach = i64::try_from(self.config.response_revisions_max).unwrap_or(i64::MAX);
        let begin =
            if self.sweep_next { self.sweep_at } else { (self.revision.saturating_sub(reach), 0) };
        let runnable = &self.positions.runnable;
        runnable.range(begin..).next().or_else(|| runnable.first()).copied()
    }

    /// The positions of `first`, which is at `from`, and of the next runnable watchers of its range.
    fn same_range(&self, from: i64, first: Slot) -> Vec<(i64, Slot)> {
        let range = &self.watchers[first].wants.range;
        let mut found = vec![(from, first)];
        self.positions.runnable_index.visit(&range.start, |slot| {
            let watcher = &self.watchers[slot];
            if let State::Unsynced { next } = watcher.state
                && next >= from
                && slot != first
                && watcher.wants.range == *range
            {
                found.push((next, slot));
            }
        });
        found.sort_unstable();
        found.truncate(self.config.catch_up_watchers_max.max(1));
        found
    }

    /// The number of revisions of a piece: fewer when many watchers are at its beginning.
    fn piece_revisions(&self, positions: &[(i64, Slot)], from: i64) -> usize {
        let there = positions.iter().filter(|(next, _)| *next == from).count().max(1);
        let revisions = self.config.catch_up_deliveries_max / there;
        revisions.min(self.config.response_revisions_max).max(1)
    }

    /// Returns how many watchers took part. It delivers only as much of the piece as they may collect together.
    pub(super) fn deliver_piece(
        &mut self,
        piece: &Changes,
        watchers: Vec<Slot>,
        next: i64,
        history: &dyn History,
    ) -> Result<usize, HistoryError> {
        if watchers.len() > 1 {
            mark!("watch.piece_of_history_shared");
        }
        // One watcher always fits.
        let first_events = piece.batches.first().map_or(0, |batch| batch.events.len());
        let events_max = self.config.pending_events_max.max(first_events);
        let mut batches = &piece.batches[..];
        let mut sums = self.sum_matches(&watchers, batches);
        while batches.len() > 1 && sums[watchers.len()] > events_max {
            // A large revision usually ends its piece, and should not be read again for each half of the rest.
            let is_whole = batches.len() == piece.batches.len();
            batches = &batches[..if is_whole { batches.len() - 1 } else { batches.len() / 2 }];
            sums = self.sum_matches(&watchers, batches);
        }
        let next = piece.batches.get(batches.len()).map_or(next, |it| it.revision.min(next));

        // A revision is never split, so a large one goes to one group after another. They share its encoded events.
        // For each group, the index visits the watchers of all groups.
        let visits = sums[watchers.len()].saturating_mul(sums[watchers.len()] / events_max.max(1));
        let uses_index = watchers.len() > TRY_EACH_MAX && visits <= watchers.len() * first_events;
        let (mut start, mut outcome) = (0, Ok(()));
        self.encoder.begin(first_events);
        while start < watchers.len() && outcome.is_ok() {
            assert!(start == 0 || batches.len() == 1, "the encoder keeps one revision");
            let end =
                sums.partition_point(|sum| *sum <= sums[start].saturating_add(events_max)) - 1;
            outcome = self.deliver_to(&watchers[start..end], batches, uses_index, next, history);
            start = end;
        }
        self.encoder.end();
        outcome.map(|()| watchers.len())
    }

    /// How many of these events are in the ranges of the first 0, 1, 2 and so on of the watchers.
    fn sum_matches(&self, watchers: &[Slot], batches: &[RevisionEvents]) -> Vec<usize> {
        let mut keys = Vec::from_iter(batches.iter().flat_map(|it| &it.events).map(|it| &it.key));
        keys.sort_unstable();

        let mut sums = vec![0];
        for range in watchers.iter().map(|slot| &self.watchers[*slot].wants.range) {
            let keys = &keys[keys.partition_point(|key| **key < range.start)..];
            sums.push(sums[sums.len() - 1] + keys.partition_point(|key| range.contains(key)));
        }
        sums
    }

    fn deliver_to(
        &mut self,
        watchers: &[Slot],
        batches: &[RevisionEvents],
        uses_index: bool,
        next: i64,
        history: &dyn History,
    ) -> Result<(), HistoryError> {
        // An earlier group may have stalled a stream. The index no longer finds its watchers, so they must not advance.
        let is_runnable = |slot: &Slot| !self.streams[self.watchers[*slot].stream].stalled;
        let watchers = &Vec::from_iter(watchers.iter().copied().filter(is_runnable));

        for slot in watchers {
            self.watchers[*slot].catching_up = true;
        }
        let matched = self.match_piece(batches, watchers, uses_index, history);
        for slot in watchers {
            self.watchers[*slot].catching_up = false;
        }
        let next = match matched {
            Ok(left_out) => left_out.map_or(next, |revision| revision.min(next)),
            Err(error) => {
                for slot in watchers {
                    self.watchers[*slot].pending = Pending::default();
                }
                return Err(error);
            }
        };
        for &slot in watchers {
            // The piece may have ended before this watcher's position.
            if matches!(self.watchers[slot].state, State::Unsynced { next: at } if at >= next) {
                continue;
            }
            let nothing = self.watchers[slot].pending.events.is_empty();
            let taken = nothing || self.hand_over(slot, self.revision);
            if !taken {
                mark!("watch.stalled_while_catching_up");
            }
            if taken || mutant!("watch.starved_watcher_skips_history") {
                self.advance(slot, next);
            }
        }
        Ok(())
    }

    /// Collects the piece's events for the watchers that take part. Replaced pairs make events larger than they
    /// were when the piece was read, so this may stop early. It then returns the first revision that it left out.
    fn match_piece(
        &mut self,
        piece: &[RevisionEvents],
        slots: &[Slot],
        uses_index: bool,
        history: &dyn History,
    ) -> Result<Option<i64>, HistoryError> {
        let bytes_max = self.piece_bytes_max();
        let Self { watchers, positions, encoder, compacted, .. } = self;
        let mut outcome = Ok(None);
        // No watcher has collected more.
        let mut bytes = 0;
        for (number, batch) in piece.iter().enumerate() {
            if bytes > bytes_max {
                outcome = Ok(Some(batch.revision));
                break;
            }
            let batches = &piece[number..];
            // The caller has begun the first revision, for all groups.
            if number > 0 {
                encoder.begin(batch.events.len());
            }
            for (place, event) in batch.events.iter().enumerate() {
                // The replaced pair of a compacted prefix may not be swept yet.
                let compacted_for_key =
                    LazyCell::new(|| history.compacted_in(&KeyRange::key(event.key.clone())));
                let mut largest = 0;
                let mut take = |slot: Slot, in_range: bool| {
                    let watcher = &mut watchers[slot];
                    let catches = watcher.matches_history(batch.revision, event.kind)
                        && (in_range || watcher.wants.range.contains(&event.key));
                    if outcome.is_err() || !catches {
                        return;
                    }
                    encoder.read_ahead(batches, place, watcher, *compacted, history);
                    let prev_kv = watcher.wants.prev_kv
                        && batch.revision > watcher.wants.floor
                        && batch.revision > *compacted_for_key;
                    match encoder.event(batch, place, prev_kv, *compacted, history) {
                        Ok(event) => {
                            largest = largest.max(event_bytes(&event));
                            watcher.pending.push(batch.revision, event);
                        }
                        Err(error) => outcome = Err(error),
                    }
                };
                if uses_index {
                    mark!("watch.history_matched_by_index");
                    positions.runnable_index.visit(&event.key, |slot| take(slot, true));
                } else {
                    slots.iter().for_each(|slot| take(*slot, false));
                }
                bytes += largest;
            }
            if outcome.is_err() {
                break;
            }
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Create, MemoryHistory, Op};
    use drystone_types::{KeyRange, Revision};
    use std::cell::Cell;

    /// Counts the pieces of all keys and those of one range.
    struct Counting(MemoryHistory, Cell<usize>, Cell<usize>);

    impl History for Counting {
        fn changes(
            &self,
            from: i64,
            to: i64,
            revisions: usize,
            bytes: usize,
        ) -> Result<Changes, HistoryError> {
            self.1.update(|it| it + 1);
            self.0.changes(from, to, revisions, bytes)
        }

        fn changes_of(
            &self,
            range: &KeyRange,
            _: bool,
            from: i64,
            to: i64,
            revisions: usize,
            _: usize,
        ) -> Option<Result<Changes, HistoryError>> {
            self.2.update(|it| it + 1);
            let mut piece = self.0.changes(from, to, usize::MAX, usize::MAX).unwrap();
            piece.batches.retain(|batch| range.contains(&batch.events[0].key));
            piece.next = piece.batches.get(revisions).map_or(piece.next, |batch| batch.revision);
            piece.batches.truncate(revisions);
            Some(Ok(piece))
        }

        fn value_at(&self, revision: Revision) -> Result<Option<bytes::Bytes>, HistoryError> {
            self.0.value_at(revision)
        }

        fn revision(&self) -> i64 {
            self.0.revision()
        }

        fn compacted(&self) -> i64 {
            self.0.compacted()
        }
    }

    #[test]
    fn watchers_of_unrelated_keys_take_a_piece_in_full() {
        let mut store = Counting(MemoryHistory::new(), Cell::new(0), Cell::new(0));
        let put = |key: usize| Op::Put { key: key.to_string().into(), value: "v".into() };
        (0..50).for_each(|_| _ = store.0.apply((0..100).map(put)));
        let limits = Config {
            pending_events_max: 8_192,
            catch_up_deliveries_max: 5_000,
            ..Config::default()
        };
        let mut hub = Hub::new(limits, 7, store.revision(), store.compacted());
        let stream = hub.open_stream(Default::default());
        for key in 0..100 {
            let range = KeyRange::key(key.to_string());
            hub.create(stream, Create { start_revision: 2, ..Create::new(range) });
        }

        let watchers = Vec::from_iter(hub.positions.runnable.iter().map(|(_, slot)| *slot));
        let piece = store.changes(2, store.revision(), usize::MAX, usize::MAX).unwrap();
        hub.deliver_piece(&piece, watchers, piece.next, &store).unwrap();
        assert_eq!(hub.stats().unsynced, 0);
    }

    #[test]
    fn all_keys_are_read_only_if_many_busy_ranges_need_them() {
        let pieces = |ranges: usize| {
            let mut store = Counting(MemoryHistory::new(), Cell::new(0), Cell::new(0));
            (0..2_000).for_each(|n| _ = store.0.put_one(format!("{}/", n % 20), "v"));
            let config = Config { response_revisions_max: 25, ..Config::default() };
            let mut hub = Hub::new(config, 7, store.revision(), store.compacted());
            let streams = Vec::from_iter((0..ranges).map(|_| hub.open_stream(Default::default())));
            for (n, stream) in streams.iter().enumerate() {
                let range = KeyRange::prefix(format!("{n}/").as_bytes());
                hub.create(*stream, Create { start_revision: 2, ..Create::new(range) });
            }
            while hub.catch_up(&store, 1).unwrap() {}
            for stream in streams {
                assert_eq!(
                    hub.drain(stream, 1 << 20).iter().map(|it| it.events.len()).sum::<usize>(),
                    100
                );
            }
            (store.1.get(), store.2.get())
        };
        assert_eq!(pieces(3), (0, 12));
        let (shared, own) = pieces(20);
        assert!(shared <= 100 && own <= 30, "{shared} {own}");
    }
}
