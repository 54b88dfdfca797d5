//! Keeps log entries on disk that raft no longer needs, until the continuous backup has them.
//!
//! A hold only delays a truncation that is already safe. It is bounded, because a full disk would stop
//! the member: beyond the budget the oldest segments are dropped, and the backup gets a gap.

use drystone_types::LogIndex;
use std::fmt::Debug;

/// A reader that needs old log entries.
pub trait LogHold: Debug + Send + Sync {
    /// The last entry that it no longer needs.
    fn released(&self) -> LogIndex;

    /// How many segments may be kept for it, given that `held` are on disk now. May block on the disk.
    fn segments_max(&self, held: usize) -> usize;
}

/// The last entry to drop if raft allows all up to `wanted`. `ends` has the highest index of each full
/// segment, oldest first.
pub(super) fn limit(
    hold: &dyn LogHold,
    wanted: LogIndex,
    ends: impl Iterator<Item = LogIndex>,
) -> LogIndex {
    let released = hold.released().min(wanted);
    let droppable = ends.take_while(|end| *end <= wanted);
    let held = Vec::from_iter(droppable.skip_while(|end| *end <= released));

    let excess = held.len().saturating_sub(hold.segments_max(held.len()));
    held[..excess].iter().copied().fold(released, LogIndex::max)
}
