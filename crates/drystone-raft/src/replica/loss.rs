//! Protects the group from a replica that lost entries which it had acknowledged.
//!
//! A disk can return to an old state: a volume or a virtual machine is restored from a snapshot, a
//! data directory from a copy, or a disk drops writes that it had reported as synced. The member
//! then lacks entries that it acknowledged. They may be committed by a majority that included it,
//! so that fewer than a majority have them. The member detects this by the leader's heartbeats,
//! which carry the newest committed entry that the member has acknowledged.
//!
//! From then on it enters a new term, and does not vote before it durably has an entry of the
//! current term. This is why no committed entry is lost:
//!
//! * Let a majority Q, including this member, have acknowledged an entry. Any later leader is
//!   elected by a majority without this member's vote. The two majorities share another member,
//!   which still has the entry and does not vote for a candidate that lacks it. So every later
//!   leader has it.
//! * An entry of the current term comes from such a leader. A member that has one has that leader's
//!   log up to there, and so everything that was committed before.
//! * The leader that counts on the lost entries may continue to do so until it receives the new
//!   term; entries that it commits by them are covered by the first point. Then it steps down. A
//!   new leader, also one that runs etcd, has no record of this member's earlier acknowledgements,
//!   and sends it the missing entries. (The leader of the old term would not: it considers
//!   acknowledged entries as present.)
//!
//! The withheld vote is stored as the vote in the hard state, and so survives a restart.

use super::Replica;
use crate::error::StepError;
use drystone_probe::{mark, mutant};
use drystone_types::{HardState, LogIndex, MemberId, Term};

/// The vote of a member that withholds its vote. It is stored like a vote for an unknown member.
const VOTE_WITHHELD: MemberId = MemberId(u64::MAX);

/// Returns the hard state for a member that restarts with an empty log and has never been in a term
/// above `highest`. The member does not vote until a leader has sent it all entries.
#[must_use]
pub fn hard_state_after_loss(highest: Term) -> HardState {
    let vote = if mutant!("raft.vote_given_during_repair") { MemberId(0) } else { VOTE_WITHHELD };
    HardState { term: Term(highest.0 + 1), vote, commit: LogIndex(0) }
}

/// Whether a replica has all entries that it acknowledged, as far as it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AckedEntries {
    /// No loss was detected.
    Complete,
    /// Acknowledged entries are missing.
    Missing,
    /// Acknowledged entries were missing, and are present again.
    Restored,
}

impl AckedEntries {
    /// The state after a restart, given a log whose last entry is of the term `last`.
    pub(super) fn recovered(hard_state: HardState, last: Term) -> Self {
        // The withheld vote stays stored until the next term. An entry of its term shows that the
        // log was repaired before the restart.
        match hard_state.vote == VOTE_WITHHELD && last < hard_state.term {
            true => Self::Missing,
            false => Self::Complete,
        }
    }
}

impl Replica {
    /// True while this member is missing entries that it had acknowledged. It does not vote or
    /// start elections until a leader has resent them.
    #[must_use]
    pub fn has_lost_entries(&self) -> bool {
        self.acked_entries == AckedEntries::Missing
    }

    /// Enters a new term if the refusal of a message of `term` requires it.
    pub(super) fn refused(&mut self, term: Term, error: StepError) -> StepError {
        match error {
            // This leader has already recovered everything that the majority has. The follower's extra
            // entries are from before that majority was restored from older copies, so another election
            // would not bring them back. The fork check isolates the follower.
            StepError::AckBeyondLog { .. } if self.acked_entries == AckedEntries::Restored => {
                return error;
            }
            // A and B committed entry 10 without C. B restarts from a copy that ends at 7, and a
            // heartbeat of A says 10. If A failed now and B voted, C would win without entry 10.
            StepError::LogLost { commit: index, last }
            | StepError::AckBeyondLog { index, last, .. } => {
                // A process does not lose entries while it runs. The current leader's record of
                // this member dates from after this process had everything.
                if self.acked_entries == AckedEntries::Restored {
                    return StepError::SecondProcess { index, last };
                }
                mark!("raft.lost_entries_noticed");
                self.acked_entries = AckedEntries::Missing;
            }
            // A member voted twice. Both leaders step down when they receive the next term.
            StepError::TwoLeaders { .. } => {}
            other => return other,
        }
        let raft = &mut self.raw.raft;
        // A term above the sender's deposes the leader, which would otherwise never resend what it
        // counts as acknowledged.
        raft.become_follower(raft.term.max(term.0) + 1, raft::INVALID_ID);
        self.settle();
        error
    }

    /// Withholds the vote of a member that lost entries in every term, until it has them again.
    pub(super) fn withhold_vote(&mut self) {
        if self.acked_entries != AckedEntries::Missing {
            return;
        }
        let raft = &mut self.raw.raft;
        // Only synced entries count: a crash could lose the others again after a vote.
        let held = LogIndex(raft.raft_log.persisted);
        if raft.raft_log.term(held.0).is_ok_and(|term| term == raft.term) {
            mark!("raft.lost_entries_regained");
            self.acked_entries = AckedEntries::Restored;
        } else {
            // The core clears the vote with each new term, so it is set after every call.
            raft.vote = VOTE_WITHHELD.0;
        }
    }
}
