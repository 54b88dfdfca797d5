//! The consensus loop: inputs are gathered into a round, and what follows from all of them leaves
//! together.

mod failover;
mod unanswered;

use super::{ApplyInput, LogInput, Read, Replies};
use crate::lead::LeaderCommand;
use crate::learner::NotReady;
use crate::lease_clock::LeaseClock;
use crate::node::{Append, Authors, Effects, Leadership, Node};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_machine::{Answer, Change};
use drystone_probe::mark;
use drystone_raft::{
    ApplyConfChangeError, ConfChange, ConfChangeKind, LeadError, Message, MessageKind,
    ProposeError, SnapshotMeta, StepError,
};
use drystone_types::{ConfState, Entry, EntryKind, LeaseId, LogIndex, MemberId};
use failover::Failover;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use unanswered::Proposal;

/// Proposals that wait for a leader.
const PARKED_MAX: usize = 4_096;
/// Changes of membership that wait for a leader, or for an earlier change.
const CHANGES_MAX: usize = 64;
/// How long the lease clock runs after a tick. A tick that is a little late must not stop it.
const LEASE_CLOCK_TICKS: u32 = 3;
/// How long the lease clock waits at most for a starting member to serve clients, in election timeouts. Other
/// members may be serving them, and their leases must expire.
const START_TIMEOUTS_MAX: usize = 60;

/// What the consensus loop takes in.
#[derive(Debug)]
pub enum Input<C: Replies> {
    /// A client's command, under the id that its caller waits for; 0 when no caller waits.
    Propose {
        /// The id.
        id: u64,
        /// The encoded command.
        data: Bytes,
    },
    /// A command that only the leader of one term may propose.
    Lead(LeaderCommand),
    /// A linearizable read.
    Read(Read<C>),
    /// A message of another member.
    Peer(Message),
    /// Messages to a member do not get through.
    Unreachable(MemberId),
    /// A snapshot's transfer ended.
    SnapshotSent(MemberId, bool),
    /// A snapshot for a member was made.
    SnapshotReady(MemberId, SnapshotMeta),
    /// No snapshot could be made for a member.
    SnapshotFailed(MemberId),
    /// Old entries that were read from the log.
    LogRead(Vec<Entry>),
    /// A change of membership, under the id that its caller waits for.
    Change {
        /// The id.
        id: u64,
        /// The change.
        change: Change,
    },
    /// The change of membership in an entry was applied, or found invalid. Its caller is answered
    /// when raft counts the new members.
    Membership(LogIndex, ConfChange, Option<C::Reply<Result<Answer, EtcdError>>>),
    /// Whether a learner may be promoted.
    CheckLearner(MemberId, C::Reply<Result<(), NotReady>>),
    /// Hand leadership to a member, and answer whether that was begun.
    Transfer(MemberId, C::Reply<Result<(), EtcdError>>),
    /// Ask the leader to hand its leadership to this member, then answer.
    TakeOver(C::Reply<()>),
    /// Hand leadership to the best follower that is connected, then answer.
    HandOver(C::Reply<()>),
    /// Another loop made progress: look at [`Progress`].
    Wake,
    /// End the loop.
    Stop,
}

/// Settings of a [`ConsensusLoop`].
#[derive(Clone, Debug)]
pub struct ConsensusLoopConfig {
    /// Time between two ticks of raft's clock.
    pub tick: Duration,
    /// Inputs that one round takes in.
    pub round_inputs_max: usize,
    /// Bytes of proposals after which a round takes in no more, as far as single proposals allow.
    pub round_bytes_max: usize,
    /// Whether a member that votes alone stands for election at once when it starts.
    pub campaign_alone: bool,
    /// Whether a member asks for pre-votes as soon as it has applied its log, unless it has heard a leader by then.
    pub hastens_first_election: bool,
}

