//! Holds changes of membership back until the log durably knows that they are committed.
//!
//! The commit index is normally not synced, because a leader repeats it. But the membership decides
//! who can elect that leader: a member that forgot the commit of a removal would wait for the vote
//! of the removed member for ever.

use super::Work;
use drystone_probe::{mark, mutant};
use drystone_types::{Entry, EntryKind, HardState, LogIndex};
use std::collections::VecDeque;

/// Work for the apply side that waits for the log. Raft bounds the unapplied entries in it.
#[derive(Debug)]
pub(super) struct HeldWork {
    /// The commit index that the member started with, which is durable.
    recovered: LogIndex,
    /// The newest commit index that the log was given, and the append that has it.
    logged: (LogIndex, u64),
    /// In order, each with the append that must be durable before.
    queue: VecDeque<(u64, Work)>,
}

impl HeldWork {
    pub(super) fn new(recovered: LogIndex) -> Self {
        Self { recovered, logged: (recovered, 0), queue: VecDeque::new() }
    }

    /// The log was given append `number`.
    pub(super) fn appended(&mut self, number: u64, hard_state: Option<HardState>) {
        if let Some(hard_state) = hard_state {
            self.logged = (hard_state.commit, number);
        }
    }

    /// Whether the commit index must be synced before these entries are applied.
    pub(super) fn needs_sync(&self, committed: &[Entry]) -> bool {
        committed.iter().any(|entry| self.is_new_change(entry))
            && !mutant!("member.commit_index_not_synced")
    }

    fn is_new_change(&self, entry: &Entry) -> bool {
        entry.kind != EntryKind::Normal && entry.index > self.recovered
    }

    /// Returns `work` if it may be done now: it waits for no append, and for no earlier work.
    pub(super) fn pass(&mut self, work: Work, after: Option<u64>) -> Option<Work> {
        if let Work::Entries(entries) = &work
            && let Some(change) = entries.iter().rfind(|entry| self.is_new_change(entry))
        {
            let (commit, number) = self.logged;
            assert!(
                commit >= change.index && after >= Some(number),
                "a change of membership waits for a durable commit index that covers it"
            );
        }
        let Some(number) = after.or(self.queue.back().map(|(number, _)| *number)) else {
            return Some(work);
        };
        mark!("member.work_waits_for_commit_index");
        self.queue.push_back((number, work));
        None
    }

    /// The work that may be done now that append `persisted` is durable.
    pub(super) fn release(&mut self, persisted: u64) -> impl Iterator<Item = Work> {
        let released = self.queue.partition_point(|(number, _)| *number <= persisted);
        self.queue.drain(..released).map(|(_, work)| work)
    }
}
