//! Rounds of the consensus loop, and their effects. `handover.rs` decides which thread runs them.

use super::{Handover, release, send, shortcut};
use crate::error::ErrorKind;
use crate::member::cluster::Cluster;
use crate::member::inbox::Class;
use crate::member::inputs::{ApplyInput, Input, Oneshot, ReadToken};
use crate::member::waiters::Waiters;
use crossbeam_channel::Sender;
use drystone_api::errors::EtcdError;
use drystone_machine::Answer;
use drystone_member::drive::{
    ConsensusAnswer, ConsensusDriver, ConsensusLoop, ConsensusLoopConfig, LogInput, Progress,
};
use drystone_member::{Append, Authors, Leadership, LeaseClock, Node};
use drystone_raft::{Message, StepError};
use drystone_types::{Entry, LeaseId, LogIndex, Term};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

/// The consensus loop.
#[derive(Debug)]
pub(crate) struct Rounds {
    core: ConsensusLoop<Oneshot>,
    log: Sender<LogInput>,
    /// Is told what the leader appends.
    pub(crate) on_append: Option<Weak<dyn OnAppend>>,
}

/// Takes the entries that the leader of a term appends, before any other member can have them.
pub(crate) trait OnAppend: Send + Sync {
    fn appending(&self, entries: &[Entry], term: Term);
}

impl Rounds {
    pub(crate) fn new(
        consensus: &Consensus,
        node: Node<ReadToken>,
        authors: Arc<dyn Authors>,
        log: Sender<LogInput>,
    ) -> Self {
        let cluster = &consensus.cluster;
        let tick = cluster.config.heartbeat_interval;
        let config = ConsensusLoopConfig {
            campaign_alone: cluster.config.initial_election_tick_advance,
            hastens_first_election: cluster.config.initial_election_tick_advance,
            ..ConsensusLoopConfig::new(tick)
        };

        let lease_clock = consensus.lease_clock.clone();
        let core = ConsensusLoop::new(config, node, lease_clock, Some(authors), tick);
        Self { core, log, on_append: None }
    }

    pub(super) fn next_tick(&self) -> Duration {
        self.core.next_tick()
    }

    pub(super) fn settled(&self) -> Option<LogIndex> {
        self.core.node().settled()
    }

    pub(super) fn leads(&self) -> bool {
        self.core.node().leadership().is_leader
    }

    /// Runs one round, or more if the inputs do not fit into one. After a fatal error, stops consensus instead.
    pub(super) fn run(&mut self, consensus: &Consensus, inputs: Vec<Input>) {
        let failure = &consensus.cluster.failure;
        if !failure.has_occurred() {
            failure.catch_panic(|| self.take_all(consensus, inputs));
        }
        if failure.has_occurred() {
            consensus.stop();
        }
    }

    fn take_all(&mut self, consensus: &Consensus, inputs: Vec<Input>) {
        for input in inputs {
            if self.core.is_full() {
                self.finish(consensus);
            }
            if let Err(error) = self.core.take(input) {
                fail_unless_harmless(consensus, &error);
                if consensus.cluster.failure.has_occurred() {
                    return;
                }
            }
        }
        self.finish(consensus);
    }

    /// Ends the current round, and carries out its effects.
    fn finish(&mut self, consensus: &Consensus) {
        let cluster = &consensus.cluster;
        if consensus.should_campaign.swap(false, Ordering::AcqRel) {
            self.core.campaign();
        }
        let renewals = std::mem::take(&mut *consensus.renewals.lock());
        for (leases, token) in renewals {
            self.core.confirm_renewal(leases, token);
        }
        if cluster.applied.has_migrated() {
            self.core.withhold_first_entry();
        }
        // The other threads have stored these counters. A stale value only delays a step.
        let progress = Progress {
            persisted: cluster.durable.persisted(),
            applied: LogIndex(cluster.applied.index()),
            flushed: LogIndex(cluster.durable.flushed()),
            is_quarantined: cluster.quarantine.get().is_some(),
        };
        let answered = cluster.applied.answered_term();
        self.core.set_fast_failover(cluster.applied.has_fast_failover(), answered);
        if self.core.node().has_leader() {
            cluster.raft.count_round_with_leader();
        }
        let now = consensus.now();
        if now >= self.core.next_tick() {
            self.core.erase_log(&cluster.log_erasure);
            self.core.set_priorities(cluster.applied.priorities());
            self.core.set_unreachable_voters(cluster.unreachable_voters().len());
            self.core.set_bytes_arrived(
                cluster.transport.get().map_or(0, |it| it.large_message_bytes()),
            );
            self.core.set_apply_progress(cluster.view().apply_progress.load(Ordering::Relaxed));
            cluster.raft.set_needs_arbiter(self.core.node().needs_arbiter());
            *cluster.raft.stalled_ticks.lock() = self.core.node().stalled_ticks();
            *cluster.raft.log_end.lock() = self.core.node().log_end();
            if cluster.lifecycle.is_ready() {
                self.core.serves_clients();
            }
        }
        let is_waiting = |id| consensus.waiters.contains_key(&id);
        let round = self.core.finish_round(now, progress, is_waiting);
        cluster.raft.set_lost_entries(self.core.node().has_lost_entries());
        if round.is_heartbeat_late {
            cluster.metrics.late_ticks.increment(1);
        }
        self.report_appends(&round.effects.append);
        round.carry_out(&mut Driver { consensus, log: &self.log });
    }

