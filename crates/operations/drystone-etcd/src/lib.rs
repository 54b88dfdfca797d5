//! Reads the data directory of a stopped etcd member (3.4 to 3.7), so that Drystone can take over
//! its data.
//!
//! # What it is
//! [`DataDir::open`] finds the newest database and reads the entire WAL, which holds the member's
//! identity, term and vote, and every entry that is not in the database yet. [`DataDir::entries`]
//! returns those entries, translating the few v2 store requests that etcd 3.4 and 3.5 still write.
//! [`DataDir::snapshot_members`] returns the membership that the entries start from. [`LogWriter`],
//! [`snap_file`] and [`v2_store`] create the files of a new directory.
//!
//! # What it is not
//! It never modifies the directory that it reads, and does not convert the data itself.
//!
//! # Example
//! ```no_run
//! use drystone_etcd::DataDir;
//!
//! let found = DataDir::open("/var/lib/etcd".as_ref(), None)?;
//! println!("member {} has applied {}", found.member(), found.applied().index);
//! # Ok::<(), drystone_etcd::Error>(())
//! ```
//!
//! # Invariants
//! * No file contents can cause a panic, or use more memory than the size of the file.
//! * Either the result contains everything that the member acknowledged, or opening fails. As in
//!   etcd, an incomplete write at the end of the WAL is assumed to have been interrupted by a
//!   crash.
//! * While a `DataDir` exists, etcd cannot start on the directory.

mod data_dir;
mod error;
mod log;
mod snap;
#[cfg(test)]
mod testing;

pub use data_dir::DataDir;
pub use error::Error;
pub use log::records::{Damage, Records};
pub use log::writer::LogWriter;
pub use log::{Log, Torn};
pub use snap::{SnapshotMembers, snap_file, v2_store};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
