//! The member's thread: runs the rounds of raft for the inputs of its inbox, and for ticks.

use super::rounds::Rounds;
use crate::member::inputs::Input;
use crate::member::threads::Consensus;
use crate::member::wait::wait;
use crossbeam_channel::{Receiver, RecvTimeoutError};
use parking_lot::{MappedMutexGuard, MutexGuard};

/// How often a round with proposals yields under high load, so that more of them join it.
const YIELDS_MAX: usize = 4;

/// Runs until [`Input::Stop`]. Meanwhile the loop is in [`Consensus::rounds`].
pub(crate) fn run_member(consensus: &Consensus, mut rounds: Rounds, inbox: &Receiver<Input>) {
    // Apply the committed entries of the log before the first input.
    rounds.finish(consensus);
    *consensus.rounds.lock() = Some(rounds);
    let running = Running(consensus);
    let mut rounds = running.lock();
    loop {
        let (timeout, is_load_high) = (rounds.until_tick(), rounds.is_load_high());
        drop(rounds);
        let first = wait(inbox, timeout, is_load_high);
        rounds = running.lock();
        let mut has_proposals = match first {
            Ok(Input::Stop) | Err(RecvTimeoutError::Disconnected) => return,
            Ok(input) => rounds.take(consensus, input),
            Err(RecvTimeoutError::Timeout) => false,
        };
        let mut yields = if is_load_high { YIELDS_MAX } else { 0 };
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
    }
}

/// Stops the loop when it is dropped, also by a panic. The log's thread waits for that.
struct Running<'a>(&'a Consensus);

impl Running<'_> {
    fn lock(&self) -> MappedMutexGuard<'_, Rounds> {
        MutexGuard::map(self.0.rounds.lock(), |rounds| rounds.as_mut().expect("no round panicked"))
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let rounds = self.0.rounds.lock().take();
        if let Some(rounds) = rounds {
            rounds.stop();
        }
    }
}
