//! The error that a program gets from its embedded server.

use drystone_config::UsageError;
use std::sync::Arc;
use std::{fmt, io};

/// Why a server did not start, or has stopped serving.
///
/// The message is for people. `{:#}` also prints its causes. Programs should match [`Error::kind`].
#[derive(Clone)]
pub struct Error {
    kind: ErrorKind,
    cause: Arc<anyhow::Error>,
}

/// The kinds of [`Error`] that a program may want to handle differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// [`Settings::parse`](drystone_config::Settings::parse) has rejected a flag.
    InvalidSettings,
    /// Another socket is bound to an address to listen on.
    AddressInUse,
    /// Another server or tool has the data directory open.
    DataDirInUse,
    /// The member's files are corrupted, so starting it again will not help.
    Corrupted,
    /// The member serves no clients, because it cannot enable authentication with its `--initial-auth-file`.
    InitialAuth,
    /// The running member could not write its WAL or its store, for example because the disk is full.
    Storage,
    /// Any other error. It may get a kind of its own in a later release.
    Other,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, cause: anyhow::Error) -> Self {
        Self { kind, cause: Arc::new(cause) }
    }

    /// What kind of error this is.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl ErrorKind {
    /// The kind of the outermost cause that has one.
    pub(crate) fn of(error: &anyhow::Error) -> Self {
        error.chain().find_map(Self::of_cause).unwrap_or(Self::Other)
    }

    fn of_cause(cause: &(dyn std::error::Error + 'static)) -> Option<Self> {
        if let Some(error) = cause.downcast_ref::<Error>() {
            return Some(error.kind);
        }
        if let Some(drystone_wal::Error::Locked { .. }) = cause.downcast_ref() {
            return Some(Self::DataDirInUse);
        }
        if let Some(error) = cause.downcast_ref::<io::Error>() {
            return (error.kind() == io::ErrorKind::AddrInUse).then_some(Self::AddressInUse);
        }
        cause.is::<UsageError>().then_some(Self::InvalidSettings)
    }
}

impl From<anyhow::Error> for Error {
    fn from(cause: anyhow::Error) -> Self {
        Self::new(ErrorKind::of(&cause), cause)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.cause, f)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {:?}", self.kind, self.cause)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.cause.chain().nth(1)
    }
}