impl ConsensusLoopConfig {
    /// The usual settings.
    #[must_use]
    pub fn new(tick: Duration) -> Self {
        Self {
            tick,
            round_inputs_max: 4_096,
            round_bytes_max: 8 << 20,
            campaign_alone: true,
            hastens_first_election: false,
        }
    }
}

/// What the other loops have done so far. Numbers only grow.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// The highest append number that is durable.
    pub persisted: u64,
    /// The newest entry that was applied.
    pub applied: LogIndex,
    /// The newest entry that the store holds durably.
    pub flushed: LogIndex,
    /// A quarantined member leads only to hand over.
    pub is_quarantined: bool,
}

/// An answer of the consensus loop.
#[derive(Debug)]
pub enum ConsensusAnswer<C: Replies> {
    /// The proposal with this id did not enter the log; but see [`ConsensusLoop::set_fast_failover`].
    Refused(u64, EtcdError),
    /// The read may not go on.
    ReadRefused(Read<C>, EtcdError),
    /// Raft took over the change of membership in an entry, and counts these members now.
    Membership {
        /// The entry.
        index: LogIndex,
        /// The members that raft counts now.
        counted: Result<ConfState, ApplyConfChangeError>,
        /// The caller, if it is one of this member.
        reply: Option<C::Reply<Result<Answer, EtcdError>>>,
    },
    /// Whether a learner may be promoted.
    Learner(C::Reply<Result<(), NotReady>>, Result<(), NotReady>),
    /// Whether leadership is being handed to the member that was named.
    Transfer(C::Reply<Result<(), EtcdError>>, Result<(), EtcdError>),
    /// The request for leadership was sent to the leader.
    TakeOver(C::Reply<()>),
    /// Leadership is being handed to this member, or stays.
    HandOver(C::Reply<()>, Option<MemberId>),
}

/// What carries out the decisions of the consensus loop.
pub trait ConsensusDriver<C: Replies> {
    /// Answers a caller.
    fn answer(&mut self, answer: ConsensusAnswer<C>);
    /// The leader or the term changed.
    fn leadership_changed(&mut self, leadership: Leadership);
    /// Everything up to `index` is committed.
    fn committed(&mut self, index: LogIndex);
    /// The newest entry that was applied, as of now.
    fn applied(&self) -> LogIndex;
    /// Sends messages to other members.
    fn send(&mut self, messages: Vec<Message>);
    /// Hands an input to the log loop.
    fn log(&mut self, input: LogInput);
    /// Hands an input to the apply loop.
    fn apply(&mut self, input: ApplyInput<C>);
    /// Lets reads look at the store.
    fn release(&mut self, reads: Vec<Read<C>>);
}

/// The end of a round: what follows from its inputs.
#[derive(Debug)]
#[must_use]
pub struct Round<C: Replies> {
    /// What the node wants done.
    pub effects: Effects<Read<C>>,
    /// Whether raft's clock ticked.
    pub has_ticked: bool,
    /// Whether this member leads and its heartbeats left later than by one whole tick.
    pub is_heartbeat_late: bool,
    committed: LogIndex,
    is_quarantined: bool,
    answers: Vec<ConsensusAnswer<C>>,
}

