//! Whether a change of membership endangers the quorum (etcd's `--strict-reconfig-check`).
//!
//! Raft is safe after any single change, but may be left without a quorum, and then no second change can undo the
//! first. So a change is proposed only if the voters that have started and are reachable form a quorum after it.

use drystone_api::errors::EtcdError;
use drystone_machine::{Member, Membership};
use drystone_types::MemberId;

/// Whether this member can reach another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    /// Not reachable.
    None,
    /// Reachable since a short time.
    Fresh,
    /// Reachable long enough to count on it, or this member itself.
    Lasting,
}

/// Checks a change against the members and their connections.
#[derive(Debug)]
pub struct QuorumCheck<'a, F> {
    /// The members before the change.
    pub membership: &'a Membership,
    /// Tells how well a member is connected.
    pub contact: F,
}

impl<F: Fn(MemberId) -> Contact> QuorumCheck<'_, F> {
    fn voters(&self) -> impl Iterator<Item = &Member> {
        self.membership.members().filter(|member| !member.is_learner)
    }

    fn connected(&self) -> usize {
        self.voters().filter(|v| (self.contact)(v.member_id()) == Contact::Lasting).count()
    }

    /// Whether a member may be added.
    pub fn may_add(&self, is_learner: bool) -> Result<(), EtcdError> {
        let voters = self.voters().count();
        let started = self.voters().filter(|voter| is_started(voter)).count();
        // A single member may always be extended: a restored member gets its cluster back this way.
        let alone = voters == 1;
        if !is_learner && started < quorum(voters + 1) && !(alone && started == 1) {
            return Err(EtcdError::MemberNotEnoughStarted);
        }
        if !alone && self.connected() < quorum(voters + 1) {
            return Err(EtcdError::Unhealthy);
        }
        Ok(())
    }

    /// Whether the member may be removed.
    pub fn may_remove(&self, id: MemberId) -> Result<(), EtcdError> {
        if self.membership.member(id).is_some_and(|member| member.is_learner) {
            return Ok(());
        }
        let rest = || self.voters().filter(|voter| voter.member_id() != id);
        let started = rest().filter(|voter| is_started(voter)).count();
        if started < quorum(rest().count()) {
            return Err(EtcdError::MemberNotEnoughStarted);
        }
        // A member that is down does not contribute to the quorum.
        if (self.contact)(id) == Contact::None {
            return Ok(());
        }
        let needed = 1 + self.voters().count().saturating_sub(1) / 2;
        if self.connected().saturating_sub(1) < needed {
            return Err(EtcdError::Unhealthy);
        }
        Ok(())
    }

    /// Whether a learner may be promoted.
    pub fn may_promote(&self) -> Result<(), EtcdError> {
        let voters = self.voters().count();
        let started = self.voters().filter(|voter| is_started(voter)).count();
        if started + 1 < quorum(voters + 1) {
            return Err(EtcdError::MemberNotEnoughStarted);
        }
        Ok(())
    }
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// A member has a name once it has started for the first time.
fn is_started(member: &Member) -> bool {
    !member.name.is_empty()
}

/// Whether a removed member must keep answering its peers until one of them
/// [confirms](can_confirm_removal) the removal. `membership` may still include the member.
///
/// Going from an even to an odd number of voters lowers the quorum. If the remaining voters crash before
/// they record the commit, they still need the old quorum, which may include the removed member.
#[must_use]
pub fn must_await_confirmation(membership: &Membership, removed: MemberId) -> bool {
    let remaining = membership.conf_state().voters.into_iter().filter(|id| *id != removed);
    remaining.count() % 2 == 1 && !drystone_probe::mutant!("member.removed_voter_exits_early")
}

