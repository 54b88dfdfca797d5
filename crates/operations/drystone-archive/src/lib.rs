//! Continuous backup of committed log entries and base images to a directory or bucket.
//!
//! # What it is
//! For each cluster, an [`Archive`] holds base images, which contain etcd snapshots, and batches of
//! the log entries that follow them (`docs/internals/formats/backup-archive.md`). A member runs
//! [`archive()`] to write and verify the archive. [`Archive::choose`] finds the state at a revision
//! or point in time, and [`Archive::replay`] applies entries to a base image to reproduce that
//! state exactly.
//!
//! # What it is not
//! It accesses a member's store and log only through [`Source`], and it does not create data
//! directories.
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
//! * No object contents can cause a panic, or use more memory than their decompressed size.
//! * A restore either produces the requested state or names the last state that it can produce.
//! * A member continues a timeline only if the timeline's last entries are in its own log.
//! * A state is never treated as current at a time when a later entry may already have been
//!   acknowledged.
//! * Retention deletes objects only from timelines that this cluster is known to have written.
//! * A member without a key writes nothing beside an encrypted timeline, unless its cluster's newest
//!   timeline is already unencrypted.
//! * A replay never goes beyond its target, and never applies two versions of one entry.

mod archiver;
mod batch;
mod chain;
mod choose;
mod clock;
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

pub use archiver::COMPARED_MAX;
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
pub use replay::ReplayObserver;
pub use replay::{Reached, Replay, checksum};
pub use retention::Expired;
pub use seal::Key;
pub use store::{Archive, BaseUpload};
