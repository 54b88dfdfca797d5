//! When this member, as the leader, appended entries to its log.
//!
//! The time at which a member applies an entry says only that the entry was committed by then. A leader
//! that was frozen, or whose apply thread stalled, applies entries long after other members have
//! acknowledged them, and may still believe that it leads. But no member can acknowledge an entry before
//! its leader has created it. So the state before a committed entry was current until that moment,
//! whatever happened to the leader afterwards. Index and term identify the entry.

use crate::Now;
use drystone_types::{Entry, LogIndex, Term};
use std::collections::VecDeque;

/// Appends that are not applied yet. The entries of older ones get no exact time.
const APPENDS_MAX: usize = 16_384;

#[derive(Clone, Copy, Debug)]
struct Append {
    first: LogIndex,
    last: LogIndex,
    term: Term,
    at: Now,
}

/// In the order of the log.
#[derive(Debug, Default)]
pub(super) struct Appends(VecDeque<Append>);

impl Appends {
    /// Notes those of `entries` that are of `term`, in which this member leads.
    pub(super) fn add(&mut self, entries: &[Entry], term: Term, at: Now) {
        let mut own = entries.iter().filter(|entry| entry.term == term);
        let Some(first) = own.next() else { return };
        let last = own.next_back().unwrap_or(first);
        // Another leader has replaced these since.
        while self.0.back().is_some_and(|append| append.last >= first.index) {
            self.0.pop_back();
        }
        if self.0.len() == APPENDS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Append { first: first.index, last: last.index, term, at });
    }

    /// When each of these applied entries was appended; `None` unless that is known of all. Forgets them.
    pub(super) fn take(&mut self, entries: &[Entry]) -> Option<Vec<Now>> {
        let mut times = Vec::new();
        let mut is_known = true;
        for (number, entry) in entries.iter().enumerate() {
            match self.time_of(entry) {
                // Empty entries of earlier leaders change nothing. They get the time of the next one.
                Some(at) => times.resize(number + 1, at),
                None => is_known &= entry.data.is_empty(),
            }
        }
        (is_known && times.len() == entries.len()).then_some(times)
    }

    /// Also forgets the appends before `entry`.
    fn time_of(&mut self, entry: &Entry) -> Option<Now> {
        while self.0.front().is_some_and(|append| append.last < entry.index) {
            self.0.pop_front();
        }
        let append = self.0.front()?;
        (append.first <= entry.index && append.term == entry.term).then_some(append.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64, data: &'static str) -> Entry {
        Entry { index: LogIndex(index), term: Term(term), data: data.into(), ..Entry::default() }
    }

    #[test]
    fn only_entries_that_this_member_created_have_a_time() {
        let at = |ms| Now::new(ms, ms);
        let mut appends = Appends::default();
        appends.add(&[entry(1, 1, "a"), entry(2, 1, ""), entry(3, 2, "")], Term(2), at(10));
        appends.add(&[entry(4, 2, "b"), entry(5, 2, "c")], Term(2), at(20));
        assert_eq!(appends.take(&[entry(1, 1, "a")]), None);
        let applied = [entry(2, 1, ""), entry(3, 2, ""), entry(4, 2, "b")];
        assert_eq!(appends.take(&applied), Some(vec![at(10), at(10), at(20)]));
        assert_eq!(appends.take(&[entry(5, 3, "of the next leader")]), None);
    }
}