impl<C: Replies> Round<C> {
    /// Carries out the effects of the round. The order of these steps matters.
    pub fn carry_out(self, driver: &mut impl ConsensusDriver<C>) {
        let Self { effects, committed, is_quarantined, answers, .. } = self;
        for answer in answers {
            driver.answer(answer);
        }
        if let Some(leadership) = effects.leadership {
            driver.leadership_changed(leadership);
            // Before the entries of the new term: the apply loop starts the clocks of leases at the
            // first entry of a term that this member leads. The leases of a quarantined one may be wrong.
            let is_leader = leadership.is_leader && !is_quarantined;
            driver.apply(ApplyInput::Lead(Leadership { is_leader, ..leadership }));
        }
        driver.committed(committed);
        // Before the log: followers write the entries while this member writes its own copy.
        // Messages that need a sync first are in `append.then_send`.
        if !effects.send.is_empty() {
            driver.send(effects.send);
        }
        for append in effects.append {
            driver.log(LogInput::Append(append));
        }
        if !effects.apply.is_empty() {
            driver.apply(ApplyInput::Work(effects.apply));
        }
        // A read confirmed at index 12 must see entry 12. If only 10 is applied, an answer now
        // could miss a write that another member has acknowledged.
        let applied = driver.applied();
        for (index, reads) in effects.reads {
            if index <= applied {
                driver.release(reads);
            } else {
                // The queue keeps the order, so the entries that these reads wait for come first.
                driver.apply(ApplyInput::Reads(index, reads));
            }
        }
        for read in effects.interrupted {
            driver.answer(ConsensusAnswer::ReadRefused(read, EtcdError::LeaderChanged));
        }
        for to in effects.snapshots_wanted {
            driver.apply(ApplyInput::Snapshot(to));
        }
        if !effects.read_log.is_empty() {
            driver.log(LogInput::Read(effects.read_log));
        }
        if let Some(upto) = effects.compact_log {
            driver.log(LogInput::Compact(upto));
        }
    }
}

/// Drives a [`Node`] in rounds: [`ConsensusLoop::take`] for each input that waits, until
/// [`ConsensusLoop::is_full`]; then [`ConsensusLoop::finish_round`], also without an input when
/// [`ConsensusLoop::next_tick`] has come.
#[derive(Debug)]
pub struct ConsensusLoop<C: Replies> {
    config: ConsensusLoopConfig,
    node: Node<Read<C>>,
    /// Inputs of this round.
    inputs: usize,
    /// Proposals of this round, and their bytes.
    proposals: Vec<(u64, Bytes)>,
    proposal_bytes: usize,
    /// Proposals that wait for a leader, oldest first.
    parked: VecDeque<(u64, Bytes)>,
    /// Changes of membership that did not enter the log yet, oldest first.
    changes: Vec<(u64, Change)>,
    answers: Vec<ConsensusAnswer<C>>,
    /// The progress of the other loops that the node knows of.
    reported: Progress,
    /// An append that nothing waits for; see [`ConsensusLoop::defer_appends`].
    deferred: Option<Append>,
    next_tick: Duration,
    has_campaigned: bool,
    /// See [`ConsensusLoopConfig::hastens_first_election`].
    should_hasten_election: bool,
    lease_clock: LeaseClock,
    /// Ticks for which the lease clock still waits for [`ConsensusLoop::serves_clients`].
    starting_ticks: usize,
    has_lost_entries: bool,
    failover: Failover<C>,
}

impl<C: Replies> ConsensusLoop<C> {
    /// A loop whose first tick comes at `next_tick`. Times are those of one monotonic clock.
    ///
    /// It keeps `lease_clock` running while this member leads and can renew leases. The entries that it encodes itself
    /// name their `authors`.
    #[must_use]
    pub fn new(
        config: ConsensusLoopConfig,
        node: Node<Read<C>>,
        lease_clock: LeaseClock,
        authors: Option<Arc<dyn Authors>>,
        next_tick: Duration,
    ) -> Self {
        let mut node = node.in_loop(authors);
        Self {
            has_campaigned: !config.campaign_alone,
            should_hasten_election: config.hastens_first_election,
            starting_ticks: START_TIMEOUTS_MAX * node.replica().election_ticks(),
            config,
            node,
            inputs: 0,
            proposals: Vec::new(),
            proposal_bytes: 0,
            parked: VecDeque::new(),
            changes: Vec::new(),
            answers: Vec::new(),
            reported: Progress::default(),
            deferred: None,
            next_tick,
            lease_clock,
            has_lost_entries: false,
            failover: Failover::default(),
        }
    }

    /// The node, for looking at.
    #[must_use]
    pub fn node(&self) -> &Node<Read<C>> {
        &self.node
    }