    fn report_appends(&self, appends: &[Append]) {
        let Some(on_append) = self.on_append.as_ref().and_then(Weak::upgrade) else { return };
        let leadership = self.core.node().leadership();
        if leadership.is_leader {
            for append in appends.iter().filter(|append| !append.entries.is_empty()) {
                on_append.appending(&append.entries, leadership.term);
            }
        }
    }

    /// Ends the loop, and with it the log's inputs.
    pub(super) fn stop(self) {
        if let Some(last) = self.core.stop() {
            let _ = self.log.send(last);
        }
    }
}

/// The consensus loop and its queues, as other threads reach them.
#[derive(Debug)]
pub(crate) struct Consensus {
    pub(super) cluster: Arc<Cluster>,
    pub(crate) apply: Sender<ApplyInput>,
    /// Requests that wait for the result of their proposal, by its id.
    pub(crate) waiters: Waiters,
    pub(super) handover: Handover<Rounds>,
    pub(crate) lease_clock: LeaseClock,
    /// Taken at the end of each round.
    renewals: Mutex<Vec<(Vec<LeaseId>, ReadToken)>>,
    should_campaign: AtomicBool,
    origin: Instant,
}

impl Wake for Consensus {
    fn wake(self: Arc<Self>) {
        drystone_peer::write_directly(|| self.run_rounds());
    }
}

impl Consensus {
    pub(crate) fn new(cluster: Arc<Cluster>, apply: Sender<ApplyInput>) -> Self {
        let origin = Instant::now().checked_sub(cluster.now()).unwrap_or_else(Instant::now);
        Self {
            cluster,
            apply,
            waiters: Waiters::default(),
            handover: Handover::default(),
            lease_clock: LeaseClock::default(),
            renewals: Mutex::default(),
            should_campaign: AtomicBool::new(false),
            origin,
        }
    }

    /// Real time, not the runtime's clock, which tests may pause: the other members' election timeouts go
    /// on meanwhile.
    pub(crate) fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    /// The time for the apply loop and for reading the lease clock. It is the runtime's, so that tests can pause and
    /// advance it, and otherwise equals [`Self::now`].
    pub(crate) fn runtime_now(&self) -> Duration {
        if is_time_simulated() {
            self.lease_clock.never_stop();
        }
        self.cluster.now()
    }

    /// Queues an input unless so many wait. This thread runs the round, at the end of its batch of
    /// wake-ups, so the caller must hold no lock.
    ///
    /// # Errors
    /// [`EtcdError::RequestTooManyRequests`]; [`EtcdError::Stopped`].
    pub(crate) fn submit(
        self: &Arc<Self>,
        input: Input,
        waiting_max: usize,
    ) -> Result<(), EtcdError> {
        self.queue(input, waiting_max).map(|()| crate::wakeups::wake(Waker::from(self.clone())))
    }

    /// [`Self::submit`] for the confirmation of a renewal.
    pub(crate) fn submit_renewal(
        self: &Arc<Self>,
        leases: Vec<LeaseId>,
        token: ReadToken,
    ) -> Result<(), EtcdError> {
        let mut renewals = self.renewals.lock();
        if renewals.len() >= Class::Lease.waiting_max() {
            return Err(EtcdError::RequestTooManyRequests);
        }
        renewals.push((leases, token));
        drop(renewals);

        self.submit(Input::Wake, usize::MAX)
    }

    /// [`Self::submit`] that leaves the round to the member's thread.
    pub(crate) fn offer(&self, input: Input, waiting_max: usize) -> Result<(), EtcdError> {
        self.queue(input, waiting_max).map(|()| self.wake())
    }

    /// [`Self::offer`] for an input that must not be lost, and of which there are few.
    pub(crate) fn send(&self, input: Input) {
        // After a stop nothing needs it.
        let _ = self.offer(input, usize::MAX);
    }

    /// Starts an election in the next round, if this member knows no leader.
    pub(crate) fn campaign(&self) {
        self.should_campaign.store(true, Ordering::Release);
        self.wake();
    }

    /// Sends the result of a proposal to its waiter, if there is one.
    pub(crate) fn answer(&self, id: u64, answer: Result<Answer, EtcdError>) {
        if let Some((_, waiter)) = self.waiters.remove(&id) {
            let _ = waiter.send(answer);
        }
    }
}

