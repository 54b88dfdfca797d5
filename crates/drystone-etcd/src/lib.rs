//! Reads the data directory of a stopped etcd 3.4 to 3.7, to go on with its data.
//!
//! # What it is
//! [`DataDir::open`] finds the newest database and reads the whole log next to it: the member's
//! identity, term and vote, and every entry that the database does not contain yet.
//! [`DataDir::entries`] returns these entries. The few requests of the
//! old v2 store that etcd 3.4 and 3.5 still write are translated.
//! [`DataDir::snapshot_members`] returns the members that these entries change.
//! [`LogWriter`], [`snap_file`] and [`v2_store`] make the files of a new directory.
//!
//! # What it is not
//! It changes nothing in the directory, and does not convert the data itself.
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
//! * No bytes of a file cause a panic, or take more memory than the file has.
//! * Everything that the member acknowledged is in the result, or opening fails. Like etcd, this
//!   takes an incomplete write at the end of the log for one that a crash interrupted.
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
