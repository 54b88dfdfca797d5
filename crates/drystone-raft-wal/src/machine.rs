//! What a program implements.

use bytes::Bytes;
use drystone_raft::ConfChange;
use drystone_types::{Applied, Entry};
use std::io;

/// The replicated state. The same entries must give the same state on every member.
pub trait StateMachine {
    /// Applies a committed command, which is `entry.data`. Empty commands are skipped.
    fn apply(&mut self, entry: &Entry);

    /// Serializes the entire state.
    fn snapshot(&self) -> Bytes;

    /// Replaces the state with a snapshot from this or another member.
    fn restore(&mut self, snapshot: Bytes) -> io::Result<()>;

    /// Called when a member is added, updated or removed. If you store member addresses, include
    /// them in snapshots too.
    fn conf_changed(&mut self, _change: &ConfChange) {}

    /// Called once the state includes everything that was committed before the
    /// [`DurableReplica::read_index`](crate::DurableReplica::read_index) call with this context.
    fn read_ready(&mut self, _context: Bytes) {}

    /// A state machine that keeps its own data on disk returns `Some(self)`, always and on every member.
    /// [`StateMachine::snapshot`] and [`StateMachine::restore`] are then never called.
    fn on_disk(&mut self) -> Option<&mut dyn DiskState> {
        None
    }
}

/// A state as it was at one moment, in pieces of about a megabyte.
pub type Pieces = Box<dyn Iterator<Item = io::Result<Bytes>> + Send + Sync>;

/// The files of a state machine that keeps its own data on disk.
///
/// [`StateMachine::apply`] must store the entry's index and term in the same atomic write as its changes. That write
/// need not be synced: after a crash, the replica applies the entries after [`DiskState::applied`] again, and repeats
/// the calls to [`StateMachine::conf_changed`] for them. If the write fails, end the process.
pub trait DiskState {
    /// The newest entry that the state includes; all zero for a new state.
    fn applied(&self) -> Applied;

    /// Stores `applied` as the newest entry, and makes the state durable. The replica then drops the entries up to it.
    fn flush(&mut self, applied: Applied) -> io::Result<()>;

    /// The current state, including its newest entry, for another member. Later changes must not show in it.
    fn export(&mut self) -> io::Result<Pieces>;

    /// Starts to receive another member's state, beside the current one. Discards an unfinished import.
    fn begin_import(&mut self) -> io::Result<()>;

    /// Adds the next piece of [`DiskState::export`].
    fn import(&mut self, piece: Bytes) -> io::Result<()>;

    /// Replaces the current state with the imported one, durably. A crash must leave one or the other.
    fn finish_import(&mut self) -> io::Result<()>;
}
