//! The consensus side of a member: inputs in, effects out.

mod commit;
mod decisions;
mod effects;
mod erasure;
mod hand_over;
mod last_resort;
mod peers;
mod priority;
mod progress;
mod quarantine;
mod renewals;
mod snapshots;
mod stall;
mod watchdog;

pub use effects::{Append, Effects, Leadership, Work};
pub use watchdog::StalledTicks;

use crate::lead::LeaderCommand;
use crate::learner::{NotReady, is_ready};
use crate::reads::Reads;
use crate::revokes::PendingRevokes;
use bytes::Bytes;
use commit::HeldWork;
use decisions::Waiter;
use drystone_machine::Change;
use drystone_probe::{mark, mutant};
use drystone_raft::{
    ApplyConfChangeError, ConfChange, LeadError, Message, MessageKind, ProposeError, Ready,
    Replica, Role, Status, StepError,
};
use drystone_types::{ConfState, Entry, LogIndex, MemberId};
use hand_over::HandOver;
use peers::{Connected, Report};
use priority::Preference;
use renewals::PendingEffects;
use snapshots::Transfer;
use stall::Stall;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use watchdog::{Notice, Watchdog};

/// Of the entries that no peer is known to need, this share of [`NodeConfig::log_bytes_max`] stays in
/// memory. After a change of leader, it spares peers that are a little behind a read from disk.
const LOG_PER_REPLICATED: u64 = 16;
/// Those entries stay for at most so many ticks, so that their memory follows the rate of writes.
const REPLICATED_TICKS_MAX: usize = 50;

/// Settings of a [`Node`].
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Entries that the log keeps behind the flushed index, for followers that are slow.
    pub catchup_entries: u64,
    /// Linearizable reads that may wait at once.
    pub reads_max: usize,
    /// Ticks after which an unanswered read index round is repeated (etcd: 500 ms).
    pub read_retry_ticks: usize,
    /// Must differ between two runs of a member; see [`Node::read`].
    pub first_read_context: u64,
    /// Ticks of silence after which a member that got a snapshot is not waited for any more
    /// (etcd: 30 s). Until it has caught up the log is kept for it.
    pub snapshot_hold_ticks: usize,
    /// Bytes of applied log that are kept for slow followers, and at most in memory. Older entries stay
    /// on disk only for as long as a member that gets a snapshot needs them.
    pub log_bytes_max: u64,
    /// The limit that this member's additions of learners carry. Without one, the fallback
    /// [`EntrySettings`](drystone_machine::EntrySettings) apply, as to the entries of etcd.
    pub learners_max: Option<usize>,
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self {
            catchup_entries: 5_000,
            reads_max: 65_536,
            read_retry_ticks: 5,
            first_read_context: 1,
            snapshot_hold_ticks: 300,
            log_bytes_max: 64 << 20,
            learners_max: None,
        }
    }
}

/// One replica with the reads that wait on it and the log it may drop.
///
/// `R` identifies a waiting read; the node only returns it.
#[derive(Debug)]
pub struct Node<R> {
    config: NodeConfig,
    replica: Replica,
    reads: Reads<Waiter<R>>,
    leadership: Leadership,
    applied: LogIndex,
    /// `applied` at each of the last [`REPLICATED_TICKS_MAX`] ticks, oldest first.
    applied_at_ticks: VecDeque<LogIndex>,
    committed: LogIndex,
    flushed: LogIndex,
    compacted: LogIndex,
    pending: Effects<R>,
    served: VecDeque<(LogIndex, Vec<R>)>,
    /// Members that a snapshot is made for or sent to, and how far it is.
    snapshots_under_way: BTreeMap<MemberId, Transfer>,
    /// Snapshots that could not be made since the last one that could.
    snapshots_failed: u64,
    /// Revokes of leases that are in the log and not applied yet; only while this member leads.
    revokes: PendingRevokes,
    lease_effects: PendingEffects,
    /// Decisions that wait for a quorum.
    unconfirmed: usize,
    /// Decisions that a quorum has confirmed and that are not in the log yet, oldest first.
    decided: Vec<LeaderCommand>,
    /// Whether the log and the apply side make progress.
    stall: Stall,
    watchdog: Watchdog,
    /// Work for the apply side that waits for a durable commit index.
    held: HeldWork,
    is_quarantined: bool,
    /// The ticks since this member has last led or had a message from a leader.
    leaderless_ticks: usize,
    connected: Connected,
    hand_over: Option<HandOver>,
    preference: Preference,
    authors: Option<Arc<dyn Authors>>,
}