    /// The progress of the other loops that the node knows of. They may have got further since.
    #[must_use]
    pub fn reported(&self) -> Progress {
        self.reported
    }

    /// When a round is to end at the latest.
    #[must_use]
    pub fn next_tick(&self) -> Duration {
        self.next_tick
    }

    /// Makes every new member begin with a snapshot. Call it in each round if the cluster is or was open
    /// to etcd: a log does not show by which rules it begins, and etcd knows only its own.
    pub fn withhold_first_entry(&mut self) {
        self.node.withhold_first_entry();
    }

    /// Continues an erasure, if there is one. Call it before each round with a tick.
    pub fn erase_log(&mut self, erasure: &crate::log::erasure::LogErasure) {
        self.node.erase_log(erasure);
    }

    /// See [`Node::set_priorities`]. Call it before each round with a tick.
    pub fn set_priorities(&mut self, priorities: drystone_types::LeaderPriorities) {
        self.node.set_priorities(priorities);
    }

    /// See [`Node::set_unreachable_voters`].
    pub fn set_unreachable_voters(&mut self, count: usize) {
        self.node.set_unreachable_voters(count);
    }

    /// See [`Node::set_bytes_arrived`]. Call it before each round with a tick.
    pub fn set_bytes_arrived(&mut self, bytes: u64) {
        self.node.set_bytes_arrived(bytes);
    }

    /// See [`Node::set_apply_progress`]. Call it before each round with a tick.
    pub fn set_apply_progress(&mut self, progress: u64) {
        self.node.set_apply_progress(progress);
    }

    /// This member has finished starting, so clients can reach it with their renewals.
    pub fn serves_clients(&mut self) {
        self.starting_ticks = 0;
    }

    /// Takes a renewal into the round; see [`Node::confirm_renewal`]. It is answered like [`Input::Read`].
    pub fn confirm_renewal(&mut self, leases: Vec<LeaseId>, renewal: Read<C>) {
        if let Err(renewal) = self.node.confirm_renewal(leases, renewal) {
            self.answers
                .push(ConsensusAnswer::ReadRefused(renewal, EtcdError::RequestTooManyRequests));
        }
    }

    /// See [`Node::campaign`].
    pub fn campaign(&mut self) {
        self.node.campaign();
    }

