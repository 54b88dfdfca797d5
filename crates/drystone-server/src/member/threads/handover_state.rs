//! What the threads that run rounds share. `R` is the consensus loop.

// Only from the parent: `tests/it/handover.rs` compiles this file with shuttle's locks.
use super::{Condvar, Inbox, Mutex};
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Handover<R> {
    pub(super) state: Mutex<State<R>>,
    pub(super) member: Condvar,
}

#[derive(Debug)]
pub(super) struct State<R> {
    pub(super) inbox: Inbox,
    /// The thread that runs a round has taken it.
    pub(super) rounds: Option<Box<R>>,
    /// When the member's thread looks at the state again.
    pub(super) member_wakes_at: Duration,
    pub(super) is_stopped: bool,
}

impl<R> Default for Handover<R> {
    fn default() -> Self {
        Self { state: Mutex::default(), member: Condvar::default() }
    }
}

impl<R> Default for State<R> {
    fn default() -> Self {
        Self {
            inbox: Inbox::default(),
            rounds: None,
            member_wakes_at: Duration::ZERO,
            is_stopped: false,
        }
    }
}
