//! The inputs of a replica.

use super::{Replica, Role};
use crate::conf_change::{ConfChange, ConfChangeKind, MEMBERS_MAX, check_membership};
use crate::convert::message_in;
use crate::error::{ApplyConfChangeError, LeadError, ProposeError, SnapshotError, StepError};
use crate::message::{Message, MessageKind, SnapshotMeta};
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_types::{ConfState, Entry, EntryKind, LogIndex, MemberId, Term};
use raft::SnapshotStatus;
use raft::eraftpb as pb;

impl Replica {
    /// Advances the clock by one tick.
    pub fn tick(&mut self) {
        self.tick_cold_start();
        self.tick_challenge();
        if self.tick_vote_timing() {
            return self.settle();
        }

        self.tick_failover();
        let raft = &mut self.raw.raft;
        let due = raft.election_elapsed + 1 >= raft.randomized_election_timeout();
        if due && self.role() != Role::Leader && !self.may_campaign() {
            mark!("raft.campaign_refused");
            // Keep the timer at the timeout: the next tick tries again, and meanwhile this replica
            // assumes no live leader, so that it grants its vote to others.
            let raft = &mut self.raw.raft;
            raft.election_elapsed = raft.randomized_election_timeout();
        } else {
            self.raw.tick();
        }
        self.settle();
    }

    /// Processes a message from a peer.
    ///
    /// # Errors
    /// When no correct peer would send this message to a replica in this state, or when a forwarded
    /// proposal was rejected. The replica is unchanged, unless the error's documentation says that
    /// it leaves its term. After [`StepError::SecondProcess`] or [`StepError::UnknownLeader`], the
    /// member must exit.
    pub fn step(&mut self, message: Message) -> Result<(), StepError> {
        message.check(self.id())?;
        self.measure_late_vote(&message);
        let term = message.term;
        let admitted = self.admit(message).map_err(|error| self.refused(term, error))?;
        let Some(message) = admitted else {
            mark!("raft.message_let_go");
            return Ok(());
        };
        // The successor in a hand-over is about to ask for votes, and must not be interrupted.
        let is_response_to_leader = self.leads()
            && message.kind == MessageKind::AppendResponse
            && self.raw.raft.lead_transferee != Some(message.from.0);
        let outcome = match message.kind {
            MessageKind::ReadIndex => {
                self.step_read(message);
                Ok(())
            }
            MessageKind::Propose => self.step_propose(message).map_err(StepError::from),
            MessageKind::Append => self.step_append(message),
            MessageKind::Vote | MessageKind::PreVote if self.challenge.is_some() => {
                self.step_during_challenge(message);
                Ok(())
            }
            MessageKind::PreVoteResponse if self.challenge.is_some() && !message.reject => {
                self.count_challenger(message);
                Ok(())
            }
            MessageKind::PreVoteResponse => {
                self.learn_commit(&message);
                self.step_pre_vote_response(message);
                Ok(())
            }
            _ => {
                let from = message.from;
                self.raw.step(message_in(message)).map_err(|_| StepError::UnknownPeer(from))
            }
        };
        // A follower's later term has deposed it, and that follower may be unable to lead.
        if self.has_fast_failover && is_response_to_leader && !self.leads() {
            self.begin_ranked_election();
        }
        self.settle();
        outcome
    }

