//! Removes old entries from the disk on request, because they may have values that must be erased.
//!
//! The log seals its segment, consensus truncates the log at the end of that segment, and the log deletes the sealed
//! segments instead of recycling them. The truncation waits for everyone who still needs the entries.

use drystone_types::{LogIndex, MemberId};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Why old entries are still on the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ErasureObstacle {
    #[default]
    #[error("this member has not applied and flushed all of its entries yet")]
    Unflushed,
    #[error("member {0} is down or lagging, and still needs the old entries")]
    Member(MemberId),
    #[error("the continuous backup still needs the old entries")]
    Backup,
    #[error("the disk has no room for a new WAL segment")]
    NoRoom,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    #[default]
    Done,
    Requested,
    /// The sealed segments end with this entry.
    Sealed(LogIndex),
    Failed,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) stage: Stage,
    pub(crate) obstacle: ErasureObstacle,
    /// Consensus should wake the log, which otherwise continues at the next write.
    pub(crate) is_hurried: bool,
    pub(crate) ticks: u64,
    /// Counts requests, so that the log does not complete one that it has not seen.
    pub(crate) requests: u64,
}

/// The progress of an erasure, shared by its caller, consensus and the log. Nobody holds its lock during I/O.
#[derive(Debug, Default)]
pub struct LogErasure(Mutex<State>);

impl LogErasure {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks for the removal of all entries so far.
    pub fn request(&self) {
        let mut state = self.state();
        let requests = state.requests + 1;
        *state = State { stage: Stage::Requested, is_hurried: true, requests, ..State::default() };
    }

    /// Makes the erasure continue at the next tick, even without writes.
    pub fn hurry(&self) {
        self.state().is_hurried = true;
    }

    /// Whether a flush at `applied` is the last one that the erasure needs.
    pub fn is_covered_by(&self, applied: LogIndex) -> bool {
        match self.state().stage {
            Stage::Requested => false,
            Stage::Sealed(last) => last <= applied,
            Stage::Done | Stage::Failed => true,
        }
    }

    /// `None` once the entries are gone.
    pub fn obstacle(&self) -> Option<ErasureObstacle> {
        let state = self.state();
        (state.stage != Stage::Done).then_some(state.obstacle)
    }
}
