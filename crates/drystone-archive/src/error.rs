//! What can be wrong with an archive.

use drystone_types::LogIndex;
use std::path::PathBuf;

/// Why something cannot be archived or restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The URL of the archive cannot be used.
    #[error(
        "{url:?} is no place for backups: {reason}; use file:///dir or s3://bucket/prefix (or gs://, az://)"
    )]
    Url {
        /// The URL.
        url: String,
        /// What is wrong.
        reason: String,
    },
    /// A variable that configures the bucket, or a setting in a file, cannot be used.
    #[error("the backup's store cannot be opened: {name} {reason}")]
    Variable {
        /// Its name.
        name: String,
        /// What is wrong.
        reason: String,
    },
    /// The directory or bucket failed.
    #[error("{0}")]
    Store(object_store::Error),
    /// The file with the key cannot be read or has no key.
    #[error("the key file {}: {reason}", path.display())]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// An object is encrypted, and there is no key.
    #[error("{object} is encrypted: give the key file")]
    NoKey {
        /// The object.
        object: String,
    },
    /// An object is not encrypted, though there is a key. Someone may have replaced it.
    #[error("{object} is not encrypted, but a key file was given")]
    NotEncrypted {
        /// The object.
        object: String,
    },
    /// The bytes of an object are not what was written.
    #[error("{object} is damaged: {reason}")]
    Damaged {
        /// The object.
        object: String,
        /// What is wrong.
        reason: &'static str,
    },
    /// Two objects have different entries at one place of the log.
    #[error("two backups of entry {index} differ: the archive mixes two clusters")]
    Disagree {
        /// The entry.
        index: LogIndex,
    },
    /// An entry does not follow the one before.
    #[error("the entries from {expected} to {found} are missing in the archive")]
    Missing {
        /// The first missing entry.
        expected: LogIndex,
        /// The next entry that exists.
        found: LogIndex,
    },
    /// The caller stopped it.
    #[error("cancelled")]
    Cancelled,
    /// The state machine or its store failed.
    #[error(transparent)]
    Machine(#[from] drystone_machine::MachineError),
    /// A store failed.
    #[error(transparent)]
    Backend(#[from] drystone_backend::BackendError),
}

impl Error {
    pub(crate) fn damaged(object: impl Into<String>, reason: &'static str) -> Self {
        Self::Damaged { object: object.into(), reason }
    }
}