    /// True when the round has enough inputs. It must end then, so that the first ones do not wait
    /// long.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.inputs >= self.config.round_inputs_max
            || self.proposal_bytes >= self.config.round_bytes_max
    }

    /// Takes one input into the round.
    ///
    /// # Errors
    /// [`StepError::SecondProcess`]: the member must end, since another process runs from a copy
    /// of its data. [`StepError::UnknownLeader`]: it must end, since its data is not its cluster's.
    pub fn take(&mut self, input: Input<C>) -> Result<(), StepError> {
        self.inputs += 1;
        match input {
            Input::Propose { id, data } => {
                self.proposal_bytes += data.len();
                self.proposals.push((id, data));
            }
            Input::Lead(command) => {
                // The apply loop repeats the command if it is still due.
                if let Err(error) = self.node.propose_as_leader(command) {
                    tracing::debug!(%error, "failed to propose a leader's command");
                }
            }
            Input::Read(read) => self.read(read),
            Input::Peer(Message { kind: MessageKind::Unreachable, from, .. }) => {
                self.node.disconnected(from)
            }
            Input::Peer(message) => return self.receive(message),
            Input::Unreachable(id) => self.node.unreachable(id),
            Input::SnapshotSent(id, delivered) => self.node.snapshot_sent(id, delivered),
            Input::SnapshotReady(to, meta) => {
                if let Err(error) = self.node.snapshot_ready(to, meta) {
                    tracing::info!(%to, %error, "discarded a snapshot for a member instead of sending it");
                }
            }
            Input::SnapshotFailed(to) => self.node.snapshot_failed(to),
            Input::LogRead(entries) => self.node.log_read(entries),
            Input::Change { id, .. } if self.changes.len() >= CHANGES_MAX => {
                self.refuse(id, EtcdError::RequestTooManyRequests);
            }
            Input::Change { id, change } => self.changes.push((id, change)),
            Input::Membership(index, change, reply) => {
                let counted = self.node.membership_changed(index, &change);
                self.answers.push(ConsensusAnswer::Membership { index, counted, reply });
            }
            Input::CheckLearner(id, reply) => {
                let checked = self.node.check_learner(id);
                self.answers.push(ConsensusAnswer::Learner(reply, checked));
            }
            Input::Transfer(to, reply) => {
                let begun = self.node.transfer_leader(to).map_err(|error| match error {
                    LeadError::NotVoter(_) => EtcdError::BadLeaderTransferee,
                    _ => EtcdError::NotLeader,
                });
                self.answers.push(ConsensusAnswer::Transfer(reply, begun));
            }
            Input::TakeOver(reply) => {
                self.node.ask_for_leadership();
                self.answers.push(ConsensusAnswer::TakeOver(reply));
            }
            Input::HandOver(reply) => {
                let to = self.node.hand_over();
                self.answers.push(ConsensusAnswer::HandOver(reply, to));
            }
            Input::Wake | Input::Stop => {}
        }
        Ok(())
    }

    fn read(&mut self, read: Read<C>) {
        if let Err(read) = self.node.read(read) {
            self.answers
                .push(ConsensusAnswer::ReadRefused(read, EtcdError::RequestTooManyRequests));
        }
    }

    fn park_forwarded(&mut self, message: Message) {
        if message.entries.iter().any(|entry| entry.term.0 != 0) {
            // It is bound to this term, and must not become a proposal of this member in another.
            self.failover.keep_forwarded(message);
        } else if self.parked.len() + message.entries.len() <= PARKED_MAX {
            let commands = message.entries.into_iter().filter(|it| it.kind == EntryKind::Normal);
            self.parked.extend(commands.map(|entry| (0, entry.data)));
        }
    }

    fn receive(&mut self, message: Message) -> Result<(), StepError> {
        let from = message.from;
        // Copied first, because raft consumes the message even if it refuses it.
        let forwarded = (message.kind == MessageKind::Propose).then(|| message.clone());
        match self.node.receive(message) {
            Ok(()) => Ok(()),
            // The protocol has no answer for a refused proposal, so the clients of the follower
            // that forwarded it would wait until their timeout. Keep it for the next leader
            // instead.
            Err(StepError::Propose(ProposeError::NoLeader | ProposeError::Transferring)) => {
                forwarded.into_iter().for_each(|message| self.park_forwarded(message));
                Ok(())
            }
            // A follower can apply a change before its leader does, and send the next one at once.
            Err(StepError::Propose(ProposeError::ConfChangePending))
                if forwarded.as_ref().is_some_and(|it| self.keeps_voters(it)) =>
            {
                mark!("member.forwarded_change_kept");
                forwarded.into_iter().for_each(|message| self.failover.keep_forwarded(message));
                Ok(())
            }
            Err(error @ (StepError::SecondProcess { .. } | StepError::UnknownLeader { .. })) => {
                Err(error)
            }
            Err(error) => {
                tracing::warn!(%from, %error, "rejected a message from a peer");
                Ok(())
            }
        }
    }

    /// Whether a proposal is one membership change that leaves the voters as they are. No other change may wait:
    /// its sender may have checked the quorum without knowing of the change before it.
    fn keeps_voters(&mut self, proposal: &Message) -> bool {
        let [entry] = &proposal.entries[..] else { return false };
        ConfChange::decode(&entry.data).is_ok_and(|change| match change.kind {
            ConfChangeKind::AddLearnerNode | ConfChangeKind::UpdateNode => true,
            ConfChangeKind::RemoveNode => {
                self.node.replica().conf_state().learners.contains(&change.member)
            }
            ConfChangeKind::AddNode => false,
        })
    }

    /// Ends the round at the time `now`. `is_waiting` returns whether the caller of an id still
    /// waits. Delayed proposals whose callers have given up are dropped.
    pub fn finish_round(
        &mut self,
        now: Duration,
        progress: Progress,
        is_waiting: impl Fn(u64) -> bool,
    ) -> Round<C> {
        (self.inputs, self.proposal_bytes) = (0, 0);
        // First, because applied entries make room for new ones.
        if progress.applied > self.reported.applied {
            self.node.applied(progress.applied);
        }
        self.resume_requests(&is_waiting);
        self.propose();
        self.propose_changes(&is_waiting);
        // Before the effects are collected: a sync may have committed entries.
        if progress.persisted > self.reported.persisted {
            self.node.persisted(progress.persisted);
        }
        if progress.is_quarantined != self.reported.is_quarantined {
            self.node.set_quarantined(progress.is_quarantined);
        }
        self.reported = progress;
        let has_ticked = now >= self.next_tick;
        let mut is_heartbeat_late = false;
        if has_ticked {
            let leads = self.node.leadership().is_leader;
            is_heartbeat_late = leads && now > self.next_tick + self.config.tick;
            self.node.tick();
            self.tick_lease_clock(now);
            self.tick_failover(&is_waiting);
            // After a failed transfer this member leads again, without a change of leadership that
            // would trigger this below.
            self.propose_parked(&is_waiting);
            self.node.flushed(progress.flushed);
            // After a pause of this thread, the missed ticks are skipped. Otherwise a burst of
            // ticks would start an election before the waiting heartbeats are read.
            self.next_tick = (self.next_tick + self.config.tick).max(now);
        }
        self.has_campaigned = self.has_campaigned || self.node.campaign_alone();
        if self.should_hasten_election && has_ticked && self.node.replica().could_lead() {
            self.should_hasten_election = false;
            self.node.replica().hasten_first_election();
        }
        let mut effects = self.node.effects();
        self.failover.after_effects(&mut effects);
        self.defer_appends(&mut effects.append, has_ticked);
        if effects.leadership.is_some() {
            // The effects of this round are already collected: these leave with the next one.
            self.propose_parked(&is_waiting);
        }
        self.log_lost_entries();
        Round {
            effects,
            has_ticked,
            is_heartbeat_late,
            committed: self.node.committed(),
            is_quarantined: progress.is_quarantined,
            answers: std::mem::take(&mut self.answers),
        }
    }

    fn tick_lease_clock(&mut self, now: Duration) {
        if !self.node.can_confirm_renewals() {
            return;
        }
        match self.starting_ticks {
            0 => self.lease_clock.wind(now, self.config.tick * LEASE_CLOCK_TICKS),
            _ => self.starting_ticks -= 1,
        }
    }

    /// Keeps back an append that has no more than a new commit index, until the next append or tick.
    /// The log would only buffer it, and two threads would be woken for that.
    fn defer_appends(&mut self, appends: &mut Vec<Append>, has_ticked: bool) {
        if let Some(first) = appends.first_mut()
            && let Some(deferred) = self.deferred.take()
        {
            // A hard state replaces the one before it. Commit index 7 was deferred: an append
            // without a hard state carries it along, and one with commit index 9 supersedes it.
            first.hard_state = first.hard_state.or(deferred.hard_state);
        }
        if has_ticked {
            appends.extend(self.deferred.take());
        } else if let [append] = appends.as_slice()
            && !append.must_sync
            && append.snapshot.is_none()
            && append.entries.is_empty()
            && append.then_send.is_empty()
        {
            self.deferred = appends.pop();
        }
    }

    /// Ends the loop. Returns what the log lacks to know the last commit index; it may be dropped, as
    /// in a crash.
    #[must_use]
    pub fn stop(self) -> Option<LogInput> {
        self.deferred.map(LogInput::Append)
    }

    /// Proposes what the round gathered: together if raft has room for all, else one by one.
    fn propose(&mut self) {
        if self.proposals.is_empty() {
            return;
        }
        let batch = self.proposals.iter().map(|(_, data)| data.clone()).collect();
        let term = self.node.replica().term();
        if self.node.propose_batch(batch).is_ok() {
            for (id, data) in self.proposals.drain(..) {
                self.failover.proposed(id, term, Proposal::Command(data));
            }
            return;
        }
        // A refused batch left nothing in the log, so no proposal is duplicated here. One that is
        // too large then fails alone.
        let mut proposals = std::mem::take(&mut self.proposals);
        for (id, data) in proposals.drain(..) {
            match self.node.propose(data.clone()) {
                Ok(()) => self.failover.proposed(id, term, Proposal::Command(data)),
                Err(error) => self.not_proposed(id, data, &error),
            }
        }
        // Keeps the allocation for the next round.
        self.proposals = proposals;
    }

    fn not_proposed(&mut self, id: u64, data: Bytes, error: &ProposeError) {
        let refusal = match error {
            ProposeError::NoLeader | ProposeError::Transferring
                if self.parked.len() < PARKED_MAX =>
            {
                self.parked.push_back((id, data));
                return;
            }
            ProposeError::NoLeader | ProposeError::Transferring | ProposeError::Full => {
                EtcdError::RequestTooManyRequests
            }
            ProposeError::TooLarge { .. } => EtcdError::RequestTooLarge,
            _ => EtcdError::ProposalDropped,
        };
        self.refuse(id, refusal);
    }

    fn refuse(&mut self, id: u64, error: EtcdError) {
        // Id 0 means that no caller waits.
        if id != 0 {
            self.answers.push(ConsensusAnswer::Refused(id, error));
        }
    }

    /// Proposes what waited for a leader, once there is one.
    fn propose_parked(&mut self, is_waiting: &impl Fn(u64) -> bool) {
        if self.parked.is_empty() || self.node.leadership().leader.is_none() {
            return;
        }
        // Forwarded commands have id 0: only the member that forwarded them knows their callers.
        let parked = self.parked.drain(..);
        self.proposals.extend(parked.filter(|(id, _)| *id == 0 || is_waiting(*id)));
        self.propose();
    }

    /// Proposes changes of membership, as far as raft takes them: one at a time. What did not
    /// enter the log is tried again in the next round.
    fn propose_changes(&mut self, is_waiting: &impl Fn(u64) -> bool) {
        let Self { changes, node, answers, failover, .. } = self;
        changes.retain(|(id, change)| {
            if !is_waiting(*id) {
                return false;
            }
            match node.propose_conf_change(*id, change) {
                Ok(()) => {
                    failover.proposed(
                        *id,
                        node.replica().term(),
                        Proposal::Change(change.clone().into()),
                    );
                    false
                }
                Err(ProposeError::TooLarge { .. } | ProposeError::Empty) => {
                    answers.push(ConsensusAnswer::Refused(*id, EtcdError::RequestTooLarge));
                    false
                }
                Err(error) => {
                    tracing::trace!(%error, "postponed a membership change");
                    true
                }
            }
        });
    }

    /// Logs when this member begins to lack entries that it had acknowledged, and when it has them
    /// again.
    fn log_lost_entries(&mut self) {
        if self.node.has_lost_entries() == self.has_lost_entries {
            return;
        }
        self.has_lost_entries = !self.has_lost_entries;
        if self.has_lost_entries {
            tracing::error!(
                "this member is missing entries that it had acknowledged: either it is being \
                 repaired, its data is an old copy, or its disk lost writes. This member will not \
                 vote until a leader has resent the entries. If there is no leader, start the \
                 members that are down. If those members are permanently lost, use \
                 --force-new-cluster to start the member that has the newest data"
            );
        } else {
            tracing::info!(
                "this member has recovered all acknowledged entries and is voting again"
            );
        }
    }
}
