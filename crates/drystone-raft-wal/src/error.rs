//! Errors.

use std::io;
use std::path::PathBuf;

/// Why a replica cannot start or go on.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The log cannot be read or written.
    #[error(transparent)]
    Wal(#[from] drystone_wal::Error),
    /// The settings are invalid, or the log contradicts itself.
    #[error(transparent)]
    Recover(#[from] drystone_raft::RecoverError),
    /// There are no founders.
    #[error("a group needs founders; a member that is added later takes those of the others")]
    NoFounders,
    /// A snapshot's file cannot be read or written, or is damaged.
    #[error("cannot use the snapshot {}", path.display())]
    Snapshot {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: io::Error,
    },
    /// The log has lost its end.
    #[error("the log {} is older than the snapshots beside it; replace this member", path.display())]
    LogTruncated {
        /// Its directory.
        path: PathBuf,
    },
    /// The error of [`StateMachine::restore`](crate::StateMachine::restore).
    #[error("the state machine cannot restore its snapshot")]
    Restore(#[source] io::Error),
    /// Raft refused a snapshot for a peer.
    #[error(transparent)]
    Offer(#[from] drystone_raft::SnapshotError),
    /// An earlier call has failed.
    #[error("the replica has stopped after an error; open it again")]
    Stopped,
}
