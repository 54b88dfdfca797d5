//! The apply loop: committed entries into the store, answers and events out of it.

mod input;
mod sweep_pace;

pub use input::ApplyInput;

use super::{Input, Read, Replies};
use crate::applier::{Applier, Done};
use crate::lead::LeaderCommand;
use crate::lease_clock::LeaseClock;
use crate::node::Work;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::LeaseLeasesRequest;
use drystone_backend::Backend;
use drystone_machine::{
    Alarm, Answer, Auditor, Call, Machine, MachineError, Renewed, TimeToLive, TokenChange,
};
use drystone_probe::mark;
use drystone_raft::{ConfChange, SnapshotMeta};
use drystone_types::{Applied, Entry, LeaseId, LogIndex, MemberId, RevisionEvents};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use sweep_pace::SweepPace;

/// How often the leader looks for leases that ran out. Often and a few at a time, so that ends of
/// leases come between clients' writes and do not hold them up (etcd: 500 every 500 ms).
const LEASE_TICK: Duration = Duration::from_millis(100);
/// The longest wait for an input.
const IDLE_TICK: Duration = Duration::from_secs(1);
/// The consensus loop learns at once of an applied batch with so many bytes, because raft limits the
/// bytes that are not applied. Of a smaller one it learns in its next round.
const REPORTED_BYTES_MIN: usize = 128 << 10;

/// Settings of an [`ApplyLoop`].
#[derive(Clone, Debug)]
pub struct ApplyLoopConfig {
    /// Entries that are applied at once. Progress is reported after each batch, and a leader that
    /// sees none gives up its leadership.
    pub batch_entries_max: usize,
    /// Revisions that one step of a compaction looks at. Under many writes it looks at more.
    pub sweep_revisions: usize,
    /// Pause between two steps of a compaction, in which entries are applied. There is none while the
    /// compaction is behind, or a caller waits for it.
    pub sweep_pause: Duration,
    /// Whether a compaction pauses also while a caller waits for it, as long as it keeps up.
    pub keeps_sweep_pauses: bool,
}

impl Default for ApplyLoopConfig {
    fn default() -> Self {
        Self {
            batch_entries_max: 4_096,
            sweep_revisions: 1_000,
            sweep_pause: Duration::from_millis(10),
            keeps_sweep_pauses: false,
        }
    }
}

/// What follows from an input that brings no entries.
#[derive(Debug)]
pub enum ApplyAnswer<C: Replies> {
    /// These reads may look at the store.
    Released(Vec<Read<C>>),
    /// The time that a lease has again.
    Renewed(C::Reply<Result<Option<Renewed>, EtcdError>>, Result<Option<Renewed>, EtcdError>),
    /// The remaining time of a lease.
    TimeToLive(C::Reply<Result<Option<TimeToLive>, EtcdError>>, Option<TimeToLive>),
    /// Whether a user may reset the clock of a lease.
    MayRenew(C::Reply<Result<(), EtcdError>>, Result<(), EtcdError>),
    /// All leases.
    Leases(C::Reply<Result<Vec<LeaseId>, EtcdError>>, Result<Vec<LeaseId>, EtcdError>),
    /// Copy the store for a member and answer with [`ApplyInput::SnapshotMade`].
    MakeSnapshot(MemberId),
    /// An input for the consensus loop.
    Consensus(Input<C>),
}

/// The next thing that was done, or is to be done, in the order of the log.
#[derive(Debug)]
pub enum ApplyStep<C: Replies> {
    /// Everything that was taken in is applied.
    Idle,
    /// Entries were applied: [`AppliedBatch::carry_out`] what follows.
    Applied(AppliedBatch<C>),
    /// A snapshot waits until the log names it: a store must not be ahead of its log.
    WaitForLog,
    /// Replace the store by this snapshot: [`ApplyLoop::clear`], then [`ApplyLoop::install`].
    Install(SnapshotMeta),
}

