//! Lets a member that cannot serve clients campaign, if the others cannot elect a leader without it.
//!
//! A member that is quarantined, or whose apply side is stalled, still has a working log. It may have the newest
//! entries, and then no member that lacks them gets its vote. So it campaigns itself, sends them the entries, and
//! hands over. That is as safe as any other election, because Raft needs only the log.

use super::Node;
use drystone_raft::Role;

/// Election timeouts without a leader after which such a member campaigns. The others have had their turn by then.
const LEADERLESS_TIMEOUTS: usize = 3;

impl<R> Node<R> {
    pub(super) fn count_leaderless_tick(&mut self) {
        let leads = self.replica.role() == Role::Leader;
        self.leaderless_ticks = if leads { 0 } else { self.leaderless_ticks.saturating_add(1) };
    }

    /// There is a leader, which may be this member.
    pub(super) fn saw_leader(&mut self) {
        let was_last_resort = self.is_last_resort();
        self.leaderless_ticks = 0;
        if was_last_resort {
            self.hold_back();
        }
    }

    /// A single voter has nobody to hand over to.
    pub(super) fn is_last_resort(&self) -> bool {
        self.leaderless_ticks > LEADERLESS_TIMEOUTS * self.replica.election_ticks()
            && !self.is_alone()
    }
}
