//! Leader priorities: operators change them during the faults, and afterwards the best member must lead.

use super::World;
use crate::clock::Micros;
use crate::host::Input;
use crate::random::Draw;
use drystone_machine::SetPriority;
use drystone_types::Term;
use prost::Message as _;

/// Election timeouts for which the best member must stay the leader: more than a leader waits before it hands over.
const STAYS_TIMEOUTS: u64 = 15;
/// After which it must have done so: several of the longest waits, since links lose messages also without faults.
pub(super) const SETTLED_TIMEOUTS_MAX: u64 = 3_000;

/// The term that one of the best members leads, and when that was first seen.
#[derive(Debug, Default)]
pub(super) struct BestLeader(Option<(Term, Micros)>);

impl World {
    pub(super) fn change_priority(&mut self, m: usize) {
        let serves = self.hosts[m].process.as_ref().is_some_and(|it| it.serving);
        if !self.knobs.priorities || !serves || self.settle.has_begun() || !self.timing.percent(10)
        {
            return;
        }
        let ids = Vec::from_iter(self.hosts.iter().map(|host| host.id.0));
        let priority = self.timing.pick(&[0, 0, 50, 70, 100]);
        let set = SetPriority { member: self.timing.pick(&ids), priority, is_flag: false };
        let mut data = self.own_attributes(m, 0).encode_to_vec();
        data.extend(drystone_machine::command::ClusterChange::SetPriority(set).encode());
        self.calm.since = self.now;
        self.input(m, Input::Propose { id: 0, data: data.into() });
    }

    /// Whether a member has led for a while, and no voter that could lead has a higher priority.
    pub(super) fn has_settled_leader(&mut self) -> bool {
        let term = self.term_of_best_leader();
        let before = self.best_leader.0.filter(|(seen, _)| Some(*seen) == term);
        self.best_leader.0 = before.or(term.map(|term| (term, self.now)));
        let stays = STAYS_TIMEOUTS * self.knobs.election_ms() * 1_000;
        self.best_leader.0.is_some_and(|(_, since)| self.now - since > stays)
    }

    fn term_of_best_leader(&self) -> Option<Term> {
        let leader = &self.hosts[self.leader()?];
        let process = leader.process.as_ref()?;
        let membership = process.apply.machine().membership();
        let priorities = membership.priorities().current();
        let could_lead = |id: &_| {
            let other = self.numbers.get(id).and_then(|m| self.hosts[*m].process.as_ref());
            other.is_some_and(|it| !it.is_quarantined() && !it.consensus.node().has_lost_entries())
        };
        let voters = membership.conf_state().voters;
        let best = voters.into_iter().filter(could_lead).map(|id| priorities.of(id)).max();
        (Some(priorities.of(leader.id)) >= best).then_some(process.leadership.term)
    }
}