/// What carries out the results of the apply loop.
pub trait ApplyDriver<C: Replies> {
    /// Hands events to the watchers. `revision` and `compacted` are the store's now.
    fn publish(&mut self, events: Vec<RevisionEvents>, revision: i64, compacted: i64);
    /// The store was replaced, and watchers read from it what they missed.
    fn store_replaced(&mut self, revision: i64, compacted: i64);
    /// Simple tokens were issued or dropped.
    fn tokens_changed(&mut self, changes: Vec<TokenChange>);
    /// Everything up to here is applied and may be read.
    fn applied(&mut self, applied: Applied);
    /// Membership, the cluster's version or alarms changed.
    fn cluster_changed(&mut self);
    /// The consensus loop is to carry out a change of membership with [`Input::Membership`].
    fn membership_changed(&mut self, index: LogIndex, change: ConfChange);
    /// Answers the proposal with this id, if it was made here.
    fn answer(&mut self, id: u64, answer: Result<Answer, EtcdError>);
    /// Lets reads look at the store.
    fn release(&mut self, reads: Vec<Read<C>>);
    /// Has the store flushed, so that the log can be compacted.
    fn flush(&mut self);
    /// Lets the consensus loop look at the progress.
    fn wake_consensus(&mut self);
    /// All entries up to this one have had their [`ApplyDriver::answer`]. Wake the consensus loop if its
    /// term is new.
    fn answered(&mut self, _upto: Applied) {}
}

/// A batch that is applied and not reported yet.
#[derive(Debug)]
#[must_use]
pub struct AppliedBatch<C: Replies> {
    /// The entries; none when a snapshot was installed.
    pub entries: Vec<Entry>,
    /// The newest entry that was applied before.
    pub before: LogIndex,
    /// What came of them.
    pub done: Done<Read<C>>,
    revision: i64,
    compacted: i64,
    /// By a snapshot, a restore or a rollback.
    replaces_store: bool,
}

impl<C: Replies> AppliedBatch<C> {
    /// Reports the batch to watchers, readers, raft and callers. The order of these steps matters.
    pub fn carry_out(self, driver: &mut impl ApplyDriver<C>) {
        let is_awaited = self.is_awaited();
        let Self { done, revision, compacted, replaces_store, .. } = self;
        if replaces_store {
            // The new store is published first: watchers read the events that they missed from it.
            driver.cluster_changed();
            driver.store_replaced(revision, compacted);
        } else {
            // Events go out before the answers: a client that has its answer and then starts a
            // watch must not receive the event of its own write.
            driver.publish(done.events, revision, compacted);
        }
        // Before the answers: when a login is answered, its token must already be valid.
        driver.tokens_changed(done.tokens);
        // Before the applied index: from then on, the consensus loop releases linearizable reads by
        // itself, and they must not see the earlier members, alarms or restores.
        if done.cluster_changed && !replaces_store {
            driver.cluster_changed();
        }
        driver.applied(done.applied);
        // Before the answers: this also passes on the callers of accepted changes, and the
        // consensus loop answers them when raft counts the new members.
        for (index, change) in done.membership {
            driver.membership_changed(index, change);
        }
        for outcome in done.outcomes {
            // Id 0 means that no caller waits.
            if outcome.request != 0 {
                driver.answer(outcome.request, outcome.answer);
            }
        }
        driver.answered(done.applied);
        driver.release(done.reads);
        if done.flush_wanted {
            driver.flush();
        }
        if is_awaited {
            driver.wake_consensus();
        }
    }

    /// Whether raft may wait for this batch. A change of membership waits for the one before it, and
    /// for the empty entry that begins a term.
    fn is_awaited(&self) -> bool {
        let sizes = || self.entries.iter().map(|entry| entry.data.len());
        self.replaces_store
            || !self.done.membership.is_empty()
            || sizes().any(|bytes| bytes == 0)
            || sizes().sum::<usize>() >= REPORTED_BYTES_MIN
    }
}

/// A compaction that has removed everything that it was to remove.
#[derive(Debug)]
pub struct Swept<C: Replies> {
    /// The compacted revision.
    pub revision: i64,
    /// Callers who wait for it.
    pub waiters: Vec<C::Reply<()>>,
}