/// Knows who is behind the entries that a node encodes itself: changes of membership, and the ends of leases.
pub trait Authors: std::fmt::Debug + Send + Sync {
    /// Appends the [`Author`](drystone_machine::Author) of a request. Request 0 is the member's own.
    fn append_author(&self, request: u64, data: &mut Vec<u8>);
}

impl<R> Node<R> {
    /// A node over a replica that was restored; `applied` is what the store holds and
    /// `flushed` what of it survives a power cut.
    #[must_use]
    pub fn new(
        config: NodeConfig,
        mut replica: Replica,
        applied: LogIndex,
        flushed: LogIndex,
    ) -> Self {
        replica.wait_for_all_voters();
        let reads =
            Reads::new(config.first_read_context, config.reads_max, config.read_retry_ticks);
        Self {
            config,
            held: HeldWork::new(replica.commit()),
            replica,
            reads,
            leadership: Leadership::default(),
            applied,
            applied_at_ticks: vec![LogIndex(0); REPLICATED_TICKS_MAX].into(),
            committed: applied,
            flushed,
            compacted: LogIndex(0),
            pending: Effects::default(),
            served: VecDeque::new(),
            snapshots_under_way: BTreeMap::new(),
            snapshots_failed: 0,
            revokes: PendingRevokes::default(),
            lease_effects: PendingEffects::default(),
            unconfirmed: 0,
            decided: Vec::new(),
            stall: Stall::new(applied),
            watchdog: Watchdog::default(),
            is_quarantined: false,
            leaderless_ticks: 0,
            connected: Connected::default(),
            hand_over: None,
            preference: Preference::default(),
            authors: None,
        }
    }

    /// Hands this node to its loop, in which the entries that it encodes name their `authors`.
    pub(crate) fn in_loop(self, authors: Option<Arc<dyn Authors>>) -> Self {
        Self { authors, ..self }
    }

    fn with_author(&self, request: u64, data: Bytes) -> Bytes {
        let Some(authors) = &self.authors else { return data };
        let mut data = Vec::from(data);
        authors.append_author(request, &mut data);
        drystone_machine::seal::finish(&mut data);
        data.into()
    }

    /// One tick of raft's clock has passed.
    ///
    /// A leader whose log, apply side or commits make no progress for one and a half election timeouts
    /// transfers leadership, provided that its followers are much faster and can elect one of themselves.
    /// If it stays, they try to elect another one. While its own log or apply side is stalled, a member
    /// does not take over leadership. It campaigns only if its log works and the others cannot elect a leader.
    pub fn tick(&mut self) {
        self.count_leaderless_tick();
        self.tick_hand_over();
        self.check_for_stalls();
        self.tick_watchdog();
        self.hold_back();
        let leads = self.replica.role() == Role::Leader;
        if leads && (self.is_quarantined || self.is_replaceable()) {
            self.give_up_leadership();
        }

        self.tick_priorities();
        self.replica.tick();
        self.age_snapshots();
        self.applied_at_ticks.pop_front();
        self.applied_at_ticks.push_back(self.applied);
        if let Some(context) = self.reads.tick() {
            self.request_index(context);
        }
    }

