//! The member's thread: runs raft, and answers the requests that wait for it.

use super::load::Load;
use super::{fatal, release, send};
use crate::member::inputs::{ApplyInput, Input, Oneshot, ReadToken};
use crate::member::shared::Shared;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use drystone_machine::Answer;
use drystone_member::drive::{
    ConsensusAnswer, ConsensusDriver, ConsensusLoop, ConsensusLoopConfig, LogInput, Progress,
};
use drystone_member::{Leadership, Node};
use drystone_raft::Message;
use drystone_types::LogIndex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// How often a round with proposals yields under high load, so that more of them join it.
const YIELDS_MAX: usize = 4;

/// The member's thread: it runs the consensus loop.
pub(crate) struct MemberThread {
    shared: Arc<Shared>,
    consensus: ConsensusLoop<Oneshot>,
    inbox: Receiver<Input>,
    log: Sender<LogInput>,
    /// Origin of the loop's time. This is real time, not the runtime's clock, which tests may
    /// pause: the other members' election timeouts go on meanwhile.
    origin: Instant,
}

impl MemberThread {
    pub(crate) fn new(
        shared: Arc<Shared>,
        node: Node<ReadToken>,
        inbox: Receiver<Input>,
        log: Sender<LogInput>,
    ) -> Self {
        let tick = shared.config.heartbeat_interval;
        let config = ConsensusLoopConfig {
            campaign_alone: shared.config.initial_election_tick_advance,
            ..ConsensusLoopConfig::new(tick)
        };
        let consensus = ConsensusLoop::new(config, node, tick);
        Self { shared, consensus, inbox, log, origin: Instant::now() }
    }

    /// Runs until [`Input::Stop`].
    pub(crate) fn run(mut self) {
        self.run_rounds();
        if let Some(last) = self.consensus.stop() {
            let _ = self.log.send(last);
        }
    }

    fn run_rounds(&mut self) {
        // Apply the committed entries of the log before the first input.
        self.finish_round();
        let mut load = Load::new();
        loop {
            let wait = self.consensus.next_tick().saturating_sub(self.origin.elapsed());
            let committed = self.shared.status.committed.load(Ordering::Acquire);
            let mut has_proposals = match load.receive(committed, &self.inbox, wait) {
                Ok(Input::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(input) => self.take(input),
                Err(RecvTimeoutError::Timeout) => false,
            };
            let mut yields = if load.is_high() { YIELDS_MAX } else { 0 };
            // Handle more inputs in the same round: they share one append, one sync and one message
            // to each member.
            while !self.consensus.is_full() {
                match self.inbox.try_recv() {
                    Ok(Input::Stop) => return,
                    Ok(input) => has_proposals |= self.take(input),
                    Err(_) if has_proposals && yields > 0 => {
                        yields -= 1;
                        std::thread::yield_now();
                    }
                    Err(_) => break,
                }
            }
            self.finish_round();
        }
    }

    /// Returns whether the input was a proposal.
    fn take(&mut self, input: Input) -> bool {
        let is_proposal = matches!(input, Input::Propose { .. });
        if let Err(error) = self.consensus.take(input) {
            fatal(
                "two processes run from copies of one data directory: keep one of them, and remove \
                 the other with its data",
                &error,
            )
        }
        is_proposal
    }

    fn finish_round(&mut self) {
        let status = &self.shared.status;
        if status.should_campaign.swap(false, Ordering::AcqRel) {
            self.consensus.campaign();
        }
        // The other threads have stored these counters. A stale value only delays a step.
        let progress = Progress {
            persisted: status.persisted.load(Ordering::Acquire),
            applied: LogIndex(status.applied.load(Ordering::Acquire)),
            flushed: LogIndex(status.flushed.load(Ordering::Acquire)),
            is_quarantined: self.shared.quarantine.get().is_some(),
        };
        let waiters = &self.shared.waiters;
        let is_waiting = |id| waiters.contains_key(&id);
        let round = self.consensus.finish_round(self.origin.elapsed(), progress, is_waiting);
        if round.is_heartbeat_late {
            self.shared.metrics.late_ticks.increment(1);
        }
        round.carry_out(self);
    }
}

impl ConsensusDriver<Oneshot> for MemberThread {
    fn answer(&mut self, answer: ConsensusAnswer<Oneshot>) {
        match answer {
            ConsensusAnswer::Refused(id, error) => self.shared.answer(id, Err(error)),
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
            ConsensusAnswer::HandOver(reply, to) => {
                if let Some(to) = to {
                    tracing::info!(%to, "transferring leadership");
                }
                send(reply, ());
            }
        }
    }

    fn leadership_changed(&mut self, leadership: Leadership) {
        let status = &self.shared.status;
        let leader = leadership.leader.0;
        if status.leader.swap(leader, Ordering::AcqRel) != leader {
            tracing::info!(leader = %leadership.leader, term = %leadership.term, "leader changed");
            if leader != 0 {
                let now = u64::try_from(self.shared.now().as_millis()).unwrap_or(u64::MAX);
                status.elected_millis.store(now, Ordering::Release);
                self.shared.metrics.leader_changes.increment(1);
            }
        }
        status.term.store(leadership.term.0, Ordering::Release);
        status.is_leader.store(leadership.is_leader, Ordering::Release);
    }

    fn committed(&mut self, index: LogIndex) {
        self.shared.status.committed.store(index.0, Ordering::Release);
    }

    fn applied(&self) -> LogIndex {
        LogIndex(self.shared.status.applied.load(Ordering::Acquire))
    }

    fn send(&mut self, messages: Vec<Message>) {
        if let Some(transport) = self.shared.transport.get() {
            transport.send(messages);
        }
    }

    fn log(&mut self, input: LogInput) {
        // This cannot fail, since the log's thread ends after this one.
        let _ = self.log.send(input);
    }

    fn apply(&mut self, input: ApplyInput) {
        // This cannot fail, since the apply thread ends after this one.
        let _ = self.shared.apply.send(input);
    }

    fn release(&mut self, reads: Vec<ReadToken>) {
        release(reads);
    }
}
