//! Errors of a store.

use drystone_types::Applied;
use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// Why an operation of a store failed.
///
/// Retrying does not help with any of these errors. After a failed write or flush, the store
/// rejects all changes ([`BackendError::Poisoned`]), because it is unknown what reached the disk.
/// The member exits and restarts from its durable state.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackendError {
    /// The engine or the operating system reported a failure.
    #[error("the store failed to {action}: {reason}")]
    Io {
        /// What was being done, as a verb phrase.
        action: &'static str,
        /// The kind of failure, such as [`io::ErrorKind::StorageFull`]. It is `Other` if unknown.
        kind: io::ErrorKind,
        /// The engine's error text.
        reason: String,
    },
    /// The stored bytes differ from what was written.
    #[error("the store is corrupted at {place}: {reason}")]
    Corrupt {
        /// Where: a file, or a table and key.
        place: String,
        /// What is wrong.
        reason: String,
    },
    /// An earlier write or flush failed, so the store accepts no more changes.
    #[error("the store is read-only after an earlier failure; restart the member")]
    Poisoned,
    /// Another process, or another part of this one, has the store open.
    #[error(
        "the store at {place} is in use by another process; every member needs its own directory"
    )]
    InUse {
        /// The store's directory.
        place: String,
    },
    /// A batch would have moved the applied mark backwards.
    #[error(
        "a batch at index {} was written after a batch at index {}, but the applied index must \
         not decrease",
        batch.index,
        store.index
    )]
    AppliedBackwards {
        /// The store's mark.
        store: Applied,
        /// The batch's mark.
        batch: Applied,
    },
}

impl BackendError {
    /// A failure of `action` (a verb phrase) for which the engine gave `reason`.
    pub fn io(action: &'static str, reason: impl Display) -> Self {
        Self::Io { action, kind: io::ErrorKind::Other, reason: reason.to_string() }
    }

    /// A failure of `action` (a verb phrase) on a file or directory. It keeps the kind of `error`.
    #[must_use]
    pub fn file(action: &'static str, path: &Path, error: &io::Error) -> Self {
        Self::Io { action, kind: error.kind(), reason: format!("{}: {error}", path.display()) }
    }

    /// Corruption at `place`.
    pub fn corrupt(place: impl Display, reason: impl Display) -> Self {
        Self::Corrupt { place: place.to_string(), reason: reason.to_string() }
    }
}

/// The first damage that a read has found. Shared by the store and its views.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Damage(Arc<OnceLock<(String, String)>>);

impl Damage {
    /// Passes on the result of a read.
    pub fn note<T>(&self, read: Result<T, BackendError>) -> Result<T, BackendError> {
        if let Err(BackendError::Corrupt { place, reason }) = &read {
            self.0.get_or_init(|| (place.clone(), reason.clone()));
        }
        read
    }

    pub fn get(&self) -> Option<BackendError> {
        self.0.get().map(|(place, reason)| BackendError::corrupt(place, reason))
    }
}