    /// Takes a message of another member. One that no correct member could have sent is
    /// refused.
    ///
    /// # Errors
    /// [`StepError`]; log a warning with the sender. After [`StepError::SecondProcess`] and
    /// [`StepError::UnknownLeader`] the member must end.
    pub fn receive(&mut self, message: Message) -> Result<(), StepError> {
        use MessageKind::{Append, AppendResponse, Heartbeat, HeartbeatResponse, VoteResponse};
        if self.is_request_to_hand_over(&message) {
            self.hand_over();
            return Ok(());
        }
        if self.replica.is_request_for_deciding_vote(&message) {
            self.support_challenger(message.from);
            return Ok(());
        }

        let Message { from, kind, .. } = message;
        let report = Report::of(&message);
        let notice = (kind == Heartbeat && message.term >= self.replica.term())
            .then(|| Notice::of(&message));
        if kind == VoteResponse {
            self.accept_vote();
        }
        let stepped = self.replica.step(message);
        if kind == VoteResponse {
            self.hold_back();
        }
        stepped?;

        // Raft takes responses only from members, so their number is bounded.
        if matches!(kind, AppendResponse | HeartbeatResponse | VoteResponse) {
            self.connected.responded(from, report);
        }
        // A follower that does not campaign goes on naming its last leader. If that one has restarted, it
        // asks for votes, and that must not count as a sign of a leader.
        if matches!(kind, Append | Heartbeat) && self.replica.leader() == Some(from) {
            self.saw_leader();
            if let Some(notice) = notice {
                self.heard_notice(notice);
            }
        }
        Ok(())
    }

    /// Proposes a command. It is not durable, and may yet be lost: only its application
    /// answers it.
    ///
    /// # Errors
    /// [`ProposeError`] when it certainly did not enter the log.
    pub fn propose(&mut self, data: Bytes) -> Result<(), ProposeError> {
        self.propose_decided();
        self.replica.propose(data)
    }

    /// Proposes commands together, all or none.
    ///
    /// # Errors
    /// [`ProposeError`] when none entered the log.
    pub fn propose_batch(&mut self, batch: Vec<Bytes>) -> Result<(), ProposeError> {
        self.propose_decided();
        if mutant!("member.proposal_duplicated") && !self.leadership.is_leader {
            self.replica.propose_batch(batch.clone())?;
        }
        self.replica.propose_batch(batch)
    }

    /// Proposes a change of the membership under the id `request`. Like a command it may yet be
    /// lost, and is answered when it is applied. Call [`Node::membership_changed`] then.
    ///
    /// # Errors
    /// [`ProposeError`] when it certainly did not enter the log. A leader takes none while an
    /// earlier one is not applied ([`ProposeError::ConfChangePending`]).
    pub fn propose_conf_change(
        &mut self,
        request: u64,
        change: &Change,
    ) -> Result<(), ProposeError> {
        let change =
            ConfChange::decode(&change.encode_with_limit(request, self.config.learners_max))
                .expect("what the machine writes is raftpb's");
        let data = self.with_author(request, change.encode());
        self.replica.propose_encoded_conf_change(data)
    }

    /// Checks, on the leader, whether a learner may be promoted: it must have nine tenths of the
    /// log.
    ///
    /// # Errors
    /// [`NotReady`] with the reason.
    pub fn check_learner(&self, id: MemberId) -> Result<(), NotReady> {
        let status = self.replica.status();
        if status.role != Role::Leader {
            return Err(NotReady::NotLeader);
        }
        let learner = status.peers.iter().find(|peer| peer.id == id);
        let learner = learner.ok_or(NotReady::Unknown(id))?;
        let leader = status.peers.iter().find(|peer| peer.id == status.id);
        let held = leader.map_or(status.persisted, |leader| leader.matched);
        // In etcd's order: a voter that lags gets the error of a learner that lags.
        match (is_ready(learner.matched, held), learner.learner) {
            (false, _) => Err(NotReady::Behind(id)),
            (true, false) => Err(NotReady::NotLearner(id)),
            (true, true) => Ok(()),
        }
    }

    /// Begins to hand leadership to `to`. It is done when [`Node::leadership`] shows it, or given
    /// up after an election timeout; proposals are refused meanwhile.
    ///
    /// # Errors
    /// [`LeadError`] when this member does not lead, or `to` does not vote.
    pub fn transfer_leader(&mut self, to: MemberId) -> Result<(), LeadError> {
        self.replica.transfer_leader(to)?;
        self.hand_over = None;
        Ok(())
    }

