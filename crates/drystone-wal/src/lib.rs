//! A write-ahead log for the state that a Raft member must keep across restarts.
//!
//! # What it is
//! Entries, the hard state and snapshot marks are appended to fixed-size segments. All pending
//! records are written with one write and one sync ([`Wal::sync`]). Segments that are no longer
//! needed are renamed and reused.
//!
//! When the log is opened, a torn write at its end is truncated, and corruption of synced data is
//! reported with its file and offset ([`Error::Corrupt`]). Checksums alone cannot tell these cases
//! apart, so each record also stores how far the log had been synced when the record was written.
//! `docs/internals/formats/wal.md` specifies the format and proves that this works.
//!
//! # What it is not
//! A log that is open for writing keeps no entries in memory. The member keeps recent entries, and
//! reads older ones through a [`Reader`]. This crate has no threads, clock or randomness, and takes
//! no part in consensus. It does not repair corruption: a corrupted member is rebuilt from the
//! other members.
//!
//! # The model
//! A [`Disk`] contains files. [`FsDisk`] is the real file system. `testing::SimDisk` (feature
//! `testing`) uses a seed to inject errors and lost, torn and reordered writes. A [`Wal`] is a
//! sequence of records. Appending an entry replaces all entries from that index onward (the later
//! record wins, as in etcd's WAL), and a mark moves the start of the log forward. Opening the log
//! replays the records.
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
//! * Successfully synced bytes are never truncated as a torn write. The exception is the last
//!   batch, until a later record confirms that it was synced ([`Wal::attest`] writes such a
//!   record).
//! * Data is only truncated or reported as corrupted after two reads with the same result.
//! * After a failed write or sync the log refuses all changes; a sync is never retried.
//! * Old content of a recycled file is never read as part of the log.
//! * No file content causes a panic, and memory use is bounded by the file's size.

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
pub use wal::{ReadLog, Wal};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_types as types;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
