//! Errors of the log.

use crate::Identity;
use drystone_types::LogIndex;
use std::{io, path::PathBuf};

/// Why an operation of the log failed.
///
/// How to handle them: [`Error::BufferFull`], [`Error::RecordTooLarge`] and [`Error::OutOfOrder`]
/// refuse one call and change nothing. After [`Error::Io`] and [`Error::Poisoned`] the process must
/// stop and read again what is durable. The others prevent opening the log, and need an operator.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The disk reported an error. Every call that would change the log returns [`Error::Poisoned`]
    /// from now on (except after an error of [`crate::Wal::tend`]).
    #[error("cannot {action} {}", path.display())]
    Io {
        /// What was being done, as a verb phrase.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// Bytes that had been synced are damaged or fail with EIO, in two consecutive reads. Nothing was
    /// changed.
    #[error("the log is damaged in {} at byte {offset}: {reason}", file.display())]
    Corrupt {
        /// The damaged file.
        file: PathBuf,
        /// The offset of the first invalid record.
        offset: u64,
        /// What is wrong, and why it cannot be a torn write.
        reason: String,
    },
    /// Repeated reads of the log differ: the disk or the path to it is faulty. Nothing was changed,
    /// and opening the log again may succeed.
    #[error("{} reads differently each time at byte {offset}", file.display())]
    Unsteady {
        /// The file.
        file: PathBuf,
        /// The offset of the record that differs.
        offset: u64,
    },
    /// An earlier write or sync failed; what reached the disk is unknown.
    #[error("the log is read-only after an earlier failure; restart the member")]
    Poisoned,
    /// Another process, most likely a running member, has locked the directory.
    #[error("the log directory {} is in use by another process", dir.display())]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// There is no log to open.
    #[error("there is no log in {}", dir.display())]
    Missing {
        /// The directory.
        dir: PathBuf,
    },
    /// The log to be created exists already.
    #[error("there is a log already in {}", dir.display())]
    Exists {
        /// The directory.
        dir: PathBuf,
    },
    /// The log belongs to another member or another cluster.
    #[error("{} belongs to {found}, not to {expected}", file.display())]
    Foreign {
        /// The file with the other owner.
        file: PathBuf,
        /// Its owner.
        found: Identity,
        /// The owner that was given.
        expected: Identity,
    },
    /// The log was written by a later version of this crate.
    #[error("{} has format version {found}; this program reads {supported}", file.display())]
    Version {
        /// The file.
        file: PathBuf,
        /// Its version.
        found: u32,
        /// The newest version that this program reads.
        supported: u32,
    },
    /// The data that waits for a sync has reached its bound. Nothing of the call was added: sync
    /// and call again; a call that exceeds the bound by itself has to be split.
    #[error("{asked_bytes} bytes do not fit: {buffered_bytes} of {limit_bytes} wait for a sync")]
    BufferFull {
        /// Bytes that wait for a sync.
        buffered_bytes: usize,
        /// Bytes that the call would have added.
        asked_bytes: usize,
        /// The bound, [`crate::Config::buffer_bytes_max`].
        limit_bytes: usize,
    },
    /// One entry or one configuration exceeds the size of a record. Nothing was added.
    #[error("a record of {bytes} bytes is larger than {limit_bytes}")]
    RecordTooLarge {
        /// Its size.
        bytes: usize,
        /// The bound, [`crate::Config::record_bytes_max`].
        limit_bytes: usize,
    },
    /// An entry or a mark does not continue this log. Nothing was added.
    #[error("index {index} does not fit a log that holds {first} to {last}: {reason}")]
    OutOfOrder {
        /// The given index.
        index: LogIndex,
        /// The first index that the log may contain.
        first: LogIndex,
        /// The last index that the log contains.
        last: LogIndex,
        /// The violated rule.
        reason: &'static str,
    },
    /// The configuration contradicts itself or the format's bounds.
    #[error("bad configuration of the log: {reason}")]
    Config {
        /// What is wrong.
        reason: &'static str,
    },
}

impl Error {
    pub(crate) fn io(
        action: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { action, path, source }
    }

    pub(crate) fn corrupt(
        file: impl Into<PathBuf>,
        offset: u32,
        reason: impl Into<String>,
    ) -> Self {
        Self::Corrupt { file: file.into(), offset: u64::from(offset), reason: reason.into() }
    }
}