    /// Asks the leader to hand its leadership to this member. It has no effect when there is no
    /// leader, or this member leads or has no vote: [`Node::leadership`] shows the result.
    pub fn ask_for_leadership(&mut self) {
        let own = self.replica.id();
        let term = self.replica.term();
        if let Some(leader) = self.replica.leader().filter(|leader| *leader != own) {
            let request = Message::new(MessageKind::TransferLeader, own, leader, term);
            self.pending.send.push(request);
        }
    }

    /// Lets a linearizable read wait for a confirmation of leadership that begins after this
    /// call; returns it when too many wait.
    ///
    /// # Errors
    /// The read itself.
    pub fn read(&mut self, read: R) -> Result<(), R> {
        if self.reads.is_full() {
            return Err(read);
        }
        self.reads.add(Waiter::Read(read));
        Ok(())
    }

    /// Everything up to append `number` is durable.
    ///
    /// # Panics
    /// If the log was given no such append.
    pub fn persisted(&mut self, number: u64) {
        assert!(self.stall.log.was_given(number), "append {number} is durable before it was made");
        self.stall.log.done(number);
        self.hold_back();
        self.sync_ended(number);
        self.replica.log_persisted(number);
        self.pending.apply.extend(self.held.release(number));
    }

    /// Everything up to `index` was applied.
    pub fn applied(&mut self, index: LogIndex) {
        if index > self.applied {
            // One tick's entries can take a hundred megabytes. This comes first, because a decision that was made
            // among the new entries may still be on its way here.
            self.release_replicated();
            self.applied = index;
            self.stall.apply.done(index.0);
            self.replica.applied_to(index);
            if mutant!("member.flushed_is_applied") {
                self.flushed(index);
            }
        }
    }

    /// Everything up to `index` is durable in the store, so that the log before it can be compacted,
    /// except for a tail for slow followers. Call it at each tick, also when nothing was flushed.
    ///
    /// While a member gets a snapshot, and until it has caught up from there, the log is not
    /// compacted: the member would need another snapshot, and then another (etcd pauses compaction
    /// likewise).
    pub fn flushed(&mut self, index: LogIndex) {
        debug_assert!(index <= self.committed, "the store flushes only entries that it was given");
        self.flushed = self.flushed.max(index);
        self.release_replicated();
        let released = self.replica.release_log(self.config.log_bytes_max);
        if !self.snapshots_under_way.is_empty() {
            mark!("member.log_held_for_snapshot");
            return;
        }
        let tail = self.flushed.0.saturating_sub(self.config.catchup_entries);
        let keep_from = tail.max(released.min(self.flushed).0);
        let crowded = keep_from > tail;
        // Each compaction costs a little, so it waits until there is a tenth of the tail to drop.
        let step = if crowded { 1 } else { self.config.catchup_entries / 10 + 1 };
        if keep_from >= self.compacted.0 + step {
            mark!("member.log_cut");
            if crowded {
                mark!("member.log_cut_when_crowded");
            }
            self.cut_log(LogIndex(keep_from));
        }
    }

    fn release_replicated(&mut self) {
        // A decision that waits is checked against the entries since it was made, or else dropped.
        if self.unconfirmed == 0 && self.decided.is_empty() {
            let bytes_max = self.config.log_bytes_max / LOG_PER_REPLICATED;
            self.replica.release_replicated(self.applied_at_ticks[0], bytes_max);
        }
    }

    fn cut_log(&mut self, upto: LogIndex) {
        assert!(upto <= self.flushed, "the log keeps all that the store has not flushed");
        self.compacted = upto;
        self.replica.compact_log(upto);
        self.pending.compact_log = Some(upto);
    }

    /// Makes every new member begin with a snapshot, until the next start.
    pub(crate) fn withhold_first_entry(&mut self) {
        self.replica.compact_log(LogIndex(1));
    }

    /// Takes entries that [`Effects::read_log`] requested, as many as were read; none when they are
    /// gone.
    pub fn log_read(&mut self, entries: Vec<Entry>) {
        self.replica.entries_read(entries);
    }

