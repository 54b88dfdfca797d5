//! Elects the replica with the newest log when a whole group restarts.
//!
//! Volume snapshots of a cluster are taken at slightly different times. After a restore, the older copies
//! can form a majority and overwrite entries that the newest copy has already applied. To prevent that, a
//! replica that has not seen a leader since it started needs the pre-vote of every voter, which only the
//! newest log gets. The rule expires shortly after a majority agrees, so a voter that is down costs only
//! a bounded delay. Only pre-votes are delayed, so Raft's safety is not affected.

use super::Replica;
use crate::convert::message_in;
use crate::message::Message;
use drystone_probe::{mark, mutant};
use drystone_types::{LogIndex, MemberId};
use raft::StateRole;
use std::collections::BTreeMap;

/// How long a majority waits for the remaining voters, in election timeouts.
const WAIT_TIMEOUTS: usize = 2;
/// The wait if a voter has committed entries that this replica lacks.
const OUTDATED_WAIT_TIMEOUTS: usize = 30;
/// Set in the otherwise unused `reject_hint` of a pre-vote response if the voter has seen a leader since it
/// started. The group has then not restarted as a whole.
pub(super) const HAS_SEEN_LEADER: LogIndex = LogIndex(1);

/// The state of a replica that waits for all voters.
#[derive(Debug, Default)]
pub(super) struct ColdStart {
    /// The pre-votes that the core has not seen yet, at most one per voter.
    granted: BTreeMap<MemberId, Message>,
    /// Ticks since a majority first granted its pre-votes.
    waited_ticks: Option<usize>,
    is_outdated: bool,
}

impl Replica {
    /// Makes this replica wait briefly for all voters before it runs the first election after a restart.
    #[doc(hidden)]
    pub fn wait_for_all_voters(&mut self) {
        // A new cluster starts in term 1, with identical logs.
        if self.raw.raft.term > 1 && !mutant!("raft.cold_start_ignores_newest_log") {
            self.cold_start = Some(ColdStart::default());
        }
    }

    pub(super) fn step_pre_vote_response(&mut self, response: Message) {
        for response in self.collect_pre_vote(response) {
            // The core only fails for an unknown sender, and ignores that response.
            let _ = self.raw.step(message_in(response));
        }
    }

    /// Returns the responses that the core may count now.
    fn collect_pre_vote(&mut self, response: Message) -> Vec<Message> {
        let raft = &self.raw.raft;
        let Some(start) = &mut self.cold_start else { return vec![response] };
        if response.reject {
            start.is_outdated |= response.commit.0 > raft.raft_log.last_index();
            return vec![response];
        }

        start.granted.insert(response.from, response);
        start.granted.retain(|_, granted| granted.term.0 == raft.term + 1);
        let voters = raft.prs().conf().voters().ids().len();
        let votes = start.granted.len() + 1;
        if votes > voters / 2 {
            start.waited_ticks.get_or_insert(0);
        }

        let is_running = start.granted.values().any(|it| it.reject_hint == HAS_SEEN_LEADER);
        if votes >= voters || is_running && !start.is_outdated {
            return std::mem::take(&mut start.granted).into_values().collect();
        }
        Vec::new()
    }

    pub(super) fn tick_cold_start(&mut self) {
        let Some(start) = &mut self.cold_start else { return };
        let Some(waited_ticks) = &mut start.waited_ticks else { return };
        *waited_ticks += 1;
        let timeouts = if start.is_outdated { OUTDATED_WAIT_TIMEOUTS } else { WAIT_TIMEOUTS };
        // One last round, which a voter that has started in the meantime can still reject.
        let is_last_round = *waited_ticks + 2 == timeouts * self.config.election_ticks;
        let has_expired = *waited_ticks >= timeouts * self.config.election_ticks;

        if has_expired {
            mark!("raft.cold_start_wait_expired");
            self.cold_start = None;
        }
        if (is_last_round || has_expired)
            && self.raw.raft.state == StateRole::PreCandidate
            && self.may_campaign()
        {
            // The core returns no error for this.
            let _ = self.raw.campaign();
        }
    }
}