/// Drives an [`Applier`]: [`ApplyLoop::take`] an input, then [`ApplyLoop::advance`] until it is
/// idle. Between inputs, when they are due, come [`ApplyLoop::lease_commands`] and
/// [`ApplyLoop::sweep`].
#[derive(Debug)]
pub struct ApplyLoop<C: Replies> {
    config: ApplyLoopConfig,
    applier: Applier<Read<C>>,
    /// What was taken in and is not applied yet, in batches.
    work: VecDeque<Work>,
    /// The newest entry that may have changed the membership.
    membership_since: LogIndex,
    next_leases: Duration,
    is_sweeping: bool,
    sweep_pace: SweepPace,
    swept_waiters: Vec<C::Reply<()>>,
}

impl<C: Replies> ApplyLoop<C> {
    /// A loop that starts at the time `now`. Times are those of one monotonic clock.
    /// Leases expire by `lease_clock`, and `auditor` sees each entry that is applied.
    #[must_use]
    pub fn new(
        config: ApplyLoopConfig,
        applier: Applier<Read<C>>,
        lease_clock: LeaseClock,
        auditor: Option<Arc<dyn Auditor>>,
        now: Duration,
    ) -> Self {
        let applier = applier.in_loop(lease_clock, auditor);
        Self {
            sweep_pace: SweepPace::new(
                config.sweep_revisions,
                config.sweep_pause,
                config.keeps_sweep_pauses,
                now,
            ),
            config,
            work: VecDeque::new(),
            membership_since: applier.machine().applied().index,
            next_leases: now + LEASE_TICK,
            is_sweeping: applier.machine().is_sweeping(),
            swept_waiters: Vec::new(),
            applier,
        }
    }

    /// The machine, for reading.
    #[must_use]
    pub fn machine(&self) -> &Machine {
        self.applier.machine()
    }

    /// True when [`ApplyLoop::advance`] has something to do.
    #[must_use]
    pub fn has_work(&self) -> bool {
        !self.work.is_empty()
    }

    /// Takes one input. Except for [`ApplyInput::Work`], call it only when there is no work left, so
    /// that a question is answered from a store that contains all earlier inputs.
    pub fn take(&mut self, input: ApplyInput<C>, now: Duration) -> Option<ApplyAnswer<C>> {
        match input {
            ApplyInput::Work(work) => {
                for item in work {
                    match item {
                        Work::Entries(entries) => self.add_entries(entries),
                        install @ Work::Install { .. } => self.work.push_back(install),
                    }
                }
            }
            ApplyInput::Reads(index, reads) => {
                return Some(ApplyAnswer::Released(self.applier.read(index, reads)));
            }
            ApplyInput::Lead(leadership) => self.applier.lead(leadership),
            ApplyInput::Renew(id, reply) => {
                let renewed = self.applier.renew(id, now);
                let renewed = renewed.map_err(|_| EtcdError::NotPrimaryLessor);
                return Some(ApplyAnswer::Renewed(reply, renewed));
            }
            ApplyInput::TimeToLive(id, keys, reply) => {
                let found = self.machine().time_to_live(id, self.applier.lease_time(now), keys);
                return Some(ApplyAnswer::TimeToLive(reply, found));
            }
            ApplyInput::MayRenew(request, user, reply) => {
                let call = Call::LeaseKeepAlive(&request);
                let permitted = self.machine().permit(user.as_ref(), &call);
                return Some(ApplyAnswer::MayRenew(reply, permitted));
            }
            ApplyInput::Leases(user, reply) => {
                let call = Call::LeaseLeases(&LeaseLeasesRequest {});
                let permitted = self.machine().permit(user.as_ref(), &call);
                let leases = permitted.map(|()| self.machine().leases());
                return Some(ApplyAnswer::Leases(reply, leases));
            }
            ApplyInput::Swept(reply) => {
                self.swept_waiters.push(reply);
                // The next step of the compaction answers, also when nothing is left to remove.
                self.begin_sweeping(now);
            }
            ApplyInput::Snapshot(to) => return Some(ApplyAnswer::MakeSnapshot(to)),
            ApplyInput::SnapshotMade(to, made) => {
                return Some(ApplyAnswer::Consensus(self.offer_snapshot(to, made)));
            }
            ApplyInput::Stop => {}
        }
        None
    }

