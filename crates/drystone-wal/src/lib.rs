//! A replicated log on disk: the state that a member of a raft group must keep across restarts.
//!
//! # What it is
//! Entries, the hard state and snapshot marks, appended to segments of a fixed size. All pending
//! records are written with one write and one sync ([`Wal::sync`]); segments that are no longer
//! needed are renamed and overwritten instead of creating new files. When the log is opened, a torn
//! write at its end is truncated, and damage to anything that had been synced is reported with its
//! file and offset ([`Error::Corrupt`]). Checksums alone cannot distinguish the two, so records
//! also store how far the log had been synced when they were written. `docs/internals/formats/wal.md`
//! specifies the format and proves this.
//!
//! # What it is not
//! While a log is open for writing, it keeps no entries in memory: a member has the recent ones,
//! and reads older ones through a [`Reader`]. It has no threads, no clock and no randomness, takes
//! no part in consensus, and does not repair damage: a damaged member is rebuilt from the others.
//!
//! # The model
//! A [`Disk`] contains files. [`FsDisk`] is the machine's file system; `testing::SimDisk` (feature
//! `testing`) injects lost, torn and reordered writes and errors from one seed. A [`Wal`] is a
//! sequence of records. Appending an entry replaces all entries from its index on (the later record
//! wins, as in etcd's log); a mark moves the start forward. Opening replays the records.
//!
//! # Example
//! ```
//! use drystone_types::{ClusterId, Entry, HardState, LogIndex, MemberId, Term};
//! use drystone_wal::{Config, FsDisk, Identity, Wal};
//! use std::sync::Arc;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let dir = tempfile::tempdir()?;
//! let owner = Identity { cluster: ClusterId(7), member: MemberId(1) };
//! let config = Config { segment_bytes: 1 << 20, ..Config::default() };
//!
//! let mut wal = Wal::create(Arc::new(FsDisk), dir.path(), config.clone(), owner)?;
//! let entry =
//!     Entry { term: Term(1), index: LogIndex(1), data: "a command".into(), ..Entry::default() };
//! let voted = HardState { term: Term(1), vote: MemberId(1), commit: LogIndex(0) };
//! wal.append(std::slice::from_ref(&entry), Some(voted))?;
//! let durable = wal.sync()?;
//! assert_eq!(durable.last.index, LogIndex(1));
//! drop(wal);
//!
//! let (_, found) = Wal::open(Arc::new(FsDisk), dir.path(), config, owner, LogIndex(0))?;
//! assert_eq!(found.entries, [entry]);
//! assert_eq!(found.hard_state, voted);
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * After a crash the log contains everything that a successful [`Wal::sync`] covered, then a
//!   prefix of what was appended later, and nothing else.
//! * Bytes that a successful sync covered are never truncated as torn, except in the last batch as
//!   long as no later record confirms that it was synced ([`Wal::attest`] writes one).
//! * Data is only truncated or reported as damaged after two reads with the same result.
//! * After a failed write or sync the log refuses all changes; a sync is never retried.
//! * Old content of a recycled file is never read as part of the log.
//! * No bytes on disk cause a panic, and memory for them is bounded by the file's size.

mod buffer;
mod config;
mod disk;
mod error;
mod format;
mod identity;
mod outcome;
mod pool;
mod reader;
mod recover;
mod salvage;
mod scan;
mod state;
#[cfg(feature = "testing")]
pub mod testing;
mod wal;

pub use config::{CONF_BYTES_MAX, Config, RECORD_BYTES_MAX, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
#[doc(hidden)]
pub use disk::ReadOnlyDisk;
pub use disk::{DirLock, Disk, DiskFile, FsDisk};
pub use error::Error;
pub use identity::Identity;
pub use outcome::{Durable, Position, Recovered, SnapshotMark, TornTail};
pub use reader::Reader;
#[doc(hidden)]
pub use salvage::Salvaged;
pub use state::Marker;
pub use wal::{ReadLog, Wal};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_types as types;
