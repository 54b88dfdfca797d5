//! Forks: members of one history that commit different entries.
//!
//! The checkers follow one log, so old copies of a majority do not run here. Each start makes up the entries
//! that they would commit, and the member must tell those from its own. Members that do run have one log,
//! and must never report a fork.

use super::World;
use crate::host::{Fork, Process};
use drystone_member::Work;
use drystone_member::health::CommittedTerms;
use drystone_raft::Replica;
use drystone_types::{Entry, Term};
use prost::Message as _;

impl World {
    /// The copies elect a leader in the next term, which the real members often do too, and take a request.
    pub(super) fn fork_at_start(
        &self,
        m: usize,
        terms: &CommittedTerms,
        replica: &Replica,
    ) -> Option<Fork> {
        if replica.commit().0 == 0 {
            return None;
        }
        let term = Term(replica.term().0 + 1);
        let first = Entry { term, index: replica.commit().next(), ..Entry::default() };
        let last = first.index.next();
        let data = self.own_attributes(m, u64::MAX).encode_to_vec().into();
        let request = Entry { term, index: last, data, ..Entry::default() };
        let mut terms = terms.clone();
        terms.add_work(&Work::Entries(vec![first, request]));
        Some(Fork { terms, last })
    }

    /// What a member knows to be committed; from its disks if it does not run.
    pub(super) fn terms_of(&self, m: usize) -> CommittedTerms {
        let host = &self.hosts[m];
        let running = host.process.as_ref().map(|process| &process.terms);
        running.or(host.disks.as_ref().map(|disks| &disks.terms)).cloned().unwrap_or_default()
    }

    /// Raft has handed out `work` to be applied.
    pub(super) fn note_committed(&mut self, m: usize, work: &Work) {
        let Some(process) = &mut self.hosts[m].process else { return };
        if let Some(text) = missed_fork(process, work) {
            let text = format!("m{m} at {} us: {text}", self.now);
            self.checkers.add_violation("history", "a fork is found", text);
        }
        process.terms.add_work(work);
        let own = self.terms_of(m);
        for (n, host) in self.hosts.iter().enumerate().filter(|(_, host)| !host.is_retired) {
            if let Some(other) = host.process.as_ref().filter(|it| own.contradicts(&it.terms)) {
                let text = format!("m{m} ({own}) and m{n} ({}) at {} us", other.terms, self.now);
                self.checkers.add_violation("history", "members of one log report no fork", text);
            }
        }
    }
}

/// Compares at the last entry of the fork, if `work` has that. The rest of it may span more terms than are kept.
fn missed_fork(process: &mut Process, work: &Work) -> Option<String> {
    let fork = process.fork.take()?;
    // The member does not see the entries that a snapshot covers.
    let Work::Entries(entries) = work else { return None };
    let Some(end) = entries.iter().position(|entry| entry.index == fork.last) else {
        process.fork = Some(fork);
        return None;
    };
    let mut own = process.terms.clone();
    own.add_work(&Work::Entries(entries[..=end].to_vec()));
    (!own.contradicts(&fork.terms)).then(|| format!("it has {own}, and the copies {}", fork.terms))
}
