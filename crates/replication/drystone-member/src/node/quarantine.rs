//! What a quarantined member does in raft: it votes and stores entries, and leads only to hand over.
//!
//! Its store is damaged or differs, but its log is sound. It may have to lead as a [last resort](super::last_resort).
//! Nothing from its store reaches others meanwhile: it sends no snapshots, times no leases, and serves no clients.

use super::Node;
use drystone_probe::mutant;

impl<R> Node<R> {
    /// A quarantined member gives up leadership and sends no snapshots. It goes on voting and storing
    /// entries, since its log is not affected. It campaigns only after three election timeouts without a
    /// leader, and hands over at once if it wins.
    pub fn set_quarantined(&mut self, is_quarantined: bool) {
        self.is_quarantined = is_quarantined;
        if is_quarantined {
            self.replica.withdraw_snapshot();
        }
        self.hold_back();
    }

    /// Whether a quarantine keeps this member from campaigning.
    pub(super) fn is_held_back_by_quarantine(&self) -> bool {
        let is_needed = || self.is_last_resort() && !mutant!("member.quarantined_never_leads");
        self.is_quarantined && !is_needed() && !mutant!("member.campaigns_in_quarantine")
    }
}
