//! The apply thread: applies committed entries to the store, and sends the results to the requests
//! that wait for them.

mod inline;
mod respond;

use super::{release, send, store_failed};
use crate::error::ErrorKind;
use crate::member::checkpoint;
use crate::member::cluster::Cluster;
use crate::member::hub::HubHandle;
use crate::member::idle::IdleSlot;
use crate::member::inbox::INBOX_MAX;
use crate::member::inline_budget::InlineBudget;
use crate::member::inputs::{ApplyInput, Input, Oneshot, ReadToken};
use crate::member::proposer::Proposer;
use crate::member::snapshots::Received;
use crate::member::times::Times;
use crate::member::view::View;
use crate::member::wait::receive;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use drystone_access::tokens::Tokens;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::alarm_request::AlarmAction;
use drystone_backend::Backend;
use drystone_machine::quota::QuotaMonitor;
use drystone_machine::{Alarm, Answer, Auditor, Machine, MachineError, TokenChange};
use drystone_member::drive::{
    AppliedBatch, ApplyAnswer, ApplyDriver, ApplyLoop, ApplyLoopConfig, ApplyStep, Swept,
};
use drystone_member::{Applier, Work};
use drystone_observability::metrics::Batch;
use drystone_raft::{ConfChange, SnapshotMeta};
use drystone_types::{Applied, Entry, LogIndex, RevisionEvents};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the size of the store is compared with the quota.
const QUOTA_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Batches that have queued up are applied as one, up to this size.
const JOINED_BYTES_MAX: usize = 256 << 10;
/// Revisions that one step of a compaction looks at: a fifth of a millisecond.
const SWEEP_STEP_REVISIONS: usize = 100;

/// A batch with at most so many entries or events, and so many bytes, takes less time than waking a thread.
const SHORT_COUNT_MAX: usize = 8;
const SHORT_BYTES_MAX: usize = 64 << 10;

/// The apply thread: it runs the apply loop.
pub(crate) struct ApplyThread {
    cluster: Arc<Cluster>,
    proposer: Arc<Proposer>,
    apply: ApplyLoop<Oneshot>,
    inputs: Receiver<ApplyInput>,
    links: ApplyLinks,
    /// When the current compaction began.
    compaction_began: Option<Instant>,
    quota: QuotaMonitor,
    next_quota_check: Duration,
    /// The revision of the permissions that the hub was told of, and whether they were enforced.
    auth: (u64, bool),
    /// Set while published events await their dispatch: whether they are few.
    undispatched: Option<bool>,
    /// The store's count of replaced bytes when events were last published.
    replaced_bytes: u64,
    /// For writing responses to clients.
    inline_budget: InlineBudget,
    /// When this thread wakes without an input.
    wakes_at: Duration,
}

/// The other parts of the server that the apply thread uses.
pub(crate) struct ApplyLinks {
    pub(crate) flush: Sender<()>,
    /// Has a message after each sync of the log.
    pub(crate) synced: Receiver<()>,
    pub(crate) hub: HubHandle,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) received: Received,
    pub(crate) open_store: OpenStore,
    pub(crate) on_applied: Option<OnApplied>,
}

/// Opens the store in a folder.
type OpenStore = Box<dyn Fn(&Path) -> anyhow::Result<Arc<dyn Backend>> + Send>;
/// Takes the entries that a machine has just applied.
pub(crate) type OnApplied = Box<dyn Fn(&[Entry], &Machine) + Send>;

impl ApplyThread {
    pub(crate) fn new(
        proposer: Arc<Proposer>,
        applier: Applier<ReadToken>,
        auditor: Option<Arc<dyn Auditor>>,
        inputs: Receiver<ApplyInput>,
        links: ApplyLinks,
    ) -> Self {
        let cluster = proposer.cluster.clone();
        // Puts wait for a step, so a batch is divided into short ones at the same rate.
        let steps = (cluster.config.compaction_batch_revisions / SWEEP_STEP_REVISIONS).max(1);
        let config = ApplyLoopConfig {
            sweep_revisions: cluster.config.compaction_batch_revisions / steps,
            sweep_pause: cluster.config.compaction_sleep.div_f64(steps as f64),
            // An operator who has lengthened the pause wants slow compactions.
            keeps_sweep_pauses: cluster.config.compaction_sleep
                > ApplyLoopConfig::default().sweep_pause,
            ..ApplyLoopConfig::default()
        };
        let now = proposer.consensus.runtime_now();
        let lease_clock = proposer.consensus.lease_clock.clone();
        let apply = ApplyLoop::new(config, applier, lease_clock, auditor, now);
        Self {
            apply,
            inputs,
            links,
            compaction_began: None,
            quota: QuotaMonitor::new(cluster.config.quota()),
            next_quota_check: now,
            auth: (0, false),
            undispatched: None,
            replaced_bytes: 0,
            inline_budget: InlineBudget::default(),
            wakes_at: now,
            cluster,
            proposer,
        }
    }

