//! The newest applied entries, kept until they are archived.

use super::appends::Appends;
use crate::batch::State;
use crate::{LoggedEntry, Now};
use drystone_mvcc::DigestMark;
use drystone_probe::{mark, mutant};
use drystone_types::{Entry, LogIndex, Term};
use parking_lot::Mutex;
use std::collections::VecDeque;
use tokio::sync::Notify;

/// Bytes of entries that are kept. Older ones are read back from the log.
const KEPT_BYTES_MAX: usize = 64 << 20;
/// Bytes of entries in one batch. So many are archived before the interval is over.
const BATCH_BYTES: usize = 8 << 20;
/// What an entry takes besides its data.
const ENTRY_BYTES: usize = 64;
/// An entry took effect between its append and its apply. If these are further apart, that time is unknown.
const IN_FLIGHT_MS_MAX: u64 = 1_000;

/// The circumstances under which entries were applied.
#[derive(Clone, Copy, Debug)]
pub struct Applied {
    /// When.
    pub at: Now,
    /// The member's term, if it led.
    pub leader_term: Option<Term>,
    /// The store's revision and digest after them.
    pub mark: DigestMark,
}

impl Applied {
    /// These circumstances.
    #[must_use]
    pub fn new(at: Now, leader_term: Option<Term>, mark: DigestMark) -> Self {
        Self { at, leader_term, mark }
    }
}

/// Entries that were applied together.
#[derive(Debug)]
struct Piece {
    entries: Vec<Entry>,
    /// When this member applied them. The cluster may have done so any time earlier.
    at: Now,
    /// When each was appended, if this member did that as the leader.
    appended: Option<Vec<Now>>,
    /// Whether they took effect at about the times in `appended`.
    is_exact: bool,
    /// The store before them, if that is known, and after them.
    marks: (Option<DigestMark>, DigestMark),
    bytes: usize,
}

impl Piece {
    fn first(&self) -> LogIndex {
        self.entries[0].index
    }

    fn last(&self) -> LogIndex {
        self.entries[self.entries.len() - 1].index
    }

    fn appended(&self, index: LogIndex) -> Option<Now> {
        let number = usize::try_from(index.0 - self.first().0).ok()?;
        self.appended.as_ref()?.get(number).copied()
    }

    /// The time of an entry in the archive.
    fn time(&self, index: LogIndex) -> Now {
        if self.is_exact { self.appended(index).unwrap_or(self.at) } else { self.at }
    }
}

#[derive(Debug, Default)]
struct Queue {
    pieces: VecDeque<Piece>,
    bytes: usize,
    /// The last entry that was added, and the store after it.
    end: Option<(LogIndex, DigestMark)>,
}

impl Queue {
    fn drop_while(&mut self, is_dropped: impl Fn(&Self, &Piece) -> bool) {
        while self.pieces.front().is_some_and(|piece| is_dropped(self, piece)) {
            self.bytes -= self.pieces.pop_front().map_or(0, |piece| piece.bytes);
        }
    }
}

/// A queue with a limit between the apply thread, which never waits, and the archive.
#[derive(Debug, Default)]
pub struct Recent {
    queue: Mutex<Queue>,
    /// `None` until the member first reports an append.
    appends: Mutex<Option<Appends>>,
    bytes_max: Option<usize>,
    pub(super) is_full: Notify,
}

/// The entries for one batch.
#[derive(Debug)]
pub(super) struct BatchEntries {
    pub(super) entries: Vec<LoggedEntry>,
    /// When the first was appended, if that is known. The state before it was current until then.
    pub(super) first_appended: Option<Now>,
    /// The time of the last.
    pub(super) last_at: Now,
    pub(super) is_exact: bool,
    pub(super) state: State,
}

impl Recent {
    /// One for little memory: `scale` reduces the default number of bytes, down to one batch and a half.
    #[must_use]
    pub fn scaled(scale: fn(usize) -> usize) -> Self {
        Self { bytes_max: Some(scale(KEPT_BYTES_MAX).max(BATCH_BYTES * 3 / 2)), ..Self::default() }
    }

    /// Notes that this member, which leads in `term`, appends these entries to its log. Call it before
    /// they are sent to any other member. A member that never calls it vouches that the cluster applies
    /// its entries no earlier than it does itself, which only a single member can.
    pub fn appending(&self, entries: &[Entry], term: Term, at: Now) {
        self.appends.lock().get_or_insert_default().add(entries, term, at);
    }

    /// When this member appended each of `entries`, if it did.
    fn take_appended(&self, entries: &[Entry], applied: &Applied) -> Option<Vec<Now>> {
        if let Some(appends) = &mut *self.appends.lock()
            && !mutant!("archive.leader_trusts_its_apply_time")
        {
            return appends.take(entries);
        }
        let mut own = Appends::default();
        own.add(entries, applied.leader_term?, applied.at);
        own.take(entries)
    }

