//! Delivers history to unsynced watchers.

use super::Hub;
use crate::index::Slot;
use crate::watcher::{Pending, State};
use crate::{Changes, History, HistoryError};
use drystone_probe::{mark, mutant};

/// With at most this many watchers, each is checked in turn; with more, the index is used.
const TRY_EACH_MAX: usize = 8;

impl Hub {
    /// True when [`Hub::catch_up`] has something to do: a watcher is unsynced and its stream has
    /// room.
    #[must_use]
    pub fn wants_catch_up(&self) -> bool {
        !self.positions.runnable.is_empty()
    }

    /// Reads history for unsynced watchers whose streams have room, a piece at a time; a piece
    /// serves every watcher whose position is inside it, with [`History::changes_of`] those of one range. Stops after about `revisions_max`
    /// revisions, and after
    /// [`Config::catch_up_deliveries_max`](crate::Config::catch_up_deliveries_max) revisions were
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
            let Some((from, first)) = self.next_piece() else { return Ok(false) };
            let bytes_max = self.config.response_bytes_max.min(self.config.queue_bytes_max);
            let mut alike = self.same_range(from, first);
            let revisions = self.piece_revisions(alike.iter().filter(|(next, _)| *next == from));
            let range = &self.watchers[first].wants.range;
            let piece = history
                .changes_of(range, from, self.revision, revisions, bytes_max)
                .unwrap_or_else(|| {
                    let all = self.positions.runnable.range((from, 0)..).copied();
                    alike = all.take(self.config.catch_up_watchers_max.max(1)).collect();
                    let revisions =
                        self.piece_revisions(alike.iter().filter(|(next, _)| *next == from));
                    history.changes(from, self.revision, revisions, bytes_max)
                });
            let piece = match piece {
                Ok(piece) => piece,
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
            let inside = alike.into_iter().filter(|(position, _)| *position < next);
            let watchers =
                self.deliver_piece(&piece, inside.map(|(_, slot)| slot).collect(), next, history)?;
            deliveries_left = deliveries_left.saturating_sub(watchers * piece.batches.len());
        }
        Ok(self.wants_catch_up())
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
        let (range, mut found) = (&self.watchers[first].wants.range, vec![(from, first)]);
        self.index.visit(&range.start, |slot| {
            let watcher = &self.watchers[slot];
            if let State::Unsynced { next } = watcher.state
                && next >= from
                && slot != first
                && !self.streams[watcher.stream].stalled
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
    fn piece_revisions(&self, there: impl Iterator) -> usize {
        let there = there.count().max(1);
        let revisions = self.config.catch_up_deliveries_max / there;
        revisions.min(self.config.response_revisions_max).max(1)
    }

    /// Returns how many watchers took part.
    fn deliver_piece(
        &mut self,
        piece: &Changes,
        watchers: Vec<Slot>,
        next: i64,
        history: &dyn History,
    ) -> Result<usize, HistoryError> {
        if watchers.len() > 1 {
            mark!("watch.piece_of_history_shared");
        }
        for slot in &watchers {
            self.watchers[*slot].catching_up = true;
        }
        let matched = self.match_piece(piece, &watchers, history);
        for slot in &watchers {
            self.watchers[*slot].catching_up = false;
        }
        if let Err(error) = matched {
            for slot in watchers {
                self.watchers[slot].pending = Pending::default();
            }
            return Err(error);
        }
        let count = watchers.len();
        for slot in watchers {
            let nothing = self.watchers[slot].pending.events.is_empty();
            let taken = nothing || self.hand_over(slot, self.revision);
            if !taken {
                mark!("watch.stalled_while_catching_up");
            }
            if taken || mutant!("watch.starved_watcher_skips_history") {
                self.advance(slot, next);
            }
        }
        Ok(count)
    }

    /// Collects the piece's events for the watchers that take part.
    fn match_piece(
        &mut self,
        piece: &Changes,
        slots: &[Slot],
        history: &dyn History,
    ) -> Result<(), HistoryError> {
        let Self { watchers, index, encoder, compacted, .. } = self;
        let mut outcome = Ok(());
        for batch in &piece.batches {
            encoder.begin(batch.events.len());
            for (place, event) in batch.events.iter().enumerate() {
                let mut take = |slot: Slot, in_range: bool| {
                    let watcher = &mut watchers[slot];
                    let catches = watcher.matches_history(batch.revision, event.kind)
                        && (in_range || watcher.wants.range.contains(&event.key));
                    if outcome.is_err() || !catches {
                        return;
                    }
                    let prev_kv = watcher.wants.prev_kv;
                    match encoder.event(batch, place, prev_kv, *compacted, history) {
                        Ok(event) => watcher.pending.push(batch.revision, event),
                        Err(error) => outcome = Err(error),
                    }
                };
                if slots.len() > TRY_EACH_MAX {
                    mark!("watch.history_matched_by_index");
                    index.visit(&event.key, |slot| take(slot, true));
                    continue;
                }
                for slot in slots {
                    take(*slot, false);
                }
            }
            if outcome.is_err() {
                break;
            }
        }
        outcome
    }
}
