//! Lets an election finish when syncs take longer than the election timeout.
//!
//! An election needs two syncs in a row: the candidate's, then a voter's. With a fixed timeout, each
//! attempt would be abandoned before its votes arrive. So the election timer pauses while this replica
//! syncs a vote, and a candidate also waits for as long as votes were measured to take. On fast disks
//! both pauses are zero. Only timing changes, so Raft's safety is not affected.

use super::Replica;
use crate::message::{Message, MessageKind};
use drystone_probe::{mark, mutant};
use raft::StateRole;

/// The longest extra wait for votes, in election timeouts. A disk that hung once must not delay a retry
/// for just as long.
const WAIT_TIMEOUTS_MAX: usize = 10;

/// How long syncs and votes take, in ticks.
#[derive(Debug, Default)]
pub(super) struct VoteTiming {
    /// The age of the sync in progress.
    syncing: usize,
    /// The duration of the last completed sync.
    last_sync: usize,
    /// The term of this replica's last candidacy, and the time since it sent its vote requests.
    requested: Option<(u64, usize)>,
    /// How long the last vote took that arrived too late.
    late_vote: usize,
}

impl VoteTiming {
    pub(super) fn sync_completed(&mut self) {
        // Even an instant sync can straddle one tick.
        self.last_sync = std::mem::take(&mut self.syncing).saturating_sub(1);
    }
}

impl Replica {
    /// The number of whole ticks that the last log sync took.
    #[doc(hidden)]
    #[must_use]
    pub fn last_sync_ticks(&self) -> usize {
        self.vote_timing.last_sync
    }

    /// Advances the measurements. Returns true if the election timer must skip this tick.
    pub(super) fn tick_vote_timing(&mut self) -> bool {
        self.vote_timing.syncing += usize::from(!self.in_flight.is_empty());
        if self.leader().is_some() || mutant!("raft.election_ignores_slow_disks") {
            self.vote_timing.requested = None;
            self.vote_timing.late_vote = 0;
            return false;
        }
        if self.is_syncing_vote_slowly() {
            mark!("raft.election_waits_for_sync");
            self.vote_timing.requested = None;
            return true;
        }

        let raft = &self.raw.raft;
        let timing = &mut self.vote_timing;
        let is_candidate = raft.state == StateRole::Candidate;
        timing.requested.take_if(|(term, _)| *term != raft.term);
        if is_candidate {
            timing.requested.get_or_insert((raft.term, 0));
        }
        let Some((_, waited)) = &mut timing.requested else { return false };
        *waited += 1;

        // A voter may have to finish another sync before it can sync its vote.
        let wait = 2 * timing.last_sync.max(timing.late_vote);
        is_candidate && *waited <= wait.min(WAIT_TIMEOUTS_MAX * self.config.election_ticks)
    }

    /// While this is true, the replica ignores pre-vote requests. Its response would leave together with
    /// its vote, and start an election against the leader that this vote elects.
    pub(super) fn is_syncing_vote_slowly(&self) -> bool {
        self.vote_timing.syncing > 1 && self.in_flight.iter().any(|ready| ready.promises)
    }

    /// A candidate with a fast disk learns from a late vote that the voters' disks are slow.
    pub(super) fn measure_late_vote(&mut self, message: &Message) {
        if message.kind == MessageKind::VoteResponse
            && self.raw.raft.state != StateRole::Candidate
            && let Some((term, waited)) = self.vote_timing.requested
            && term == message.term.0
        {
            self.vote_timing.late_vote = waited;
        }
    }
}
