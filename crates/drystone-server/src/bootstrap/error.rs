//! Why a start fails. Only [`StartError::Damaged`] can lead to a repair, which discards data.
//!
//! The conversions below are the only way to that variant, and each names the errors that mean damage.
//! Any other error, also one that has lost its type in an `anyhow::Error`, leaves the data alone.

use crate::error::{Error, ErrorKind};
use drystone_backend::BackendError;
use drystone_datadir::RecordError;
use drystone_logging::with_real_paths;
use drystone_machine::MachineError;
use drystone_member::start::ResumeError;
use drystone_types::text::with_sources;
use std::borrow::Cow;
use std::fmt;

#[derive(Debug)]
pub(crate) enum StartError {
    Damaged(Damage),
    Other(anyhow::Error),
}

/// Files of this member have another content than it wrote.
#[derive(Debug, thiserror::Error)]
#[error("{what}{}{advice}", if advice.is_empty() { "" } else { ". " })]
pub(crate) struct Damage {
    pub(crate) part: Part,
    pub(crate) what: String,
    /// What an operator can do; empty if that is not known.
    pub(crate) advice: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Log,
    Store,
    /// One of the small files of the data directory.
    Record,
}

impl StartError {
    fn of(part: Option<Part>, error: impl std::error::Error + Send + Sync + 'static) -> Self {
        match part {
            Some(part) => {
                Self::Damaged(Damage { part, what: with_sources(&error), advice: String::new() })
            }
            None => Self::Other(error.into()),
        }
    }

    /// An error that is no damage, and whose kind the program cannot tell from its causes.
    pub(crate) fn of_kind(kind: ErrorKind, error: anyhow::Error) -> Self {
        Self::Other(Error::new(kind, error).into())
    }

    /// Resolves the paths of a pinned layout, which must still exist.
    pub(crate) fn with_real_paths(self) -> Self {
        match self {
            Self::Damaged(damage) => {
                Self::Damaged(Damage { what: with_real_paths(&damage.what).into_owned(), ..damage })
            }
            Self::Other(error) => match with_real_paths(&format!("{error:#}")) {
                Cow::Owned(text) => Self::of_kind(ErrorKind::of(&error), anyhow::anyhow!(text)),
                Cow::Borrowed(_) => Self::Other(error),
            },
        }
    }

    /// Says what was being done, and keeps the variant.
    pub(crate) fn context(self, context: impl fmt::Display) -> Self {
        match self {
            Self::Damaged(damage) => {
                Self::Damaged(Damage { what: format!("{context}: {}", damage.what), ..damage })
            }
            Self::Other(error) => Self::Other(error.context(context.to_string())),
        }
    }
}

impl From<drystone_wal::Error> for StartError {
    fn from(error: drystone_wal::Error) -> Self {
        Self::of(matches!(error, drystone_wal::Error::Corrupt { .. }).then_some(Part::Log), error)
    }
}

impl From<MachineError> for StartError {
    fn from(error: MachineError) -> Self {
        Self::of(error.is_damage().then_some(Part::Store), error)
    }
}

impl From<BackendError> for StartError {
    fn from(error: BackendError) -> Self {
        if matches!(error, BackendError::InUse { .. }) {
            return Self::of_kind(ErrorKind::DataDirInUse, MachineError::from(error).into());
        }
        MachineError::from(error).into()
    }
}

impl From<RecordError> for StartError {
    fn from(error: RecordError) -> Self {
        Self::of(matches!(error, RecordError::Damaged { .. }).then_some(Part::Record), error)
    }
}

impl From<ResumeError> for StartError {
    fn from(error: ResumeError) -> Self {
        match error {
            ResumeError::Log(error) => error.into(),
            ResumeError::Machine(error) => error.into(),
            other => Self::of(None, other),
        }
    }
}

impl From<anyhow::Error> for StartError {
    fn from(error: anyhow::Error) -> Self {
        Self::Other(error)
    }
}

impl From<StartError> for Error {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Damaged(damage) => Self::new(ErrorKind::Corrupted, damage.into()),
            StartError::Other(error) => error.into(),
        }
    }
}

impl From<StartError> for anyhow::Error {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Damaged(damage) => damage.into(),
            StartError::Other(error) => error,
        }
    }
}