    /// [`ApplyInput::Renew`] without a reply, for callers that renew many leases at once.
    ///
    /// # Errors
    /// [`EtcdError::NotPrimaryLessor`] when this member does not time leases.
    pub fn renew(&mut self, id: LeaseId, now: Duration) -> Result<Option<Renewed>, EtcdError> {
        self.applier.renew(id, now).map_err(|_| EtcdError::NotPrimaryLessor)
    }

    /// Queues entries in batches of at most `batch_entries_max`: joins small pieces, divides large
    /// ones.
    fn add_entries(&mut self, mut entries: Vec<Entry>) {
        let entries_max = self.config.batch_entries_max;
        if let Some(Work::Entries(last)) = self.work.back_mut()
            && last.len() + entries.len() <= entries_max
        {
            last.append(&mut entries);
        } else if entries.len() <= entries_max {
            self.work.push_back(Work::Entries(entries));
        } else {
            let mut entries = entries.into_iter();
            while entries.len() > 0 {
                let batch = entries.by_ref().take(entries_max).collect();
                self.work.push_back(Work::Entries(batch));
            }
        }
    }

    /// Offers a snapshot that was made for a member. Raft needs the membership at the snapshot's
    /// index, and the machine has only the current one. A snapshot from before the last change of
    /// membership is therefore dropped, and raft requests another.
    fn offer_snapshot(&self, to: MemberId, made: Result<Applied, String>) -> Input<C> {
        match made {
            Ok(copy) if copy.index >= self.membership_since => {
                tracing::info!(%to, index = %copy.index, "created a snapshot for a member");
                let meta = SnapshotMeta {
                    conf_state: self.machine().membership().conf_state(),
                    index: copy.index,
                    term: copy.term,
                    data: bytes::Bytes::new(),
                };
                Input::SnapshotReady(to, meta)
            }
            Ok(copy) => {
                mark!("member.snapshot_refused");
                tracing::info!(
                    %to, index = %copy.index,
                    "discarded a snapshot that is older than the latest membership change"
                );
                Input::SnapshotFailed(to)
            }
            Err(error) => {
                tracing::error!(%to, %error, "failed to create a snapshot for a member");
                Input::SnapshotFailed(to)
            }
        }
    }

    /// Applies the next batch, or returns what must happen first. `persisted` is the highest append
    /// number that the log holds durably.
    ///
    /// # Errors
    /// [`MachineError`] ends the member: what the store holds may not be what the others hold.
    pub fn advance(&mut self, now: Duration, persisted: u64) -> Result<ApplyStep<C>, MachineError> {
        Ok(match self.work.pop_front() {
            None => ApplyStep::Idle,
            Some(Work::Entries(entries)) => {
                let before = self.machine().applied().index;
                let restored_at = self.machine().restored_at();
                let done = self.applier.apply(&entries, now)?;
                if let Some((index, _)) = done.membership.last() {
                    self.membership_since = *index;
                }
                let replaces_store = self.machine().restored_at() != restored_at;
                if replaces_store {
                    mark!("member.switch_announced");
                }
                ApplyStep::Applied(AppliedBatch {
                    replaces_store,
                    ..self.applied_batch(entries, before, done, now)
                })
            }
            // The log must begin after the snapshot before the store is replaced. After a crash in
            // between, the store would otherwise be ahead of the log.
            Some(install @ Work::Install { number, .. }) if persisted < number => {
                self.work.push_front(install);
                ApplyStep::WaitForLog
            }
            Some(Work::Install { snapshot, .. }) => ApplyStep::Install(snapshot),
        })
    }