    /// Adds consecutive entries that were applied together.
    pub fn push(&self, entries: &[Entry], applied: Applied) {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        let Applied { at, mark, .. } = applied;
        let appended = self.take_appended(entries, &applied);
        let is_prompt = |appended: &Now| {
            at.steady_ms.saturating_sub(appended.steady_ms) <= IN_FLIGHT_MS_MAX
                && !at.has_jumped(*appended)
        };
        let is_exact = appended.as_ref().is_some_and(|times| times.iter().all(is_prompt));
        let bytes = entries.iter().map(|entry| entry.data.len() + ENTRY_BYTES).sum();
        let mut queue = self.queue.lock();
        let before = queue.end.replace((last.index, mark));
        let before = before.filter(|(end, _)| end.next() == first.index).map(|(_, mark)| mark);
        if before.is_none() && !queue.pieces.is_empty() && !mutant!("archive.batch_hides_a_hole") {
            mark!("archive.snapshot_skipped_entries");
            queue.drop_while(|_, _| true);
        }
        queue.bytes += bytes;
        let entries = entries.to_vec();
        let marks = (before, mark);
        queue.pieces.push_back(Piece { entries, at, appended, is_exact, marks, bytes });
        queue.drop_while(|queue, _| queue.bytes > self.bytes_max.unwrap_or(KEPT_BYTES_MAX));
        if queue.bytes >= BATCH_BYTES && applied.leader_term.is_some() {
            self.is_full.notify_one();
        }
    }

    /// The first entry that is kept, and when it was applied.
    pub(super) fn first(&self) -> Option<(LogIndex, Now)> {
        self.queue.lock().pieces.front().map(|piece| (piece.first(), piece.at))
    }

    /// The last kept entry whose time only this member knows, because it was the leader.
    pub(super) fn last_exact(&self) -> Option<LogIndex> {
        self.queue.lock().pieces.iter().rev().find(|piece| piece.is_exact).map(Piece::last)
    }

    /// The first of the entries from `first` to `last`; `None` unless `first` is kept. They end where
    /// the clock jumped, or where what is known of their times changes.
    pub(super) fn next(&self, first: LogIndex, last: LogIndex) -> Option<BatchEntries> {
        let queue = self.queue.lock();
        let at = queue.pieces.partition_point(|piece| piece.last() < first);
        let head = queue.pieces.get(at).filter(|piece| piece.first() <= first)?;
        let mut entries = Vec::new();
        let mut end = head;
        let mut bytes = 0;
        let mut time_ms = 0;
        for piece in queue.pieces.range(at..) {
            let belongs = piece.is_exact == head.is_exact && !piece.at.has_jumped(head.at);
            if !belongs || piece.first() > last || bytes >= BATCH_BYTES {
                break;
            }
            for entry in piece.entries.iter().filter(|it| (first..=last).contains(&it.index)) {
                time_ms = piece.time(entry.index).wall_ms.max(time_ms);
                entries.push(LoggedEntry { entry: entry.clone(), time_ms });
            }
            (end, bytes) = (piece, bytes + piece.bytes);
        }
        if !head.is_exact {
            // One upper bound for all, so that no time seems to lie between two of them.
            entries.iter_mut().for_each(|logged| logged.time_ms = time_ms);
        }
        let before = if head.first() == first { head.marks.0 } else { None };
        let after = if end.last() <= last { Some(end.marks.1) } else { None };
        let state = State::between(before, after);
        Some(BatchEntries {
            entries,
            first_appended: head.appended(first),
            last_at: end.time(end.last().min(last)),
            is_exact: head.is_exact,
            state,
        })
    }

    /// Drops the entries up to `index`.
    pub(super) fn archived(&self, index: LogIndex) {
        self.queue.lock().drop_while(|_, piece| piece.last() <= index);
    }

    /// Drops what was applied before a time of the steady clock.
    pub(super) fn forget(&self, before_ms: u64) {
        self.queue.lock().drop_while(|_, piece| piece.at.steady_ms < before_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(recent: &Recent, index: u64, bytes: usize, at: Now, leader_term: u64) {
        let index = LogIndex(index);
        let term = Term(1);
        let data = vec![0; bytes].into();
        let applied = Applied::new(at, Some(Term(leader_term)), DigestMark::default());
        recent.push(&[Entry { index, term, data, ..Entry::default() }], applied);
    }

    fn indexes(recent: &Recent, first: u64) -> Vec<u64> {
        let next = recent.next(LogIndex(first), LogIndex(1_000));
        next.into_iter().flat_map(|next| next.entries).map(|it| it.entry.index.0).collect()
    }

    #[test]
    fn the_oldest_entries_go_when_there_are_too_many() {
        let recent = Recent::default();
        (1..=100).for_each(|index| push(&recent, index, 1 << 20, Now::default(), 1));
        assert_eq!(recent.first().unwrap().0, LogIndex(38));
        assert_eq!((indexes(&recent, 37).len(), indexes(&recent, 50).len()), (0, 8));
        recent.archived(LogIndex(99));
        assert_eq!(recent.first().unwrap().0, LogIndex(100));
        recent.archived(LogIndex(100));
        assert_eq!((recent.first(), recent.queue.lock().bytes), (None, 0));
    }

    #[test]
    fn a_batch_ends_at_a_snapshot_a_jump_of_the_clock_and_a_change_of_role() {
        let recent = Recent::default();
        for (index, wall_ms, term) in
            [(1, 0, 1), (5, 0, 1), (6, 900, 1), (7, 5_000, 1), (8, 5_000, 2), (9, 5_000, 2)]
        {
            push(&recent, index, 1, Now::new(wall_ms, 0), term);
        }
        let batches = [1, 5, 7, 8].map(|first| indexes(&recent, first));
        assert_eq!(batches, [vec![], vec![5, 6], vec![7], vec![8, 9]]);
        assert_eq!(recent.last_exact(), Some(LogIndex(7)));
    }
}
