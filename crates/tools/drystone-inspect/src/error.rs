//! Errors. Each text names the cause, and what to do where that is known.

use drystone_client::ErrorKind;

/// A result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Why something cannot be shown or reverted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error(transparent)]
    Call(#[from] drystone_client::Error),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The source no longer has that state, or does not know that time. A backup may.
    #[error("{0}")]
    NotKept(String),
    /// A snapshot, a backup or a member cannot be read.
    #[error("{0}")]
    Unreadable(String),
    /// The members show this only to root.
    #[error("this operation requires a user with the root role")]
    NeedsRoot,
    /// A temporary file cannot be written or read.
    #[error("cannot use a temporary file in {dir}: {0}. Free up space there, or set TMPDIR to a \
         different directory", dir = std::env::temp_dir().display())]
    Temporary(String),
}

impl Error {
    /// Whether the user lacks a permission, or is unknown.
    #[must_use]
    pub fn is_denied(&self) -> bool {
        matches!(self, Self::NeedsRoot)
            || matches!(self, Self::Call(error) if error.kind() == ErrorKind::Denied)
    }

    pub(crate) fn temporary(cause: impl std::fmt::Display) -> Self {
        Self::Temporary(cause.to_string())
    }
}
