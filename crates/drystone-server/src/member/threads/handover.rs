//! Which thread runs a round of consensus.
//!
//! The member's thread runs rounds for the inputs of its inbox, and for ticks. A worker with a proposal,
//! or the log's thread after a sync, runs the round itself if the loop is idle. If it cannot, it must
//! leave an input in the inbox: the running round may have read the counters already.

// Only from the parent: `tests/it/handover.rs` compiles this file with shuttle's locks.
use super::{Consensus, Input, Receiver, RecvTimeoutError, Rounds, receive};

/// How often a round with proposals yields under high load, so that more of them join it.
const YIELDS_MAX: usize = 4;

/// Runs until [`Input::Stop`]. Meanwhile the loop is in [`Consensus::rounds`].
pub(crate) fn run_member(consensus: &Consensus, mut rounds: Rounds, inbox: &Receiver<Input>) {
    // Apply the committed entries of the log before the first input.
    rounds.finish(consensus);
    let mut timeout = rounds.until_tick();
    *consensus.rounds.lock() = Some(rounds);
    let _running = Running(consensus);
    loop {
        let first = receive(inbox, timeout);
        let mut slot = consensus.rounds.lock();
        let rounds = slot.as_mut().expect("no round panicked");
        let mut has_proposals = match first {
            Ok(Input::Stop) | Err(RecvTimeoutError::Disconnected) => return,
            Ok(input) => rounds.take(consensus, input),
            Err(RecvTimeoutError::Timeout) => false,
        };
        let mut yields = if consensus.is_load_high() { YIELDS_MAX } else { 0 };
        // Handle more inputs in the same round: they share one append, one sync and one message
        // to each member.
        while !rounds.is_full() {
            match inbox.try_recv() {
                Ok(Input::Stop) => return,
                Ok(input) => has_proposals |= rounds.take(consensus, input),
                Err(_) if has_proposals && yields > 0 => {
                    yields -= 1;
                    std::thread::yield_now();
                }
                Err(_) => break,
            }
        }
        rounds.finish(consensus);
        timeout = rounds.until_tick();
    }
}

impl Consensus {
    /// Wakes the member's thread after a counter changed.
    pub(crate) fn wake(&self) {
        // A full inbox keeps the thread awake anyway.
        let _ = self.inbox.try_send(Input::Wake);
    }

    /// As [`Self::wake`], but runs the round on this thread if it may.
    pub(super) fn run_round_or_wake(&self) {
        if self.try_round(Input::Wake).is_some() {
            self.wake();
        }
    }

    /// Runs a round for `input` on this thread, or returns it for the inbox. Never waits.
    pub(crate) fn try_round(&self, input: Input) -> Option<Input> {
        let has_proposal = matches!(input, Input::Propose { .. });
        if self.inbox.is_empty()
            && let Some(mut slot) = self.rounds.try_lock()
            // Taken out, so that a panic ends the loop also in a program that unwinds.
            && let Some(mut rounds) = slot.take_if(|it| it.admit_direct(has_proposal))
        {
            rounds.take(self, input);
            rounds.finish(self);
            *slot = Some(rounds);
            return None;
        }
        Some(input)
    }
}

/// Stops the loop when it is dropped, also by a panic. The log's thread waits for that.
struct Running<'a>(&'a Consensus);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let rounds = self.0.rounds.lock().take();
        if let Some(rounds) = rounds {
            rounds.stop();
        }
    }
}