/// Reports a fatal error after a message which shows that this member must not run.
fn fail_unless_harmless(consensus: &Consensus, error: &StepError) {
    let fail = |what| consensus.cluster.failure.report(ErrorKind::Other, what, error);
    let StepError::UnknownLeader { leader, .. } = error else {
        return fail(
            "two processes are running from copies of the same data directory, or most members \
             were started from old copies of their data directories. If a second process is \
             running as this member, stop that process. Otherwise, do not delete any data. Start \
             this member again and run `endpoint status`. Members that it reports as forked have \
             committed different entries",
        );
    };
    // It may have been sent before that member was removed.
    if consensus.cluster.view().membership.is_removed(*leader) {
        return;
    }
    // After `member replace`, the next start has no other way to find the cluster.
    if let Some(peer) = consensus.cluster.transport.get().and_then(|it| it.peer(*leader)) {
        let urls = Vec::from_iter(peer.urls.iter().map(ToString::to_string));
        let _ = consensus.cluster.layout.set_peer_urls(&urls);
    }
    // Without the mark, each restart would acknowledge writes alone until the next heartbeat. It precedes the
    // report, because a handler may restart the member at once.
    if let Err(error) = consensus.cluster.layout.set_stale(*leader) {
        tracing::error!(
            error = format!("{error:#}"),
            "cannot write the file that prevents this member from restarting with stale data"
        );
    }
    fail("this member's ID was already used in a cluster that is still running");
}

/// Passes the effects of a round to the other threads and to the requests that wait.
struct Driver<'a> {
    consensus: &'a Consensus,
    log: &'a Sender<LogInput>,
}

impl ConsensusDriver<Oneshot> for Driver<'_> {
    fn answer(&mut self, answer: ConsensusAnswer<Oneshot>) {
        match answer {
            ConsensusAnswer::Refused(id, error) => self.consensus.answer(id, Err(error)),
            ConsensusAnswer::ReadRefused(read, error) => send(read, Err(error)),
            ConsensusAnswer::Membership { counted, reply, .. } => {
                if let Err(error) = counted {
                    tracing::error!(%error, "failed to apply a membership change");
                }
                if let Some(reply) = reply {
                    send(reply, Ok(Answer::Empty));
                }
            }
            ConsensusAnswer::Learner(reply, checked) => send(reply, checked),
            ConsensusAnswer::Transfer(reply, begun) => send(reply, begun),
            ConsensusAnswer::TakeOver(reply) => send(reply, ()),
            ConsensusAnswer::HandOver(reply, _) => send(reply, ()),
        }
    }

    fn leadership_changed(&mut self, leadership: Leadership) {
        let cluster = &self.consensus.cluster;
        if cluster.raft.leader().unwrap_or_default() != leadership.leader {
            tracing::info!(leader = %leadership.leader, term = %leadership.term, "leader changed");
            if !leadership.leader.is_none() {
                cluster.metrics.leader_changes.increment(1);
            }
        }
        // A quarantined member is elected only to hand over. It must not compact, compare hashes or write
        // a backup from its store meanwhile.
        let is_leader = leadership.is_leader && cluster.quarantine.get().is_none();
        cluster.raft.set_leadership(Leadership { is_leader, ..leadership }, cluster.now());
    }

    fn committed(&mut self, index: LogIndex) {
        self.consensus.cluster.raft.set_committed(index);
    }

    fn applied(&self) -> LogIndex {
        LogIndex(self.consensus.cluster.applied.index())
    }

    fn send(&mut self, messages: Vec<Message>) {
        if let Some(transport) = self.consensus.cluster.transport.get() {
            transport.send(messages);
        }
    }

    fn log(&mut self, input: LogInput) {
        // This cannot fail, since the log's thread ends after the last round.
        let _ = self.log.send(input);
    }

    fn apply(&mut self, mut input: ApplyInput) {
        // Before the entries are applied, so that no peer compares their effects and misses a fork.
        if let ApplyInput::Work(work) = &input {
            let mut terms = self.consensus.cluster.histories.terms.write();
            work.iter().for_each(|work| terms.add_work(work));
        }
        if let ApplyInput::Work(work) = &mut input
            && shortcut::offer(work)
        {
            return;
        }

        // This fails only during a stop. The next start applies the entries from the log.
        let _ = self.consensus.apply.send(input);
    }

    fn release(&mut self, reads: Vec<ReadToken>) {
        release(reads);
    }
}

/// Whether a test has paused or advanced the runtime's clock. That clock is read between two readings of the real
/// one, so no pause of the process can make it appear early or late.
fn is_time_simulated() -> bool {
    const SKEW_MAX: Duration = Duration::from_millis(500);
    let before = Instant::now();
    let runtime = tokio::time::Instant::now().into_std();
    before.duration_since(runtime).max(runtime.duration_since(Instant::now())) > SKEW_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_runtimes_clock_makes_time_simulated_and_no_pause_of_the_process() {
        let pause = || std::thread::sleep(Duration::from_millis(600));
        pause();
        assert!(!is_time_simulated());
        tokio::time::pause();
        pause();
        assert!(is_time_simulated());
        tokio::time::advance(Duration::from_secs(3_600)).await;
        assert!(is_time_simulated());
    }
}
