//! etcd's snapshot files: written from a store, checked, and read back.
//!
//! # What it is
//! A snapshot is a bbolt database with etcd's buckets, followed by the SHA-256 of all its bytes.
//! Drystone's tables have the names, keys and values of these buckets, so both directions are
//! copies. [`Export`] writes one from a view of a store. [`SnapshotFile`] reads one, and also the
//! file `member/snap/db` of a stopped etcd. [`restore()`] copies one into the store of a new cluster,
//! [`copy()`] into that of the same member. [`checkpoint`] unpacks snapshots in Drystone's own format.
//!
//! # What it is not
//! It makes no data directory: the identity, the log and the members of a restored cluster come
//! from the server.
//!
//! # Example
//! ```
//! use drystone_backend::{Backend, Batch, MemBackend, Read, Table};
//! use drystone_snapshot::{Export, RestoreOptions, SnapshotFile, restore};
//!
//! let store = MemBackend::new();
//! let mut batch = Batch::new();
//! batch.put(Table::AuthRoles, "reader", "");
//! store.write(&batch)?;
//!
//! let folder = tempfile::tempdir()?;
//! let path = folder.path().join("backup.db");
//! let view = store.view()?;
//! let export = Export::plan(&*view, Some("3.7.0"))?;
//! export.write(&*view, std::fs::File::create(&path)?)?;
//!
//! let file = SnapshotFile::open(&path)?;
//! let copy = MemBackend::new();
//! restore(&file, &copy, &RestoreOptions::default(), |_| {})?;
//! assert!(copy.get(Table::AuthRoles, b"reader")?.is_some());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Invariants
//! * Equal views give equal files. Leases have their whole TTL in them, not the remaining time.
//! * No bytes of a file cause a panic, or take more memory than the file has.
//! * A restored store has every key of the snapshot with its revisions; this is checked by reading
//!   both again before [`restore()`] returns.

pub mod checkpoint;
mod error;
mod export;
mod file;
mod restore;
mod standby;
mod status;
#[doc(hidden)]
pub mod tenant;

pub use drystone_bolt::trailer::Trailer;
pub use error::Error;
pub use export::Export;
pub use file::SnapshotFile;
pub use restore::{Progress, RestoreOptions, copy, restore};
pub use status::{Status, status, status_of_store};

/// Bytes that are written at a time.
const BATCH_BYTES: usize = 4 << 20;