    /// The change of membership in entry `index` was applied; [`ConfChange::nothing`] when the
    /// machine refused it.
    ///
    /// # Errors
    /// [`ApplyConfChangeError`] when it would leave no voter.
    pub fn membership_changed(
        &mut self,
        index: LogIndex,
        change: &ConfChange,
    ) -> Result<ConfState, ApplyConfChangeError> {
        self.replica.apply_conf_change(index, change)
    }

    /// Whether so many entries wait to be applied that this member, as a follower, accepts no more.
    #[must_use]
    pub fn has_apply_backlog(&self) -> bool {
        self.replica.has_apply_backlog()
    }

    /// For what needs nothing else of the node.
    pub(crate) fn replica(&mut self) -> &mut Replica {
        &mut self.replica
    }

    /// Messages to `to` do not get through.
    pub fn unreachable(&mut self, to: MemberId) {
        self.connected.lost(to);
        self.replica.report_unreachable(to);
    }

    /// The connections of `peer` have closed, and no new one can be opened.
    pub(crate) fn disconnected(&mut self, peer: MemberId) {
        self.connected.lost(peer);
        self.replica.report_disconnected(peer);
    }

    /// Campaigns at once if this member is the only voter, instead of waiting for an election
    /// timeout. True when it need not be called again: there is a leader, or there are other voters.
    pub fn campaign_alone(&mut self) -> bool {
        if self.replica.leader().is_some() {
            return true;
        }
        let voters = self.replica.conf_state().voters;
        if voters.is_empty() {
            return false;
        }
        // It is refused until the membership is applied, and tried again then.
        voters != [self.replica.id()] || self.replica.campaign().is_ok()
    }

    /// Starts an election if there is no leader and this member may lead.
    pub fn campaign(&mut self) {
        if self.replica.leader().is_none() {
            let _ = self.replica.campaign();
        }
    }

    /// What raft knows at this moment. Costs a little for each peer.
    #[must_use]
    pub fn status(&self) -> Status {
        self.replica.status()
    }

    /// True while this member neither votes nor leads, because it lacks entries that it had
    /// acknowledged. A leader sends them again.
    #[must_use]
    pub fn has_lost_entries(&self) -> bool {
        self.replica.has_lost_entries()
    }

