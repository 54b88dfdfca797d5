//! Pre-votes against a leader that sends heartbeats but makes no progress.
//!
//! Raft's followers ignore candidates while they hear from their leader. A follower that *challenges* its leader
//! gives that up, and also asks for pre-votes itself. It keeps following meanwhile, so a challenge that no majority
//! joins changes nothing. Only the timing of elections is affected, on which no safety depends.

use super::Replica;
use crate::convert::message_in;
use crate::message::{Message, MessageKind};
use drystone_probe::mark;
use drystone_types::{LogIndex, MemberId, Term};
use std::collections::BTreeMap;

/// In `reject_hint` of a challenger's pre-vote: it has a majority with the leader's vote.
const LACKS_ONE_VOTE: LogIndex = LogIndex(1);

/// It ends with its term, or when the leader is lost.
#[derive(Debug)]
pub(super) struct Challenge {
    pub(super) term: u64,
    ticks_until_round: usize,
    /// The pre-votes of the current round. `None` if this replica has given way to a better candidate.
    granted: Option<BTreeMap<MemberId, Message>>,
}

impl Replica {
    /// Starts or ends a challenge. Does nothing unless this replica follows a leader.
    #[doc(hidden)]
    pub fn challenge_leader(&mut self, is_on: bool) {
        if !is_on || self.leader().is_none() || self.leads() {
            self.challenge = None;
        } else if self.challenge.is_none() {
            let term = self.raw.raft.term;
            self.challenge = Some(Challenge { term, ticks_until_round: 0, granted: None });
        }
    }

    /// Whether this replica refuses entries until its member has applied the earlier ones.
    #[doc(hidden)]
    #[must_use]
    pub fn has_apply_backlog(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        self.unapplied_bytes() >= self.config.follower_unapplied_bytes_max()
            && log.applied < log.committed
    }

    pub(super) fn tick_challenge(&mut self) {
        let Some(challenge) = &mut self.challenge else { return };
        if challenge.ticks_until_round > 0 {
            challenge.ticks_until_round -= 1;
            return;
        }

        // At random times, so that a candidate that cannot win does not keep interrupting one that can.
        let spread = (self.config.election_ticks / 3).max(2);
        challenge.ticks_until_round = self.rng.next_u32() as usize % spread;
        challenge.granted.get_or_insert_default();
        if !self.may_campaign() {
            return;
        }

        for voter in self.conf_state().voters {
            if voter != self.id() {
                self.ask_for_pre_vote(voter, LogIndex(0));
            }
        }
    }

    fn ask_for_pre_vote(&mut self, voter: MemberId, reject_hint: LogIndex) {
        let request = Message::new(MessageKind::PreVote, self.id(), voter, self.next_term());
        let (index, log_term) = (self.last_index(), self.last_term());
        self.raw.raft.msgs.push(message_in(Message { index, log_term, reject_hint, ..request }));
    }

    fn next_term(&self) -> Term {
        Term(self.raw.raft.term + 1)
    }

    /// Whether the message says that this leader's vote would elect a challenger. A leader grants no pre-votes, because
    /// its log keeps growing. It can hand over instead.
    #[doc(hidden)]
    #[must_use]
    pub fn is_request_for_deciding_vote(&self, message: &Message) -> bool {
        (message.kind, message.term, message.reject_hint)
            == (MessageKind::PreVote, self.next_term(), LACKS_ONE_VOTE)
            && self.leads()
    }

    /// Handles a request for a vote or a pre-vote as if the leader had been silent.
    pub(super) fn step_during_challenge(&mut self, request: Message) {
        if self.rank_of(&request) > self.own_rank()
            && let Some(challenge) = &mut self.challenge
        {
            challenge.granted = None;
        }

        let raft = &mut self.raw.raft;
        let term = raft.term;
        let elapsed = std::mem::replace(&mut raft.election_elapsed, self.config.election_ticks);
        // The core returns no error for requests.
        let _ = self.raw.step(message_in(request));
        if self.raw.raft.term == term {
            self.raw.raft.election_elapsed = elapsed;
        }
    }

    /// Starts the election once a majority has granted its pre-vote.
    pub(super) fn count_challenger(&mut self, grant: Message) {
        let voters = self.conf_state().voters;
        let counts = grant.term == self.next_term() && voters.contains(&grant.from);
        let may_win = counts && self.may_campaign();
        let round = self.challenge.as_mut().and_then(|it| it.granted.as_mut());
        let Some(granted) = round.filter(|_| may_win) else { return };
        granted.insert(grant.from, grant);
        let missing = (voters.len() / 2).saturating_sub(granted.len());
        if missing > 0 {
            if let (1, Some(leader)) = (missing, self.leader()) {
                self.ask_for_pre_vote(leader, LACKS_ONE_VOTE);
            }
            return;
        }

        // The core goes through its own pre-vote, for which the responses are already here.
        mark!("raft.challenge_won");
        let granted = std::mem::take(granted);
        let queued = self.raw.raft.msgs.len();
        let _ = self.raw.campaign();
        self.raw.raft.msgs.truncate(queued);
        for grant in granted.into_values() {
            let _ = self.raw.step(message_in(grant));
        }
    }
}
