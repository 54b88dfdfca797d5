//! Continuous backup: committed log entries and base images in a directory or a bucket.
//!
//! # What it is
//! An [`Archive`] holds, for each cluster, base images with etcd's snapshots and batches of the log
//! entries after them (`docs/internals/formats/backup-archive.md`). [`archive()`] writes and verifies it for a
//! member. [`Archive::choose`] finds the state at a revision or a moment, and [`Archive::replay`] applies
//! the entries to an image, so that the state is exactly what the cluster had.
//!
//! # What it is not
//! It reads no store or log but through [`Source`], and makes no data directory.
//!
//! # Example
//! ```
//! use drystone_archive::{Archive, LogName, LoggedEntry, Settings, encode};
//! use drystone_types::{ClusterId, Entry, LogIndex, Term};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let folder = tempfile::tempdir()?;
//! let archive = Archive::open(&format!("file://{}", folder.path().display()), None, [])?;
//! let entry = Entry { index: LogIndex(1), term: Term(1), ..Entry::default() };
//! let name = LogName {
//!     first: entry.index,
//!     last: entry.index,
//!     time_ms: 5,
//!     revision: 1,
//!     term: entry.term,
//! };
//! let batch = encode(Settings::default(), &[LoggedEntry { entry, time_ms: 5 }])?;
//! archive.put_log(ClusterId(7), 1, name, batch).await?;
//! assert_eq!(archive.newest(ClusterId(7)).await?.unwrap().end(), Some((LogIndex(1), Term(1))));
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * No bytes of an object cause a panic, or take more memory than they have when decompressed.
//! * A restore gives the state that was asked for, or names the last one that it can give.
//! * A member continues only a timeline whose last entries are in its own log.
//! * No state counts as current at a time at which a later entry may have been acknowledged.
//! * The retention removes only from timelines that the cluster is known to have written.
//! * A replay never goes beyond its target, and never applies two versions of one entry.

mod archiver;
mod batch;
mod chain;
mod choose;
mod clock;
mod deprecated;
mod error;
mod head;
mod http;
mod image;
mod listing;
mod moment;
mod name;
mod plan;
mod record;
mod replay;
mod restore;
mod retention;
mod seal;
mod store;

pub use archiver::{Applied, Config, Export, Recent, Report, Source, archive};
pub use batch::{Batch, LoggedEntry, Settings, encode};
pub use choose::Choice;
pub use clock::{Now, format_time};
pub use error::{Cause, Error, Invalid};
pub use head::Head;
pub use image::{ImageHeader, ImageWriter};
pub use listing::{Listing, Point};
pub use name::{BaseName, LogName};
pub use plan::{Gap, Object, Plan, Target, Timeline, Unreachable, plan};
#[doc(hidden)]
pub use replay::ReplayObserver;
pub use replay::{Reached, Replay, checksum};
pub use retention::Expired;
pub use seal::Key;
pub use store::{Archive, BaseUpload};

#[doc(hidden)]
#[expect(deprecated, reason = "released items stay")]
pub use deprecated::expired;
