//! This member's proposals that have no answer yet, and what becomes of them when the leader changes.
//!
//! A proposal enters the log in the term in which it was made, or never. Terms in the log only rise. So a
//! caller that still waits when an entry of a later term has been applied and answered will wait for ever,
//! and its proposal can be made again: unless a snapshot has taken the place of entries of that term.

use bytes::Bytes;
use drystone_machine::Change;
use drystone_probe::mutant;
use drystone_types::{Applied, LogIndex, Term};
use std::collections::VecDeque;

#[derive(Debug)]
pub(super) enum Proposal {
    Command(Bytes),
    Change(Box<Change>),
}

#[derive(Debug)]
struct Sent {
    id: u64,
    term: Term,
    /// `None` once it may be inside a snapshot.
    proposal: Option<Proposal>,
}

/// Bounded by the callers that wait.
#[derive(Debug, Default)]
pub(super) struct Unanswered {
    /// Oldest first, so terms ascend.
    sent: VecDeque<Sent>,
    /// The last snapshot that was received, and the ticks since it was installed.
    snapshot: LogIndex,
    ticks_since_snapshot: usize,
}

impl Unanswered {
    pub(super) fn add(&mut self, id: u64, term: Term, proposal: Proposal) {
        // Id 0 means that no caller waits.
        if id != 0 {
            self.sent.push_back(Sent { id, term, proposal: Some(proposal) });
        }
    }

    /// Entries up to `snapshot` will not be applied here, and get no answers.
    pub(super) fn snapshot_received(&mut self, snapshot: Applied) {
        (self.snapshot, self.ticks_since_snapshot) = (snapshot.index, 0);
        for sent in self.sent.iter_mut().filter(|sent| sent.term <= snapshot.term) {
            if sent.proposal.is_some() && !mutant!("member.proposed_again_after_snapshot") {
                sent.proposal = None;
            }
        }
    }

    /// The next caller whose proposal is of a term before `answered`, with the proposal if it is
    /// certainly lost.
    pub(super) fn pop_ended(
        &mut self,
        answered: Term,
        is_waiting: impl Fn(u64) -> bool,
    ) -> Option<(u64, Option<Proposal>)> {
        loop {
            let first = self.sent.front()?;
            let has_caller = is_waiting(first.id);
            if has_caller && first.term >= answered {
                return None;
            }
            let Sent { id, proposal, .. } = self.sent.pop_front()?;
            if has_caller {
                return Some((id, proposal));
            }
        }
    }

    /// Forgets all that is answered. Returns the callers whose entries may be inside a snapshot, and have
    /// not followed it within `patience_ticks`.
    pub(super) fn tick(
        &mut self,
        applied: LogIndex,
        patience_ticks: usize,
        is_waiting: impl Fn(u64) -> bool,
    ) -> Vec<u64> {
        self.ticks_since_snapshot += usize::from(applied >= self.snapshot);
        self.sent.retain(|sent| is_waiting(sent.id));
        let is_overdue =
            |sent: &&Sent| sent.proposal.is_none() && self.ticks_since_snapshot > patience_ticks;
        let overdue = self.sent.iter().take_while(is_overdue).count();
        self.sent.drain(..overdue).map(|sent| sent.id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent_in(terms: &[u64]) -> Unanswered {
        let mut all = Unanswered::default();
        (1..)
            .zip(terms)
            .for_each(|(id, term)| all.add(id, Term(*term), Proposal::Command(Bytes::new())));
        all
    }

    #[test]
    fn only_what_is_unanswered_after_its_term_and_not_in_a_snapshot_is_lost() {
        let mut all = sent_in(&[2, 3, 3, 4]);
        all.snapshot_received(Applied { index: LogIndex(9), term: Term(2) });
        let mut next =
            |term| all.pop_ended(Term(term), |id| id != 2).map(|(id, lost)| (id, lost.is_some()));
        assert_eq!([2, 4, 4, 4].map(&mut next), [None, Some((1, false)), Some((3, true)), None]);
    }

    #[test]
    fn an_entry_may_still_follow_a_snapshot_of_its_term() {
        let mut all = sent_in(&[2, 2]);
        all.snapshot_received(Applied { index: LogIndex(9), term: Term(2) });
        let overdue = [8, 8, 9, 9].map(|applied| all.tick(LogIndex(applied), 1, |id| id == 1));
        assert_eq!(overdue, [vec![], vec![], vec![], vec![1]]);
    }
}
