//! Which thread runs a round of consensus.
//!
//! Waking a thread costs more than a round. So the thread that has brought a request, a message or a sync
//! runs the round itself, unless another one is running. The member's thread runs the rest, and ticks.

// Only from the parent: `tests/it/handover.rs` compiles this file with shuttle's locks.
use super::{Consensus, Input, MutexGuard, Rounds};
use drystone_api::errors::EtcdError;
use std::sync::PoisonError;
use std::time::Duration;

/// A commit lets the next batch of proposals go, which takes a second round. Further ones would keep a
/// thread from its own work.
const OWN_ROUNDS_MAX: usize = 2;

type State = super::handover_state::State<Rounds>;
type Locked<'a> = MutexGuard<'a, State>;

impl State {
    /// While a round runs nothing is due: its thread looks again afterwards.
    fn due_at(&self) -> Duration {
        self.rounds.as_ref().map_or(Duration::MAX, |it| it.next_tick().min(self.inbox.due_at()))
    }
}

/// Runs until [`Consensus::stop`].
pub(crate) fn run_member(consensus: &Consensus, mut rounds: Box<Rounds>) {
    // Apply the committed entries of the log before the first input.
    rounds.run(consensus, Vec::new());
    let mut state = consensus.put_back(rounds);
    while !state.is_stopped {
        state.member_wakes_at = state.due_at();
        state = match state.member_wakes_at.saturating_sub(consensus.now()) {
            Duration::ZERO => {
                drop(state);
                drystone_peer::write_directly(|| drop(consensus.round(consensus.lock())));
                consensus.lock()
            }
            wait => {
                consensus
                    .handover
                    .member
                    .wait_timeout(state, wait)
                    .unwrap_or_else(PoisonError::into_inner)
                    .0
            }
        };
    }
}

impl Consensus {
    fn lock(&self) -> Locked<'_> {
        self.handover.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn waiting(&self) -> usize {
        self.lock().inbox.len()
    }

    /// Queues an input unless so many wait. [`Self::run_rounds`] or [`Self::wake`] must follow.
    pub(super) fn queue(&self, input: Input, waiting_max: usize) -> Result<(), EtcdError> {
        let mut state = self.lock();
        if state.is_stopped {
            return Err(EtcdError::Stopped);
        }
        if state.inbox.len() >= waiting_max {
            return Err(EtcdError::RequestTooManyRequests);
        }
        state.inbox.push(input);
        Ok(())
    }

    /// Has the member's thread run a round.
    pub(crate) fn wake(&self) {
        let mut state = self.lock();
        state.inbox.push(Input::Wake);
        self.leave_to_member(state);
    }

    /// Runs the rounds that are due on this thread. Never waits for another round.
    pub(super) fn run_rounds(&self) {
        let mut state = self.lock();
        for _ in 0..OWN_ROUNDS_MAX {
            if state.due_at() > self.now() {
                break;
            }
            state = self.round(state);
        }
        self.leave_to_member(state);
    }

    /// Drops the inputs that wait. The log's thread ends after the last round.
    pub(crate) fn stop(&self) {
        let stopped = State { is_stopped: true, ..State::default() };
        let state = std::mem::replace(&mut *self.lock(), stopped);
        state.rounds.into_iter().for_each(|rounds| rounds.stop());
        self.handover.member.notify_one();
    }

    fn round<'a>(&'a self, mut state: Locked<'a>) -> Locked<'a> {
        let Some(mut rounds) = state.rounds.take() else { return state };
        let now = self.now();
        let mut inputs = Vec::with_capacity(state.inbox.len());
        inputs.extend(std::iter::from_fn(|| state.inbox.pop(now)));
        drop(state);
        rounds.run(self, inputs);
        self.put_back(rounds)
    }

    fn put_back(&self, rounds: Box<Rounds>) -> Locked<'_> {
        let mut state = self.lock();
        state.inbox.settled(rounds.settled(), rounds.leads(), self.now());
        match state.is_stopped {
            true => rounds.stop(),
            false => state.rounds = Some(rounds),
        }
        state
    }

    fn leave_to_member(&self, mut state: Locked<'_>) {
        if state.due_at() < state.member_wakes_at {
            state.member_wakes_at = Duration::ZERO;
            drop(state);
            self.handover.member.notify_one();
        }
    }
}