    /// True when this member is the only voter.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.replica.conf_state().voters == [self.replica.id()]
    }

    /// Who leads, as this member knows it.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.leadership
    }

    /// Whether a proposal would find a leader now. [`Node::leadership`] is as of the last effects.
    #[must_use]
    pub fn has_leader(&self) -> bool {
        self.replica.leader().is_some()
    }

    /// The newest index known to be committed.
    #[must_use]
    pub fn committed(&self) -> LogIndex {
        self.committed
    }

    /// The last entry of the log.
    #[must_use]
    pub fn log_end(&self) -> drystone_types::Applied {
        drystone_types::Applied { index: self.replica.last_index(), term: self.replica.last_term() }
    }

    /// The end of the log, if this member has done its part for all entries: a leader has committed
    /// them, a follower has synced them. Its next proposals then travel with that news.
    #[must_use]
    pub fn settled(&self) -> Option<LogIndex> {
        let done =
            if self.leadership.is_leader { self.committed } else { self.replica.persisted() };
        (done == self.replica.last_index()).then_some(done)
    }

    /// What has to happen now. Call after every round of inputs and carry out all of it;
    /// nothing in it may be dropped but messages.
    pub fn effects(&mut self) -> Effects<R> {
        if let Some(context) = self.reads.start() {
            self.request_index(context);
        }
        loop {
            while let Some(ready) = self.replica.ready() {
                self.take_ready(ready);
                self.notice_leadership();
            }
            self.notice_leadership();
            if !self.propose_decided() {
                break;
            }
        }
        self.pending.reads.extend(self.served.drain(..));
        std::mem::take(&mut self.pending)
    }

    /// Requests a read index. Without a leader the round waits for one, or for its next try.
    fn request_index(&mut self, context: Bytes) {
        if self.answers_alone() {
            let index = self.replica.commit();
            self.confirmed(&context, index);
            return;
        }
        if let Err(error) = self.replica.read_index(context) {
            tracing::trace!(%error, "postponed a read index request");
        }
    }

    /// Whether a mutant lets this leader take its own commit index for the cluster's.
    fn answers_alone(&self) -> bool {
        if !self.leadership.is_leader {
            return false;
        }
        let fresh = || self.replica.term_at(self.replica.commit()) != Some(self.leadership.term);
        mutant!("member.read_without_quorum")
            || (mutant!("member.read_before_first_commit") && fresh())
    }

    fn take_ready(&mut self, mut ready: Ready) {
        self.mark_responses(&mut ready.messages);
        self.mark_responses(&mut ready.messages_after_persist);
        self.mark_heartbeats(&mut ready.messages);
        self.track_snapshots(&ready);
        let needs_log = ready.writes() || !ready.messages_after_persist.is_empty();

        for state in ready.read_states {
            self.confirmed(&state.context, state.index);
        }
        for context in ready.reads_dropped {
            self.reads.dropped(&context);
        }
        self.pending.send.extend(ready.messages);
        self.pending.read_log.extend(ready.entries_wanted);

        if let Some(snapshot) = &ready.snapshot {
            self.committed = self.committed.max(snapshot.index);
            let number = if mutant!("member.install_before_log") { 0 } else { ready.number };
            let install = Work::Install { snapshot: snapshot.clone(), number };
            self.pending.apply.extend(self.held.pass(install, None));
        }

        let syncs_commit = self.held.needs_sync(&ready.committed);
        // Heartbeats and reads do not wake the log.
        if needs_log || syncs_commit {
            self.stall.log.given(ready.number);
            if ready.must_sync {
                self.sync_began(ready.number);
            }
            self.held.appended(ready.number, ready.hard_state);
            self.pending.append.push(Append {
                number: ready.number,
                snapshot: ready.snapshot,
                entries: ready.entries,
                hard_state: ready.hard_state,
                must_sync: ready.must_sync || syncs_commit,
                then_send: ready.messages_after_persist,
            });
        }

        if let (Some(first), Some(last)) = (ready.committed.first(), ready.committed.last()) {
            assert_eq!(
                first.index,
                self.committed.next(),
                "entries are applied in order, each once"
            );
            self.committed = self.committed.max(last.index);
            let after = syncs_commit.then_some(ready.number);
            self.pending.apply.extend(self.held.pass(Work::Entries(ready.committed), after));
        }
        self.stall.apply.given(self.committed.0);
    }

    fn notice_leadership(&mut self) {
        let now = Leadership {
            leader: self.replica.leader().unwrap_or_default(),
            term: self.replica.term(),
            is_leader: self.replica.role() == Role::Leader,
        };
        if now == self.leadership {
            return;
        }
        if now.leader != self.leadership.leader && !self.leadership.leader.is_none() {
            // A round that the old leader was asked to confirm may have died with it, and its
            // answer must not count for the new one (etcd answers "leader changed").
            self.unconfirmed = 0;
            let reads = self.reads.abort().into_iter().filter_map(Waiter::read);
            let before = self.pending.interrupted.len();
            self.pending.interrupted.extend(reads);
            if self.pending.interrupted.len() > before {
                mark!("member.reads_interrupted");
            }
        }
        if self.leadership.is_leader && !now.is_leader {
            mark!("member.leader_stepped_down");
        }
        let elected = !now.leader.is_none() && now.leader != self.leadership.leader;
        self.leadership = now;
        if now.is_leader {
            self.saw_leader();
        } else {
            self.hand_over = None;
        }
        // Another leader may overrule the entries that were looked at.
        self.revokes = PendingRevokes::default();
        self.lease_effects = PendingEffects::default();
        self.decided.clear();
        if elected && let Some(context) = self.reads.restart() {
            mark!("member.read_round_found_a_leader");
            self.request_index(context);
        }
        self.pending.leadership = Some(now);
    }
}
