//! What a quarantined member does in raft: it votes and stores entries, and leads only to hand over.
//!
//! Its store is damaged or differs, but its log is sound. It may have the newest entries, and then no
//! member that lacks them gets its vote. If the others cannot elect a leader without it, it campaigns
//! itself, sends them the entries, and hands over. That is as safe as any other election, because nothing
//! from its store reaches others meanwhile: it sends no snapshots, times no leases, and serves no clients.

use super::Node;
use drystone_probe::mutant;
use drystone_raft::Role;

/// Election timeouts without a leader after which a quarantined member campaigns. The others have had
/// their turn by then.
const LEADERLESS_TIMEOUTS: usize = 3;

impl<R> Node<R> {
    /// A quarantined member gives up leadership and sends no snapshots. It goes on voting and storing
    /// entries, since its log is not affected. It campaigns only after three election timeouts without a
    /// leader, and hands over at once if it wins.
    pub fn set_quarantined(&mut self, is_quarantined: bool) {
        if is_quarantined {
            self.quarantine.get_or_insert_default();
            self.replica.withdraw_snapshot();
        } else {
            self.quarantine = None;
        }
        self.hold_back();
    }

    pub(super) fn tick_quarantine(&mut self) {
        let leads = self.replica.role() == Role::Leader;
        self.quarantine = self.quarantine.map(|ticks| if leads { 0 } else { ticks + 1 });
    }

    /// There is a leader, which may be this member.
    pub(super) fn saw_leader(&mut self) {
        if let Some(ticks) = &mut self.quarantine {
            *ticks = 0;
            self.hold_back();
        }
    }

    /// Whether a quarantine keeps this member from campaigning. A single voter has nobody to hand over to.
    pub(super) fn is_held_back_by_quarantine(&self) -> bool {
        let Some(ticks) = self.quarantine else { return false };
        let is_needed = ticks > LEADERLESS_TIMEOUTS * self.replica.election_ticks()
            && !self.is_alone()
            && !mutant!("member.quarantined_never_leads");
        !is_needed && !mutant!("member.campaigns_in_quarantine")
    }
}