    fn applied_batch(
        &mut self,
        entries: Vec<Entry>,
        before: LogIndex,
        done: Done<Read<C>>,
        now: Duration,
    ) -> AppliedBatch<C> {
        // One of the entries may have been a compaction.
        if self.machine().is_sweeping() {
            self.begin_sweeping(now);
            self.sweep_pace.applied(self.machine().sweep_backlog(), now);
        }
        let snapshot = self.machine().reader().snapshot();
        let revision = snapshot.revision();
        let compacted = snapshot.compacted();
        AppliedBatch { entries, before, done, revision, compacted, replaces_store: false }
    }

    /// Frees the memory of the old keys before the keys of a snapshot are loaded. Both together may
    /// not fit. Until [`ApplyLoop::install`] the machine is empty.
    ///
    /// # Errors
    /// None that an empty store gives.
    pub fn clear(&mut self) -> Result<(), MachineError> {
        self.applier.clear()
    }

    /// Goes on with the store of a snapshot.
    ///
    /// # Errors
    /// [`MachineError`] when the snapshot cannot be read.
    pub fn install(
        &mut self,
        store: Arc<dyn Backend>,
        now: Duration,
    ) -> Result<AppliedBatch<C>, MachineError> {
        let done = self.applier.install(store)?;
        // Any entry up to the end of the snapshot may have changed the membership.
        self.membership_since = done.applied.index;
        let before = done.applied.index;
        let batch = self.applied_batch(Vec::new(), before, done, now);
        Ok(AppliedBatch { replaces_store: true, ..batch })
    }

    /// How long to wait for an input before something else is due.
    #[must_use]
    pub fn wait(&self, now: Duration) -> Duration {
        let next = if self.applier.times_leases() { self.next_leases } else { now + IDLE_TICK };
        let next = if self.is_sweeping { next.min(self.sweep_pace.next_step()) } else { next };
        next.saturating_sub(now)
    }

    /// Revocations and checkpoints of leases that are due by the leader's clock, for the consensus
    /// loop. Commands that get lost are returned again later.
    pub fn lease_commands(&mut self, now: Duration) -> Vec<LeaderCommand> {
        if now < self.next_leases {
            return Vec::new();
        }
        self.next_leases = now + LEASE_TICK;
        self.applier.lease_commands(now)
    }

    fn begin_sweeping(&mut self, now: Duration) {
        if !self.is_sweeping {
            self.is_sweeping = true;
            self.sweep_pace.begin(self.machine().sweep_backlog(), now);
        }
    }

    /// Whether the next step of a compaction is due.
    #[must_use]
    pub fn is_sweep_due(&self, now: Duration) -> bool {
        self.is_sweeping && now >= self.sweep_pace.next_step()
    }

    /// Takes one step of a compaction; returns the waiting callers after the last one. `clock` is
    /// read after the step, because the pause begins then.
    ///
    /// # Errors
    /// [`MachineError`] ends the member.
    pub fn sweep(
        &mut self,
        clock: impl FnOnce() -> Duration,
    ) -> Result<Option<Swept<C>>, MachineError> {
        // While a reader uses old revisions or the store purges, a step removes nothing.
        let mut has_worked = true;
        for revisions in self.sweep_pace.take_budget() {
            has_worked = self.applier.machine_mut().sweep(revisions)?;
            if !has_worked {
                break;
            }
        }
        self.is_sweeping = self.machine().is_sweeping();
        if self.is_sweeping {
            let machine = self.applier.machine();
            // Under this alarm, all writers wait for the space.
            let is_awaited =
                !self.swept_waiters.is_empty() || machine.alarms().is_set(Alarm::NoSpace);
            let backlog = machine.sweep_backlog();
            if let Some(reclaimer) = machine.backend().reclaimer()
                && (is_awaited || backlog.compactions_waiting > 0)
            {
                reclaimer.hurry_purge();
            }
            if has_worked {
                self.sweep_pace.worked(backlog, is_awaited, clock());
            } else {
                self.sweep_pace.blocked(clock());
            }
            return Ok(None);
        }
        let revision = self.machine().reader().snapshot().compacted();
        Ok(Some(Swept { revision, waiters: std::mem::take(&mut self.swept_waiters) }))
    }
}
