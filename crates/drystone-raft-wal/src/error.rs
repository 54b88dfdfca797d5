//! Errors.

use std::io;
use std::path::PathBuf;

/// Why a replica cannot start or continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The log cannot be read or written.
    #[error(transparent)]
    Wal(#[from] drystone_wal::Error),
    /// The settings are invalid, or the log is inconsistent.
    #[error(transparent)]
    Recover(#[from] drystone_raft::RecoverError),
    /// The list of initial voters (`founders`) is empty.
    #[error(
        "`founders` must not be empty; a member that is added later must use the same list as the \
         other members"
    )]
    NoFounders,
    /// A snapshot file cannot be read or written, or is corrupted.
    #[error("cannot use the snapshot {}", path.display())]
    Snapshot {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: io::Error,
    },
    /// The end of the log is missing.
    #[error("the log in {} is older than this member's snapshots; replace this member", path.display())]
    LogTruncated {
        /// Its directory.
        path: PathBuf,
    },
    /// The error of [`StateMachine::restore`](crate::StateMachine::restore).
    #[error("the state machine cannot restore its snapshot")]
    Restore(#[source] io::Error),
    /// The error of a method of [`DiskState`](crate::DiskState).
    #[error("the state machine cannot use its files")]
    DiskState(#[source] io::Error),
    /// The state machine's files and the log do not belong together.
    #[error(
        "the state machine does not fit the log in {}: {reason}. Check its settings, or replace \
         this member",
        path.display()
    )]
    Mismatch {
        /// The replica's directory.
        path: PathBuf,
        /// What is wrong with the state machine.
        reason: &'static str,
    },
    /// Raft rejected a snapshot for a peer.
    #[error(transparent)]
    Offer(#[from] drystone_raft::SnapshotError),
    /// An earlier call has failed.
    #[error("the replica stopped after an error; open the replica again")]
    Stopped,
}
