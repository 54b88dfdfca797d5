//! The quiet end of a run: a last change of membership, a time without writes, a power failure of
//! all, and only a majority that returns. In a busy cluster the next write would sync whatever the
//! change left unsynced.

use super::World;
use crate::plan::{Ask, Crash, Op, Who};
use crate::random::Draw;
use drystone_types::MemberId;
use rand::seq::SliceRandom;

impl World {
    /// An operator promotes a learner if there is one, and else removes a voter.
    pub(super) fn last_change(&mut self) {
        let members = self.checkers.raft.memberships.newest();
        let voters: Vec<MemberId> = members.voters().collect();
        let op = match members.learners().next() {
            Some(learner) => Op::MemberPromote { who: Who::Id(learner.0) },
            None => Op::MemberRemove { who: Who::Id(self.timing.pick(&voters).0) },
        };
        let member = self.leader().and_then(|m| u8::try_from(m).ok()).unwrap_or(0);
        self.enqueue(Ask { client: 0, member, retries: 0, op });
    }

    /// Sometimes cuts the power of the members that have not applied the last removal when the removed member
    /// has. They may then forget that it was committed.
    pub(super) fn interrupt_last_removal(&mut self, removed: usize) {
        if !self.settle.is_quiet() || !self.timing.percent(50) {
            return;
        }
        for m in 0..self.hosts.len() {
            if m != removed && self.hosts[m].process.is_some() && !self.refuses_removed(m, removed)
            {
                self.counts.fault("power failure during a removal");
                self.crash(m, Crash::PowerLose);
                self.come_back(m, 100);
            }
        }
    }

    /// What all running members have applied, if that is the same.
    pub(super) fn applied_by_all(&self) -> Option<u64> {
        let mut applied = self.hosts.iter().filter_map(|host| Some(host.process.as_ref()?.applied));
        applied.next().filter(|first| applied.all(|other| other == *first))
    }

    /// Cuts the power of all, and starts a bare majority of the voters. Returns the other members;
    /// `None` if too few voters are left for that.
    pub(super) fn restart_a_majority(&mut self) -> Option<Vec<usize>> {
        let members = self.checkers.raft.memberships.newest();
        let needed = members.voters().count() / 2 + 1;
        let runs = |m: &usize| self.hosts[*m].process.is_some();
        let voters = members.voters().filter(|id| !self.lacks_entries(*id));
        let voters = voters.filter_map(|id| self.numbers.get(&id).copied());
        let mut majority: Vec<usize> = voters.filter(runs).collect();
        let running: Vec<usize> = (0..self.hosts.len()).filter(runs).collect();
        majority.shuffle(&mut self.timing);
        majority.truncate(needed);
        // A quarantined member votes, but another one must lead.
        if majority.len() < needed || majority.iter().all(|m| self.has_diverged(*m)) {
            return None;
        }
        self.counts.fault("power failure after a quiet time");
        for m in &running {
            self.crash(*m, Crash::PowerLose);
        }
        for m in &majority {
            self.come_back(*m, 1);
        }
        Some(running.into_iter().filter(|m| !majority.contains(m)).collect())
    }
}
