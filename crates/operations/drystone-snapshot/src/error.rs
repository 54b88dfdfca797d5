//! What can be wrong with a snapshot.

use drystone_backend::BackendError;
use std::io;

/// Why a snapshot cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read.
    #[error("cannot read the snapshot")]
    Io(#[from] io::Error),
    /// The file is no database, or a damaged one.
    #[error(transparent)]
    Database(#[from] drystone_bolt::Error),
    /// A checkpoint archive cannot be used.
    #[error("cannot unpack the snapshot: {reason}")]
    Checkpoint {
        /// What is wrong.
        reason: String,
    },
    /// The output failed.
    #[error(transparent)]
    Write(#[from] drystone_bolt::WriteError),
    /// A store failed.
    #[error(transparent)]
    Store(#[from] BackendError),
    /// The store changed between planning and writing. Use the same view for both.
    #[error("the store changed while the snapshot was being written")]
    Changed,
    /// A newer etcd wrote the snapshot.
    #[error(
        "the snapshot is from etcd {found}, but the newest supported version is 3.7. If its \
         cluster is lost, first restore the snapshot with etcd's own etcdutl, and start that etcd. \
         Then, {}, and save a new snapshot",
        drystone_common::etcd::DOWNGRADE_ADVICE
    )]
    Newer {
        /// The version.
        found: String,
    },
    /// A record is not one of etcd's.
    #[error("the snapshot is corrupted at key {key} in bucket {bucket}: {reason}")]
    Record {
        /// The bucket.
        bucket: &'static str,
        /// The key, escaped.
        key: String,
        /// What is wrong.
        reason: &'static str,
    },
    /// The revision cannot be raised so far.
    #[error("cannot raise revision {revision} by {bump}: the result would be too large")]
    Bump {
        /// The newest revision of the snapshot.
        revision: i64,
        /// What was to be added.
        bump: u64,
    },
    /// The new store does not have what the snapshot has.
    #[error(
        "the restored data differs from the snapshot (checksum {restored:08x} instead of \
         {snapshot:08x}); check the disk, then restore again"
    )]
    Different {
        /// The checksum of the snapshot.
        snapshot: u32,
        /// The checksum of the new store.
        restored: u32,
    },
}
