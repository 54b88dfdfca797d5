//! Requests that outlast their leader. Without [`ConsensusLoop::set_fast_failover`] they fail, as in etcd.

use super::unanswered::{Proposal, Unanswered};
use super::{ConsensusAnswer, ConsensusLoop, Input, PARKED_MAX};
use crate::drive::{Read, Replies};
use crate::node::{Effects, Work};
use drystone_api::errors::EtcdError;
use drystone_probe::{mark, mutant};
use drystone_raft::{Message, MessageKind};
use drystone_types::{Applied, MemberId, Term};

/// How many election timeouts a proposal without a local caller may wait for a leader.
const FORWARDED_ELECTIONS_MAX: usize = 5;

#[derive(Debug)]
pub(super) struct Failover<C: Replies> {
    is_on: bool,
    answered: Term,
    unanswered: Unanswered,
    /// Reads that have lost their leader, and for how many ticks they have waited for the next.
    reads: Vec<Read<C>>,
    read_ticks: usize,
    /// Proposals of other members that came during a leadership transfer, or before the previous membership change
    /// was applied.
    forwarded: Vec<Message>,
    leaderless_ticks: usize,
}

impl<C: Replies> Default for Failover<C> {
    fn default() -> Self {
        Self {
            is_on: false,
            answered: Term(0),
            unanswered: Unanswered::default(),
            reads: Vec::new(),
            read_ticks: 0,
            forwarded: Vec::new(),
            leaderless_ticks: 0,
        }
    }
}

impl<C: Replies> Failover<C> {
    pub(super) fn proposed(&mut self, id: u64, term: Term, proposal: Proposal) {
        if self.is_on {
            self.unanswered.add(id, term, proposal);
        }
    }

    /// Tries the proposal again at the next tick. While the term goes on, nobody else would.
    pub(super) fn keep_forwarded(&mut self, message: Message) {
        if self.forwarded.len() < PARKED_MAX {
            self.forwarded.push(message);
        }
    }

    /// Takes note of a round's snapshots, and keeps its interrupted reads.
    pub(super) fn after_effects(&mut self, effects: &mut Effects<Read<C>>) {
        for work in &effects.apply {
            if let Work::Install { snapshot, .. } = work {
                self.unanswered
                    .snapshot_received(Applied { index: snapshot.index, term: snapshot.term });
            }
        }
        if self.is_on {
            self.reads.append(&mut effects.interrupted);
        }
    }
}

impl<C: Replies> Input<C> {
    /// The connections of a member have closed, and no new one can be opened. It must follow that
    /// member's last message. Raft's local kinds of message never come from the network.
    #[must_use]
    pub fn disconnected(member: MemberId) -> Self {
        Self::Peer(Message::new(MessageKind::Unreachable, member, MemberId(0), Term(0)))
    }
}

impl<C: Replies> ConsensusLoop<C> {
    /// Call it before each [`ConsensusLoop::finish_round`]. `is_on` says whether the cluster has
    /// [`FeatureLevel::FAST_FAILOVER`](drystone_machine::FeatureLevel::FAST_FAILOVER). `answered` is the
    /// last term of [`ApplyDriver::answered`](crate::drive::ApplyDriver::answered).
    ///
    /// A caller must not count as waiting once it was answered: its proposal would be made again. One
    /// whose outcome is unknown is refused with [`EtcdError::TimeoutDueToLeaderFail`].
    pub fn set_fast_failover(&mut self, is_on: bool, answered: Term) {
        if !is_on {
            self.failover.unanswered = Unanswered::default();
        }
        (self.failover.is_on, self.failover.answered) = (is_on, answered);
        self.node.replica().set_fast_failover(is_on);
    }

    /// Adds to the round what was lost with an earlier leader.
    pub(super) fn resume_requests(&mut self, is_waiting: &impl Fn(u64) -> bool) {
        let is_early = mutant!("member.proposed_again_too_early");
        let answered = if is_early { self.node.replica().term() } else { self.failover.answered };
        while let Some((id, lost)) = self.failover.unanswered.pop_ended(answered, is_waiting) {
            match lost {
                Some(Proposal::Command(data)) => {
                    mark!("member.proposed_again");
                    self.proposals.push((id, data));
                }
                Some(Proposal::Change(change)) => self.changes.push((id, *change)),
                None => self.give_up_on(id),
            }
        }
        if self.node.replica().leader().is_some() {
            self.failover.read_ticks = 0;
            for read in std::mem::take(&mut self.failover.reads) {
                mark!("member.read_resumed");
                self.read(read);
            }
        }
    }

    pub(super) fn tick_failover(&mut self, is_waiting: &impl Fn(u64) -> bool) {
        let patience = self.node.replica().election_ticks();
        for id in self.failover.unanswered.tick(self.reported.applied, patience, is_waiting) {
            self.give_up_on(id);
        }
        self.failover.read_ticks += usize::from(!self.failover.reads.is_empty());
        // This member may be the one that is cut off. Its clients try another after this error.
        if self.failover.read_ticks > patience {
            let refuse = |read| ConsensusAnswer::ReadRefused(read, EtcdError::LeaderChanged);
            self.answers.extend(self.failover.reads.drain(..).map(refuse));
        }
        // Only the member that forwarded a proposal knows when its caller gives up. So it waits for an election,
        // but not for the end of a partition.
        let has_leader = self.node.replica().leader().is_some();
        self.failover.leaderless_ticks =
            if has_leader { 0 } else { self.failover.leaderless_ticks + 1 };
        if self.failover.leaderless_ticks > FORWARDED_ELECTIONS_MAX * patience {
            self.parked.retain(|(id, _)| *id != 0);
            self.failover.forwarded.clear();
        }
        for message in std::mem::take(&mut self.failover.forwarded) {
            // No proposal ends the member.
            let _ = self.receive(message);
        }
    }

    fn give_up_on(&mut self, id: u64) {
        mark!("member.outcome_unknown");
        self.refuse(id, EtcdError::TimeoutDueToLeaderFail);
    }
}