    /// Learns from a rejected pre-vote that a membership change is committed. Otherwise a replica that
    /// missed the commit of a removal could wait forever for the vote of the removed member.
    fn learn_commit(&mut self, response: &Message) {
        if self.role() != Role::PreCandidate || !response.reject || response.log_term.0 == 0 {
            return;
        }
        // Logs that agree on an entry's index and term agree on all earlier entries (Raft, section 5.3).
        let is_news = response.commit > self.commit()
            && self.term_at(response.commit) == Some(response.log_term);
        let first = self.commit().next();
        if is_news && self.raw.store().conf_change_in(first.0, response.commit.0).is_some() {
            let raft = &mut self.raw.raft;
            raft.raft_log.commit_to(response.commit.0);
            // No election may run while a committed membership change is not applied.
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
    }

    /// An append that brings no more than a new commit index gets no response: the leader has had the
    /// same one. If that was lost, the leader repeats the append after a heartbeat, and that is answered.
    fn step_append(&mut self, message: Message) -> Result<(), StepError> {
        let from = message.from;
        let commit = self.commit();
        let is_empty = message.entries.is_empty();
        let queued = self.raw.raft.msgs.len();
        self.raw.step(message_in(message)).map_err(|_| StepError::UnknownPeer(from))?;
        if let [response] = &self.raw.raft.msgs[queued..]
            && !response.reject
        {
            let ack = (response.term, response.index);
            let is_repeated = std::mem::replace(&mut self.last_ack, ack) == ack;
            if is_repeated && is_empty && self.commit() > commit {
                mark!("raft.commit_not_answered");
                self.raw.raft.msgs.pop();
            }
        }
        Ok(())
    }

    /// Proposes one command. A follower forwards the proposal to its leader. The loss of a
    /// forwarded proposal is not reported, so the caller needs its own timeout.
    ///
    /// # Errors
    /// When the proposal was rejected. Nothing was sent.
    pub fn propose(&mut self, data: Bytes) -> Result<(), ProposeError> {
        self.propose_batch(vec![data])
    }

    /// Proposes commands as consecutive log entries. Either all are accepted or none are.
    ///
    /// # Errors
    /// When the batch was rejected. Nothing was sent.
    pub fn propose_batch(&mut self, batch: Vec<Bytes>) -> Result<(), ProposeError> {
        let entries = batch.into_iter().map(|data| Entry { data, ..Entry::default() });
        self.propose_entries(entries.collect())
    }

    /// Proposes a membership change.
    ///
    /// # Errors
    /// When the change was rejected. A leader rejects a change until the previous one has been
    /// applied.
    pub fn propose_conf_change(&mut self, change: &ConfChange) -> Result<(), ProposeError> {
        self.propose_encoded_conf_change(change.encode())
    }

    /// Like [`Replica::propose_conf_change`], but takes an encoded change, which may have
    /// additional fields.
    ///
    /// # Errors
    /// The same as for [`Replica::propose_conf_change`].
    #[doc(hidden)]
    pub fn propose_encoded_conf_change(&mut self, data: Bytes) -> Result<(), ProposeError> {
        self.propose_entries(vec![Entry { kind: EntryKind::ConfChange, data, ..Entry::default() }])
    }

    fn propose_entries(&mut self, entries: Vec<Entry>) -> Result<(), ProposeError> {
        let id = self.id();
        let leader = self.leader().ok_or(ProposeError::NoLeader)?;
        let mut message = Message::new(MessageKind::Propose, id, leader, Term(0));
        message.entries = entries;
        if self.has_fast_failover && leader != id {
            message.entries.iter_mut().for_each(|entry| entry.term = self.term());
        }
        let outcome = self.step_propose(message);
        self.settle();
        outcome
    }

    fn step_propose(&mut self, message: Message) -> Result<(), ProposeError> {
        if message.entries.is_empty() {
            return Err(ProposeError::Empty);
        }
        let bytes_max = self.config.proposal_bytes_max;
        let large = message.entries.iter().map(|entry| entry.data.len()).find(|n| *n > bytes_max);
        if let Some(bytes) = large {
            return Err(ProposeError::TooLarge { bytes, bytes_max });
        }
        if self.leader().is_none() {
            return Err(ProposeError::NoLeader);
        }
        let leads = self.leads();
        if leads {
            if self.raw.raft.lead_transferee.is_some() {
                return Err(ProposeError::Transferring);
            }
            if self.unapplied_bytes() >= self.config.unapplied_bytes_max {
                return Err(ProposeError::Full);
            }
            // The core would silently replace it by an empty entry.
            let changes = message.entries.iter().filter(|entry| entry.kind != EntryKind::Normal);
            let changes = changes.count();
            if changes > 1 || changes == 1 && self.raw.raft.has_pending_conf() {
                mark!("raft.change_waits_for_another");
                return Err(ProposeError::ConfChangePending);
            }
        }
        self.raw.step(message_in(message)).map_err(|_| match leads {
            true => ProposeError::Full,
            false => ProposeError::Dropped,
        })
    }

    /// Starts an election now, without waiting for the timeout.
    ///
    /// # Errors
    /// When this replica cannot lead, or not yet.
    pub fn campaign(&mut self) -> Result<(), LeadError> {
        if self.leads() {
            return Ok(());
        }
        if !self.is_voter(self.id().0) {
            return Err(LeadError::NotVoter(self.id()));
        }
        if !self.may_campaign() {
            return Err(LeadError::NotReady);
        }
        let outcome = self.raw.campaign().map_err(|_| LeadError::NotReady);
        self.settle();
        outcome
    }

    /// Starts transferring leadership to `to`. Proposals are rejected until the transfer completes
    /// or an election timeout passes.
    ///
    /// # Errors
    /// When this replica is not the leader, or `to` is not a voter.
    pub fn transfer_leader(&mut self, to: MemberId) -> Result<(), LeadError> {
        if !self.leads() {
            return Err(LeadError::NotLeader);
        }
        if !self.is_voter(to.0) {
            return Err(LeadError::NotVoter(to));
        }
        self.raw.transfer_leader(to.0);
        self.settle();
        Ok(())
    }

    /// Holds the replica back while its member cannot do a leader's work. A replica that is held
    /// back does not start elections or accept votes, even when it is asked to lead. It continues
    /// to vote and to follow the leader. A replica that is already the leader remains the leader.
    pub fn hold_back(&mut self, held_back: bool) {
        self.held_back = held_back;
    }

    /// Gives up leadership, for example because this member's disk has stalled. The other members
    /// elect a new leader after their timeouts. Does nothing if this replica is not the leader.
    pub fn step_down(&mut self) {
        if self.leads() {
            let raft = &mut self.raw.raft;
            raft.become_follower(raft.term, raft::INVALID_ID);
            self.settle();
        }
    }

    /// A message to `peer` was probably lost. The leader then probes instead of streaming.
    pub fn report_unreachable(&mut self, peer: MemberId) {
        self.raw.report_unreachable(peer.0);
        self.settle();
    }

    /// Reports whether the snapshot sent to `peer` arrived. Must be called after every message of
    /// kind [`Snapshot`](MessageKind::Snapshot); nothing else is sent to that peer until then.
    pub fn report_snapshot(&mut self, peer: MemberId, arrived: bool) {
        let status = if arrived { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.raw.report_snapshot(peer.0, status);
        self.settle();
    }

    /// Offers a snapshot to the peers in `to`, and sends it to those that need entries from before
    /// the start of the log (see [`Ready::snapshots_wanted`](super::Ready::snapshots_wanted)). The
    /// offer stands until the snapshot is replaced, withdrawn, or made obsolete by compaction, and
    /// the member must keep the snapshot's data until then. Peers that are not in `to` or not in
    /// the snapshot's configuration do not receive it, and are reported again. If `to` is empty,
    /// any peer may receive it.
    ///
    /// # Errors
    /// When the log cannot continue after this snapshot.
    pub fn offer_snapshot(
        &mut self,
        snapshot: SnapshotMeta,
        to: &[MemberId],
    ) -> Result<(), SnapshotError> {
        check_membership(&snapshot.conf_state)?;
        if snapshot.conf_state.voters.is_empty() {
            return Err(crate::error::MembershipError::NoVoter.into());
        }
        let index = snapshot.index;
        let claimed = snapshot.term;
        let first = self.raw.store().start().index;
        let applied = LogIndex(self.raw.raft.raft_log.applied);
        if index.0 == 0 || index < first || index > applied {
            return Err(SnapshotError::Index { index, first, applied });
        }
        let found = self.term_at(index).unwrap_or_default();
        if found != claimed {
            return Err(SnapshotError::Term { index, claimed, found });
        }
        mark!("raft.snapshot_offered");
        self.raw.mut_store().offer(Some(snapshot), to);
        if self.leads() {
            for peer in to {
                if *peer != self.id() && self.raw.raft.prs().get(peer.0).is_some() {
                    // What the peer asked for until now is answered by this offer.
                    self.raw.mut_store().forget_wanted(peer.0);
                    self.raw.raft.send_append(peer.0);
                }
            }
        }
        self.settle();
        Ok(())
    }

    /// Withdraws the snapshot. Peers that need one are reported again.
    pub fn withdraw_snapshot(&mut self) {
        self.raw.mut_store().offer(None, &[]);
    }

    /// Reports that the [`Ready`](super::Ready) with this number and all earlier ones are durable.
    /// Its `messages_after_persist` may now be sent. This call may commit entries.
    pub fn log_persisted(&mut self, number: u64) {
        debug_assert!(number <= self.last_number, "no Ready has number {number}");
        if self.in_flight.front().is_some_and(|ready| ready.number <= number) {
            self.vote_timing.sync_completed();
        }
        while self.in_flight.front().is_some_and(|ready| ready.number <= number) {
            self.in_flight.pop_front();
        }
        self.raw.on_persist_ready(number);
        self.advance_applied();
        self.settle();
    }

    /// Reports that the store contains the effects of every entry up to `index`. A snapshot counts
    /// as applied when the store has installed it.
    pub fn applied_to(&mut self, index: LogIndex) {
        self.applied = self.applied.max(index.0);
        self.advance_applied();
        self.settle();
    }

    /// Applies the committed configuration change in entry `index`. Must be called for every such
    /// entry, in order. Pass [`ConfChange::nothing`] if the state machine rejected the change.
    /// Until this call, [`applied_to`](Self::applied_to) does not advance past the previous entry,
    /// and this replica does not start elections.
    ///
    /// A leader steps down if it is no longer a voter after the change.
    ///
    /// # Errors
    /// When the change is impossible (it leaves no voter), or a later snapshot has been received.
    /// The configuration is unchanged.
    pub fn apply_conf_change(
        &mut self,
        index: LogIndex,
        change: &ConfChange,
    ) -> Result<ConfState, ApplyConfChangeError> {
        // The core adopts a snapshot's configuration when the message is received.
        let incoming = self.raw.raft.snap().map_or(0, |snapshot| snapshot.get_metadata().index);
        let by = LogIndex(self.conf_applied.max(incoming));
        if index <= by {
            return Err(ApplyConfChangeError::Superseded { index, by });
        }
        self.conf_applied = index.0;
        let outcome = self.change_conf(change);
        // The core would look up its own progress at the next commit, and panic because there is
        // none.
        if self.leads() && !self.is_voter(self.id().0) {
            mark!("raft.removed_leader_stepped_down");
            self.step_down();
        }
        self.advance_applied();
        self.settle();
        outcome.map(|()| self.conf_state())
    }

    fn change_conf(&mut self, change: &ConfChange) -> Result<(), ApplyConfChangeError> {
        let kind = match change.kind {
            ConfChangeKind::AddNode => pb::ConfChangeType::AddNode,
            ConfChangeKind::RemoveNode if mutant!("raft.removed_member_counts") => return Ok(()),
            ConfChangeKind::RemoveNode => pb::ConfChangeType::RemoveNode,
            ConfChangeKind::AddLearnerNode if mutant!("raft.learner_votes") => {
                pb::ConfChangeType::AddNode
            }
            ConfChangeKind::AddLearnerNode => pb::ConfChangeType::AddLearnerNode,
            ConfChangeKind::UpdateNode => return Ok(()),
        };
        if change.member.is_none() {
            return Ok(());
        }
        let removes = change.kind == ConfChangeKind::RemoveNode;
        if !removes && self.raw.raft.prs().iter().len() >= MEMBERS_MAX {
            let reason = format!("the group already has {MEMBERS_MAX} members");
            return Err(ApplyConfChangeError::Impossible(reason));
        }
        let mut out = pb::ConfChange::default();
        out.set_change_type(kind);
        out.node_id = change.member.0;
        let applied = self.raw.apply_conf_change(&out);
        applied.map(drop).map_err(|error| ApplyConfChangeError::Impossible(error.to_string()))
    }

    /// Removes applied entries up to `to`. Peers that still need them receive a snapshot instead,
    /// so keep some entries for peers that are merely slow.
    pub fn compact_log(&mut self, to: LogIndex) {
        let applied = self.raw.raft.raft_log.applied;
        self.raw.mut_store().compact(to.0.min(applied));
    }

    /// Drops the oldest applied entries from memory until the remaining ones use at most
    /// `bytes_max`. The dropped entries stay on the member's disk, and are requested through
    /// [`Ready::entries_wanted`](super::Ready::entries_wanted) when a peer needs them. Returns the
    /// newest entry that falls outside the limit.
    pub fn release_log(&mut self, bytes_max: u64) -> LogIndex {
        LogIndex(self.raw.mut_store().shorten_tail(bytes_max))
    }

    /// Drops entries that no peer is known to need from memory: those up to `old`, and more until the
    /// applied entries use at most `bytes_max`. The dropped entries still count against the limit of
    /// [`Replica::release_log`].
    #[doc(hidden)]
    pub fn release_replicated(&mut self, old: LogIndex, bytes_max: u64) {
        let raft = &self.raw.raft;
        let log = self.raw.store();
        let beyond = log.beyond(bytes_max.saturating_add(log.unapplied_bytes()));
        // Only what is on this member's disk can be read back.
        let mut index = beyond.max(old.0).min(raft.raft_log.persisted);
        if self.leads() {
            index = raft.prs().iter().fold(index, |index, (_, peer)| index.min(peer.matched));
        }
        self.raw.mut_store().release_early(index);
    }

    /// Supplies entries that were requested through
    /// [`Ready::entries_wanted`](super::Ready::entries_wanted). Start with the first requested
    /// entry, and pass as many as were read. An empty list means that the entries no longer exist.
    pub fn entries_read(&mut self, entries: Vec<Entry>) {
        for request in self.raw.mut_store().read_back(entries) {
            self.raw.on_entries_fetched(request);
        }
        self.settle();
    }
}
