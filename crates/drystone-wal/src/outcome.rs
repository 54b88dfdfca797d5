//! Results of the log's operations, and snapshot marks.

use bytes::Bytes;
use drystone_types::{Applied, Entry, HardState};
use std::path::PathBuf;

/// A position in the log's files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The segment's sequence number.
    pub segment: u64,
    /// Bytes from the start of its file.
    pub offset: u32,
}

/// What a successful sync made durable: everything that was appended before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Durable {
    /// The last entry.
    pub last: Applied,
    /// The hard state.
    pub hard_state: HardState,
    /// The end of the log's bytes.
    pub position: Position,
}

/// A snapshot that replaces all entries up to an index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMark {
    /// The last entry that the snapshot includes.
    pub at: Applied,
    /// The cluster's configuration there, in the caller's own encoding; at most
    /// [`crate::CONF_BYTES_MAX`] bytes. Returned when the log is opened.
    pub conf: Bytes,
}

/// Where a torn write at the end of the log was truncated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The file.
    pub file: PathBuf,
    /// The new end of the log.
    pub offset: u64,
}

/// The content of a log when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The newest hard state.
    pub hard_state: HardState,
    /// The entry before the first one in the log: the newest mark.
    pub start: Applied,
    /// The configuration of the newest mark that had one; empty when there was none.
    pub conf: Bytes,
    /// The last entry; equal to `start` when there are none.
    pub last: Applied,
    /// The entry before the first of `entries`; equal to `last` when there are none.
    pub before: Applied,
    /// The entries from the requested index, or from the start, without gaps.
    pub entries: Vec<Entry>,
    /// Set when recognizable parts of an unsynced write were truncated. A torn write may leave
    /// nothing recognizable.
    pub torn: Option<TornTail>,
}
