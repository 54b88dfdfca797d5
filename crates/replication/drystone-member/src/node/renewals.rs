//! Lease renewals on the leader, which do not wait for the apply side.
//!
//! A renewal is a linearizable read of one lease. So it has to wait only for the unapplied entries that grant or
//! end that lease, and usually there are none.

use super::Node;
use super::decisions::Waiter;
use super::peers::{is_majority, other_voters};
use drystone_machine::LeaseEffect;
use drystone_probe::{mark, mutant};
use drystone_raft::{Replica, Role};
use drystone_types::{LeaseId, LogIndex};
use std::collections::BTreeMap;

/// A follower counts as in contact if it has responded within so many ticks. etcd gets an election timeout, because
/// its responses wait for its disk.
const CONTACT_TICKS: usize = 2;

/// What the unapplied entries of a leader's log do to leases. Each entry is looked at once.
#[derive(Debug, Default)]
pub(super) struct PendingEffects {
    seen: LogIndex,
    forgotten: LogIndex,
    /// The newest entry that affects each lease.
    by_lease: BTreeMap<LeaseId, LogIndex>,
    /// The newest entry that may affect any lease.
    on_any: LogIndex,
    /// The entry that all renewals had to wait for at the last tick.
    awaited_by_all: LogIndex,
}

impl PendingEffects {
    /// The newest entry after `applied` that affects one of `leases`, or else an earlier one. `None` if unknown.
    fn newest(
        &mut self,
        replica: &Replica,
        applied: LogIndex,
        leases: &[LeaseId],
    ) -> Option<LogIndex> {
        if std::mem::replace(&mut self.forgotten, applied) != applied {
            self.by_lease.retain(|_, index| *index > applied);
        }
        for entry in replica.entries_after(self.seen.max(applied))? {
            self.seen = entry.index;
            match LeaseEffect::of(&entry) {
                LeaseEffect::None => {}
                LeaseEffect::One(lease) => drop(self.by_lease.insert(lease, entry.index)),
                LeaseEffect::Any => self.on_any = entry.index,
            }
        }

        let newest = leases.iter().filter_map(|lease| self.by_lease.get(lease)).max();
        Some(self.on_any.max(newest.copied().unwrap_or_default()))
    }
}

impl<R> Node<R> {
    /// Like [`Node::read`], for a renewal of `leases`. It is released as soon as the applied state of those leases
    /// is current.
    ///
    /// # Errors
    /// The renewal itself, when too many reads wait.
    pub fn confirm_renewal(&mut self, leases: Vec<LeaseId>, renewal: R) -> Result<(), R> {
        if self.reads.is_full() {
            return Err(renewal);
        }
        self.reads.add(Waiter::Renewal(leases, renewal));
        Ok(())
    }

    /// The entry that must be applied before a renewal that was confirmed at `read_index`.
    pub(super) fn renewal_index(&mut self, leases: &[LeaseId], read_index: LogIndex) -> LogIndex {
        // The lease clocks of a term start when its first entry is applied.
        let times_leases = self.replica.role() == Role::Leader
            && self.replica.term_at(self.applied) == Some(self.replica.term());
        if read_index <= self.applied || !times_leases || mutant!("member.renewal_waits_for_apply")
        {
            return read_index;
        }
        if mutant!("member.renewal_overtakes_revocation") {
            return self.applied;
        }

        mark!("member.renewal_ahead_of_apply");
        let newest = self.lease_effects.newest(&self.replica, self.applied, leases);
        newest.map_or(read_index, |newest| newest.min(read_index))
    }

    /// Whether this member can confirm renewals: it leads, a quorum is responding, and no entry has been holding up
    /// all renewals since the last tick. Call it at each tick.
    pub fn can_confirm_renewals(&mut self) -> bool {
        let status = self.replica.status();
        if status.role != Role::Leader {
            return false;
        }

        let effects = &mut self.lease_effects;
        let on_any = effects.newest(&self.replica, self.applied, &[]).unwrap_or_default();
        // No renewal waits for an uncommitted entry. Behind a committed one, queued renewals keep no lease alive.
        let awaited = std::mem::replace(&mut effects.awaited_by_all, on_any.min(status.commit));
        let is_held_up = awaited > self.applied;

        let in_contact = self
            .connected
            .voters(&status)
            .filter(|(_, it)| it.silent_ticks <= CONTACT_TICKS || it.report.applied.is_none())
            .count();
        if mutant!("member.silent_follower_keeps_leases") {
            return in_contact == other_voters(&status).count();
        }
        !is_held_up && is_majority(1 + in_contact, &status)
    }
}
