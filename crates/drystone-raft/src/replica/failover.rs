//! Elections that do not wait for a random timeout.
//!
//! A follower whose leader is disconnected forgets it and asks for pre-votes at once. Members that still hear the
//! leader ignore that, so no minority deposes it. Silence is left to raft's random timeouts, which often outlast a pause.
//!
//! All followers do so at nearly the same time. Ranks keep them from splitting the votes: each grants its
//! pre-vote only to the best candidate that it has seen, and withdraws unless that is itself. The best one may
//! be unable to win, so after one election timeout raft's random timeouts take over. Only pre-votes are
//! affected, on which no safety depends.

use super::{Replica, Role};
use crate::message::{Message, MessageKind};
use drystone_probe::mark;
use drystone_types::{LeaderPriorities, LeaderPriority, MemberId};
use raft::{INVALID_ID, StateRole};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The term and the index of the last entry, then the priority, then the id. The greatest is best. A member
/// with newer entries comes first whatever its priority, since it would not vote for the others.
pub(super) type Rank = (u64, u64, LeaderPriority, Reverse<u64>);

/// A pre-vote by ranks. It ends with its term, or when a leader is heard.
#[derive(Clone, Copy, Debug)]
pub(super) struct RankedElection {
    pub(super) term: u64,
    ticks_left: usize,
    /// The best other candidate that this replica has given way to.
    favourite: Option<Rank>,
}

impl Replica {
    /// Enables fast failover, which every replica in the group must support (etcd does not):
    /// * A disconnected leader is replaced without a random timeout; see [`Replica::report_disconnected`].
    /// * A proposal enters the log in the current [`Replica::term`] or not at all. If an entry from
    ///   a later term is committed and the proposal is not before it, the proposal can safely be
    ///   retried.
    pub fn set_fast_failover(&mut self, is_on: bool) {
        self.has_fast_failover = is_on;
    }

    /// Lets higher-priority voters start elections first. Votes do not depend on priorities, so any
    /// voter can win.
    #[doc(hidden)]
    pub fn set_priorities(&mut self, priorities: LeaderPriorities) {
        if priorities != self.priorities {
            self.priorities = priorities;
            self.timeout_ticks = self.config.election_ticks
                + self.by_priority(self.timeout_ticks - self.config.election_ticks);
            self.settle();
        }
    }

    /// The priorities set with [`Replica::set_priorities`].
    #[doc(hidden)]
    #[must_use]
    pub fn priorities(&self) -> &LeaderPriorities {
        &self.priorities
    }

    /// Whether this replica is fit to lead. It may have to apply a membership change first, which takes only a moment.
    #[doc(hidden)]
    #[must_use]
    pub fn could_lead(&self) -> bool {
        let raft = &self.raw.raft;
        // Until a snapshot is installed, the store is behind the log's start.
        let is_installing =
            raft.snap().is_some() || raft.raft_log.applied < self.raw.store().start().index.0;
        raft.promotable() && !self.held_back && !self.has_lost_entries() && !is_installing
    }

    /// Divides the range of the random part of an election timeout among the priorities, the highest first. So no
    /// voter waits longer than it might without priorities.
    pub(super) fn by_priority(&self, drawn: usize) -> usize {
        let voters = self.raw.raft.prs().conf().voters().ids();
        let all = BTreeSet::from_iter(voters.iter().map(|id| self.priorities.of(MemberId(id))));
        let higher = all.iter().filter(|other| **other > self.priorities.of(self.id())).count();
        let range = self.config.election_ticks;
        // Without two values to choose from, candidates of equal priority would split the votes again and again.
        let width = (range / all.len().max(1)).max(2);
        (higher * width).min(range - width) + drawn % width
    }

    /// Reports that the connections to `peer` have closed and cannot be reopened. If `peer` is the
    /// leader, an election begins. A false report costs at most the time until the next heartbeat.
    pub fn report_disconnected(&mut self, peer: MemberId) {
        if self.has_fast_failover && self.leader() == Some(peer) && !self.leads() {
            mark!("raft.leader_disconnected");
            self.begin_ranked_election();
            self.settle();
        }
    }

    pub(super) fn begin_ranked_election(&mut self) {
        let term = self.raw.raft.term;
        let ticks_left = self.config.election_ticks;
        self.raw.raft.become_follower(term, INVALID_ID);
        self.ranked = Some(RankedElection { term, ticks_left, favourite: None });
        self.ask_for_pre_votes();
    }

    /// Also repeats the request: the others ignore it until they have lost the leader too.
    fn ask_for_pre_votes(&mut self) {
        if self.ranked.is_some_and(|it| it.favourite.is_none()) && self.may_campaign() {
            // The core returns no error for this.
            let _ = self.raw.campaign();
        }
    }

    pub(super) fn tick_failover(&mut self) {
        if let Some(election) = self.ranked.take().filter(|it| it.ticks_left > 1) {
            self.ranked = Some(RankedElection { ticks_left: election.ticks_left - 1, ..election });
            self.ask_for_pre_votes();
        }
    }

    /// Asks for pre-votes without waiting for the first election timeout. That cannot disturb a running leader.
    #[doc(hidden)]
    pub fn hasten_first_election(&mut self) {
        if self.has_seen_leader || self.role() != Role::Follower {
            return;
        }
        if self.has_fast_failover {
            self.begin_ranked_election();
        } else {
            // As in etcd. The random part of the timeout remains, and keeps the candidates apart.
            let raft = &mut self.raw.raft;
            raft.election_elapsed = raft.election_elapsed.max(self.config.election_ticks - 2);
        }
        self.settle();
    }

    pub(super) fn own_rank(&self) -> Rank {
        (
            self.last_term().0,
            self.last_index().0,
            self.priorities.of(self.id()),
            Reverse(self.id().0),
        )
    }

    pub(super) fn rank_of(&self, request: &Message) -> Rank {
        (
            request.log_term.0,
            request.index.0,
            self.priorities.of(request.from),
            Reverse(request.from.0),
        )
    }

    /// Looks at a request for a vote or a pre-vote. False if the core must not see it.
    pub(super) fn rank_candidate(&mut self, request: &Message) -> bool {
        let (own, rank) = (self.own_rank(), self.rank_of(request));
        let raft = &mut self.raw.raft;
        let term = raft.term;

        // Ranks only filter pre-votes. Real votes always reach the core, so Raft's safety does not
        // depend on them.
        if request.kind == MessageKind::Vote {
            // The votes may be split all the same. The better candidate then tries again early.
            if raft.state == StateRole::Candidate && request.term.0 == term && own > rank {
                let early = self.timeout_ticks - self.config.election_ticks / 2;
                raft.election_elapsed = raft.election_elapsed.max(early);
            }
            return true;
        }

        // A leader that asks for a later term has stepped down. It may be unable to win, so the timer keeps running.
        if raft.leader_id == request.from.0 && request.term.0 > term {
            let elapsed = raft.election_elapsed;
            raft.become_follower(term, INVALID_ID);
            raft.election_elapsed = elapsed;
        }

        let Some(election) = self.ranked else { return true };
        if request.term.0 != term + 1 {
            return true;
        }

        // Support only the best candidate seen so far, which may be this replica, to avoid a split
        // vote.
        if election.favourite.or(self.may_campaign().then_some(own)) > Some(rank) {
            mark!("raft.worse_candidate_ignored");
            self.ask_for_pre_votes();
            return false;
        }
        if rank > own {
            self.ranked = Some(RankedElection { favourite: Some(rank), ..election });
            self.raw.raft.become_follower(term, INVALID_ID);
        }
        true
    }
}