    /// Runs until [`ApplyInput::Stop`] or a fatal error.
    pub(crate) fn run(self, idle: &IdleSlot<Self>) {
        let inputs = self.inputs.clone();
        let mut state = Box::new(self);
        let mut next = None;
        loop {
            let now = state.now();
            state.run_timers(now);
            if state.cluster.failure.has_occurred() {
                return;
            }

            let input;
            if let Some(next) = next.take() {
                input = Ok(next);
            } else {
                let wait = state.wait(now);
                state.wakes_at = now + wait;
                (state, input) = idle.lend(state, || receive(&inputs, wait));
                // The log's thread may have left entries here, which precede this input.
                if !state.apply_pending() {
                    return;
                }
            }

            match input {
                Ok(ApplyInput::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(ApplyInput::Work(work)) => next = state.take_work(work),
                Ok(input) => {
                    if let Some(answer) = state.apply.take(input, state.now()) {
                        state.reply(answer);
                    }
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
            if !state.apply_pending() {
                return;
            }
            state.run_inspections();
        }
    }

    fn run_timers(&mut self, now: Duration) {
        if now >= self.next_quota_check {
            self.next_quota_check = now + QUOTA_CHECK_INTERVAL;
            self.check_quota();
            self.record_time(self.cluster.revision());
        }

        let commands = self.apply.lease_commands(now).into_iter();
        let membership = self.apply.machine().membership();
        for command in commands.filter(|command| command.decision.may_be_proposed(membership)) {
            // If the inbox is full, the lessor repeats the command after a pause.
            if self.proposer.consensus.offer(Input::Lead(command), INBOX_MAX).is_err() {
                break;
            }
        }

        if self.apply.is_sweep_due(now)
            && let Err(error) = self.sweep()
        {
            store_failed(&self.cluster, "compaction failed", &error);
        }
    }

    fn wait(&self, now: Duration) -> Duration {
        let is_full = self.apply.machine().alarms().is_set(Alarm::NoSpace);
        let wait_max = if is_full { QUOTA_CHECK_INTERVAL } else { Duration::MAX };
        self.apply.wait(now).min(wait_max)
    }

    /// Returns false after a fatal error on any thread. The state machine may then be in the middle of a batch.
    fn apply_pending(&mut self) -> bool {
        if let Err(error) = self.apply_all() {
            store_failed(&self.cluster, "failed to apply committed entries", &error);
        }
        !self.cluster.failure.has_occurred()
    }

    /// Takes `work` and the work that is queued behind it. Returns the input that it has stopped at.
    fn take_work(&mut self, mut work: Vec<Work>) -> Option<ApplyInput> {
        let size = |work: &Work| match work {
            Work::Entries(entries) => entries.iter().map(|entry| entry.data.len()).sum(),
            Work::Install { .. } => JOINED_BYTES_MAX,
        };
        let mut bytes = 0;
        loop {
            bytes += work.iter().map(size).sum::<usize>();
            self.apply.take(ApplyInput::Work(work), self.now());
            match self.inputs.try_recv().ok()? {
                ApplyInput::Work(more) if bytes < JOINED_BYTES_MAX => work = more,
                next => return Some(next),
            }
        }
    }

    fn run_inspections(&self) {
        let inspections = std::mem::take(&mut *self.proposer.inspections.lock());
        inspections.into_iter().for_each(|inspect| inspect.0(self.apply.machine()));
    }

    fn now(&self) -> Duration {
        self.proposer.consensus.runtime_now()
    }

    fn apply_all(&mut self) -> Result<(), MachineError> {
        while self.apply.has_work() && !self.cluster.failure.has_occurred() {
            let now = self.now();
            let began = Instant::now();
            let persisted = self.cluster.durable.persisted();
            match self.apply.advance(now, persisted)? {
                ApplyStep::Idle => {}
                ApplyStep::Applied(batch) => {
                    self.count(&batch, began.elapsed());
                    if let Some(on_applied) = &self.links.on_applied {
                        let old = batch.entries.partition_point(|it| it.index <= batch.before);
                        on_applied(&batch.entries[old..], self.apply.machine());
                    }
                    self.carry_out(batch);
                }
                // The store must not be replaced before the log has recorded the snapshot: after a
                // crash the log would not match the store.
                ApplyStep::WaitForLog => {
                    let is_synced = self.links.synced.recv().is_ok();
                    assert!(
                        is_synced || self.cluster.failure.has_occurred(),
                        "the log syncs all appends"
                    );
                }
                ApplyStep::Install(snapshot) => self.install(&snapshot)?,
            }
        }
        Ok(())
    }

    fn reply(&self, answer: ApplyAnswer<Oneshot>) {
        match answer {
            ApplyAnswer::Released(reads) => release(reads),
            ApplyAnswer::Renewed(reply, renewed) => send(reply, renewed),
            ApplyAnswer::TimeToLive(reply, found) => send(reply, Ok(found)),
            ApplyAnswer::MayRenew(reply, permitted) => send(reply, permitted),
            ApplyAnswer::Leases(reply, leases) => send(reply, leases),
            ApplyAnswer::MakeSnapshot(to) => {
                let backend = self.apply.machine().backend().clone();
                checkpoint::start(backend, &self.cluster, to, &self.proposer.consensus.apply);
            }
            ApplyAnswer::Consensus(input) => {
                self.proposer.consensus.send(input);
            }
        }
    }

    fn count(&self, batch: &AppliedBatch<Oneshot>, took: Duration) {
        self.cluster.metrics.apply.applied(&Batch {
            entries: &batch.entries,
            before: batch.before,
            outcomes: &batch.done.outcomes,
            kinds: self.apply.machine().labels(),
            events: &batch.done.events,
            took,
            expected: self.cluster.config.warning_apply_duration,
            is_leader: self.cluster.raft.is_leader(),
        });
    }

    /// Warns when the store is near its quota, and clears this member's NOSPACE alarm when the
    /// store is below the quota again.
    fn check_quota(&mut self) {
        let cluster = &self.cluster;
        // The alarm can only be cleared while there is a leader.
        if cluster.raft.leader().is_none() {
            return;
        }
        let machine = self.apply.machine();
        let live_bytes = machine.live_bytes();
        let quota_bytes = cluster.config.quota_backend_bytes;
        let alarm = machine.alarms().raised_by(cluster.member, Alarm::NoSpace);
        if let Some(bytes) = self.proposer.no_space.take_refused() {
            self.quota.refused(live_bytes, bytes);
        }
        let check = self.quota.check(cluster.now(), live_bytes, alarm);
        if check.warn {
            tracing::warn!(
                live_bytes,
                quota_bytes,
                percent = cluster.config.quota_warning_percent,
                "the store is near its quota: delete keys and compact, or raise \
                 --quota-backend-bytes"
            );
        }
        if check.release {
            tracing::info!(
                live_bytes,
                quota_bytes,
                "the store is below its quota again: clearing the NOSPACE alarm"
            );
            // If the proposal is refused, the next check repeats it.
            let _ = self.proposer.propose_own_alarm(AlarmAction::Deactivate, Alarm::NoSpace);
        }
    }

    /// A member that replays its log or has no leader does not know the cluster's revision.
    fn record_time(&self, revision: i64) {
        let is_known = self.cluster.has_leader() && self.cluster.lifecycle.is_ready();
        self.cluster.times.observe(is_known.then_some(revision), Times::now_ms());
    }

    fn note_live_bytes(&self) {
        self.cluster.applied.set_live_bytes(self.apply.machine());
    }

    /// Deletes the next batch of compacted revisions.
    fn sweep(&mut self) -> Result<(), MachineError> {
        let step = Instant::now();
        let began = *self.compaction_began.get_or_insert(step);
        // A caller may begin to wait after the compaction has finished, which is not a second one.
        let has_work = self.apply.machine().is_sweeping();
        let finished = self.apply.sweep(|| self.proposer.consensus.runtime_now())?;
        self.note_live_bytes();
        if has_work {
            self.cluster.metrics.apply.swept(step.elapsed(), began, finished.is_some());
        }

        if let Some(Swept { revision, waiters }) = finished {
            self.compaction_began = None;
            let took = drystone_go::format_duration(began.elapsed());
            tracing::info!(
                "scheduled-compact-revision" = revision,
                took,
                "finished scheduled compaction"
            );
            for waiter in waiters {
                send(waiter, ());
            }
        }
        Ok(())
    }

    /// Frees the memory of the old keys before those of the snapshot are loaded, so that both are
    /// never in memory together. Meanwhile reads fail with an error that clients retry.
    fn drop_keys(&mut self, next: &Path) -> Result<(), MachineError> {
        let old = self.apply.machine().backend().clone();
        self.apply.clear()?;
        let view = self.cluster.view().clone().without_keys();
        let last = std::mem::replace(&mut *self.cluster.view.write(), view);
        // Dropping the keys may take long, so it is done after the lock is released.
        drop(last);
        crate::member::snapshots::remove_when_idle(old, next.to_path_buf(), &self.cluster);
        Ok(())
    }

    /// Replaces the store by a received snapshot, which the log has recorded.
    fn install(&mut self, snapshot: &SnapshotMeta) -> Result<(), MachineError> {
        self.cluster.metrics.installing.set(1.0);
        let received = {
            let mut received = self.links.received.lock();
            let later = received.split_off(&snapshot.index.next());
            let found = received.remove(&snapshot.index);
            // Older snapshots are not needed any more.
            *received = later;
            found
        };
        let failure = self.cluster.failure.clone();
        // The flag ends the caller's loop.
        let fail = |error: anyhow::Error| {
            failure.report(ErrorKind::Storage, "failed to install a snapshot", &*error);
            Ok(())
        };
        let Some(dir) = received else {
            return fail(anyhow::anyhow!(
                "the files of the snapshot at index {} are missing",
                snapshot.index
            ));
        };
        // From now on a restart opens the new store. The old one cannot be used any more, since it
        // lacks entries that the log has dropped.
        if let Err(error) = self.cluster.layout.set_current_store(&dir) {
            return fail(error);
        }
        self.drop_keys(&dir)?;
        let store = match (self.links.open_store)(&dir) {
            Ok(store) => store,
            Err(error) => return fail(error),
        };
        let batch = self.apply.install(store, self.now())?;
        let index = batch.done.applied.index;
        tracing::info!(%index, "installed a snapshot");
        self.cluster.durable.raise_flushed(index);
        batch.carry_out(self);
        self.cluster.quarantine.store_replaced(snapshot.index);
        self.cluster.metrics.installing.set(0.0);
        Ok(())
    }
}

/// Takes the sizes of a batch's entries or events. A batch without events may stand for a huge delete.
fn is_short(mut sizes: impl Iterator<Item = usize>) -> bool {
    let bytes: usize = sizes.by_ref().take(SHORT_COUNT_MAX).sum();
    (1..=SHORT_BYTES_MAX).contains(&bytes) && sizes.next().is_none()
}

impl ApplyDriver<Oneshot> for ApplyThread {
    fn publish(&mut self, events: Vec<RevisionEvents>, revision: i64, compacted: i64) {
        self.record_time(revision);

        // Watchers may want the previous values, which a tiny delete can make the hub read from the disk.
        let total = self.apply.machine().replaced_bytes();
        let replaced = total.abs_diff(std::mem::replace(&mut self.replaced_bytes, total));
        let are_few = replaced <= SHORT_BYTES_MAX as u64
            && is_short(events.iter().flat_map(|it| &it.events).map(|event| event.kv.len()));
        self.undispatched = self.links.hub.publish(events, revision, compacted).then_some(are_few);
    }

    fn store_replaced(&mut self, revision: i64, compacted: i64) {
        self.links.hub.replaced(revision, compacted);
    }

    fn tokens_changed(&mut self, changes: Vec<TokenChange>) {
        let revision = self.apply.machine().auth().revision();
        let auth = (revision, self.apply.machine().auth().is_enabled());
        if std::mem::replace(&mut self.auth, auth) != auth {
            self.links.hub.wake();
        }
        self.links.tokens.change(changes, revision, self.cluster.now());
    }

    fn applied(&mut self, applied: Applied) {
        self.note_live_bytes();
        self.cluster.applied.set_applied(applied, self.apply.machine());
    }

    fn cluster_changed(&mut self) {
        let machine = self.apply.machine();
        if let Err(error) = drystone_datadir::version::refuse_newer(machine.membership()) {
            let what = "this member's version is older than the cluster version";
            return self.cluster.failure.report(ErrorKind::Other, what, &error);
        }
        let view = View::of(machine);
        if let Some(transport) = self.cluster.transport.get() {
            crate::member::transport::follow(transport, &view.membership);
        }
        let own = self.cluster.member;
        self.cluster.applied.set_membership(&view.membership, own);
        let is_removed = view.membership.is_removed(own);
        *self.cluster.view.write() = view;
        self.cluster.view_changed.notify_waiters();
        if is_removed {
            self.cluster.lifecycle.leave();
        }
    }

    fn membership_changed(&mut self, index: LogIndex, change: ConfChange) {
        // If the state machine refused the change, it has no id here, and its caller gets the error
        // through `answer`.
        let waiter = self.proposer.consensus.waiters.remove(&change.id).map(|(_, waiter)| waiter);
        self.proposer.consensus.send(Input::Membership(index, change, waiter));
    }

    fn answer(&mut self, id: u64, answer: Result<Answer, EtcdError>) {
        self.proposer.consensus.answer(id, answer);
    }

    fn answered(&mut self, upto: Applied) {
        if self.cluster.applied.set_answered_term(upto.term) != upto.term {
            self.wake_consensus();
        }
    }

    fn release(&mut self, reads: Vec<ReadToken>) {
        release(reads);
    }

    fn flush(&mut self) {
        // If a flush is requested already, it covers these entries too.
        let _ = self.links.flush.try_send(());
    }

    fn wake_consensus(&mut self) {
        self.proposer.consensus.wake();
    }
}