/// Whether it is enough that `peer` has applied a removal. A learner takes no part in elections, so it
/// would never tell the voters.
#[must_use]
pub fn can_confirm_removal(membership: &Membership, peer: MemberId) -> bool {
    membership.member(peer).is_none_or(|peer| !peer.is_learner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::Batch;
    use drystone_machine::Change;

    /// Voters with ids from 1 on, of which the first `started` have a name, and one learner with
    /// id 99.
    fn members(voters: u64, started: u64) -> Membership {
        let mut membership = Membership::default();
        let mut out = Batch::new();
        for id in 1..=voters {
            let name = if id <= started { format!("m{id}") } else { String::new() };
            let member = Member { id, name, ..Member::default() };
            membership.apply(Change::Add(member), &mut out);
        }
        let learner = Member { id: 99, is_learner: true, ..Member::default() };
        membership.apply(Change::Add(learner), &mut out);
        membership
    }

    /// The checks with the voters up to `connected` reachable.
    fn quorum_check(
        membership: &Membership,
        connected: u64,
    ) -> QuorumCheck<'_, impl Fn(MemberId) -> Contact> {
        let contact =
            move |id: MemberId| if id.0 <= connected { Contact::Lasting } else { Contact::None };
        QuorumCheck { membership, contact }
    }

    #[test]
    fn a_learner_cannot_confirm_a_removal() {
        let membership = members(2, 2);
        assert!(must_await_confirmation(&membership, MemberId(2)));
        assert!(can_confirm_removal(&membership, MemberId(1)));
        assert!(!can_confirm_removal(&membership, MemberId(99)));
    }

    #[test]
    fn a_voter_needs_a_started_and_connected_quorum_of_one_more() {
        use EtcdError::{MemberNotEnoughStarted, Unhealthy};
        for (voters, started, connected, verdict) in [
            (1, 1, 1, Ok(())),
            (1, 0, 1, Err(MemberNotEnoughStarted)),
            (2, 2, 2, Ok(())),
            (2, 1, 2, Err(MemberNotEnoughStarted)),
            (2, 2, 1, Err(Unhealthy)),
            (3, 3, 3, Ok(())),
            (3, 2, 3, Err(MemberNotEnoughStarted)),
            (3, 3, 2, Err(Unhealthy)),
            (4, 3, 3, Ok(())),
        ] {
            let members = members(voters, started);
            let quorum_check = quorum_check(&members, connected);
            assert_eq!(quorum_check.may_add(false), verdict, "{voters} {started} {connected}");
        }
    }

    #[test]
    fn a_learner_needs_contact_only() {
        let members = members(3, 1);
        assert_eq!(quorum_check(&members, 3).may_add(true), Ok(()));
        assert_eq!(quorum_check(&members, 2).may_add(true), Err(EtcdError::Unhealthy));
    }

    #[test]
    fn what_remains_must_have_a_quorum_of_its_own() {
        use EtcdError::{MemberNotEnoughStarted, Unhealthy};
        for (voters, started, connected, id, verdict) in [
            (1, 1, 1, 1, Err(MemberNotEnoughStarted)),
            (1, 1, 1, 99, Ok(())),
            (2, 2, 2, 2, Ok(())),
            (2, 1, 2, 1, Err(MemberNotEnoughStarted)),
            (3, 3, 3, 1, Ok(())),
            (3, 3, 2, 3, Ok(())),
            (3, 3, 2, 1, Err(Unhealthy)),
            (5, 5, 3, 1, Err(Unhealthy)),
            (5, 5, 4, 1, Ok(())),
            (3, 3, 3, 77, Ok(())),
        ] {
            let members = members(voters, started);
            let quorum_check = quorum_check(&members, connected);
            let remove = quorum_check.may_remove(MemberId(id));
            assert_eq!(remove, verdict, "{voters} {started} {connected} {id}");
        }
    }

    #[test]
    fn a_promotion_counts_the_learner_as_started() {
        assert_eq!(quorum_check(&members(3, 3), 3).may_promote(), Ok(()));
        assert_eq!(quorum_check(&members(3, 2), 3).may_promote(), Ok(()));
        let few = members(3, 1);
        assert_eq!(quorum_check(&few, 3).may_promote(), Err(EtcdError::MemberNotEnoughStarted));
    }
}
