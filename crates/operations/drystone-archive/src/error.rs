//! What can be wrong with an archive.

use drystone_types::LogIndex;
use std::path::PathBuf;

/// Why something cannot be archived or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The URL of the archive cannot be used.
    #[error(
        "cannot use {url:?} as the backup location: {reason}. The location must be an accessible \
         file:///dir or s3://bucket/prefix (or gs://, az://)"
    )]
    Url {
        /// The URL.
        url: String,
        /// What is wrong.
        reason: String,
    },
    /// A variable that configures the bucket, or a setting in a file, cannot be used.
    #[error("cannot open the backup storage: {name} {reason}")]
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
    #[error("cannot use the key file {}: {reason}", path.display())]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// An object is encrypted, and there is no key.
    #[error("{object} is encrypted; specify the key file to decrypt it")]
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
    /// A member without a key would add plaintext to an encrypted archive.
    #[error(
        "this member has no --backup-key-file, but timeline {timeline} at --backup-url is \
         encrypted. Restart the member with the key file. To back up without encryption, set \
         --backup-url to a new location"
    )]
    KeyRequired {
        /// Its folder below the URL.
        timeline: String,
    },
    /// A member without a key cannot tell whether the archive is encrypted.
    #[error(
        "this member has no --backup-key-file, and timeline {timeline} at --backup-url is too \
         corrupted to tell whether it is encrypted. Restart the member with a key file, or set \
         --backup-url to a new location"
    )]
    MaybeEncrypted {
        /// Its folder below the URL.
        timeline: String,
    },
    /// The bytes of an object are not what was written.
    #[error("{object} is corrupted: {reason}")]
    Damaged {
        /// The object.
        object: String,
        /// What is wrong.
        reason: &'static str,
    },
    /// Two objects have different entries at one place of the log.
    #[error(
        "entry {index} does not follow from the previous entries: the timeline mixes two \
         clusters' entries"
    )]
    Disagree {
        /// The entry.
        index: LogIndex,
    },
    /// An entry does not follow the one before.
    #[error(
        "entries are missing from the archive: expected entry {expected}, but found entry {found}"
    )]
    Missing {
        /// The first missing entry.
        expected: LogIndex,
        /// The next entry that exists.
        found: LogIndex,
    },
    /// An object is encrypted with a key that was not given.
    #[error(
        "{object} is encrypted with a different key (key ID {key:016x}); specify the key file \
         for that key"
    )]
    OtherKey {
        /// The object.
        object: String,
        /// The [id](crate::Key::id) of its key.
        key: u64,
    },
    /// Entries give another state than they gave in the cluster.
    #[error("replaying the entries in {object} produces a different state than the cluster had")]
    OtherState {
        /// Their batch.
        object: String,
    },
    /// The state that was asked for cannot be restored, or not with certainty. The text says which can.
    #[error("{0}")]
    Refused(String),
    /// The member's store cannot be read.
    #[error("cannot read the store: {0}")]
    Member(Cause),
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
    /// Whether an object is missing or of no use, so that trying again does not help.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Store(object_store::Error::NotFound { .. })
                | Self::NoKey { .. }
                | Self::NotEncrypted { .. }
                | Self::OtherKey { .. }
                | Self::Damaged { .. }
                | Self::Disagree { .. }
                | Self::Missing { .. }
                | Self::OtherState { .. }
        )
    }

    /// Whether an object does not exist.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Store(object_store::Error::NotFound { .. }))
    }

    pub(crate) fn is_denied(&self) -> bool {
        matches!(self, Self::Store(object_store::Error::PermissionDenied { .. }))
    }

    /// Whether this is how a bucket refuses to replace an object: Google's with 403, Azure's with 409.
    pub(crate) fn may_be_refused_replacement(&self) -> bool {
        use object_store::Error::{AlreadyExists, PermissionDenied};
        matches!(self, Self::Store(PermissionDenied { .. } | AlreadyExists { .. }))
    }

    pub(crate) fn damaged(object: impl Into<String>, reason: &'static str) -> Self {
        Self::Damaged { object: object.into(), reason }
    }
}

/// Why a member cannot give its store.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why bytes are no batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub &'static str);
