//! Writes, verifies and reads etcd snapshot files.
//!
//! # What it is
//! A snapshot is a bbolt database with etcd's buckets, followed by the SHA-256 of all its bytes.
//! Drystone's tables use the same names, keys and values as those buckets, so converting in either
//! direction is a plain copy. [`Export`] writes a snapshot from a view of a store. [`SnapshotFile`]
//! reads a snapshot, or the `member/snap/db` file of a stopped etcd member. [`restore()`] copies a
//! snapshot into the store of a new cluster, and [`copy()`] copies it into the store of the same
//! member. [`checkpoint`] unpacks snapshots in Drystone's native format.
//!
//! # What it is not
//! It does not create data directories. The server creates a restored cluster's identity, WAL and
//! membership.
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
//! * Identical views produce identical files. Leases are saved with their full TTL, not their
//!   remaining time.
//! * No file contents can cause a panic, or use more memory than the size of the file.
//! * A restored store contains every key in the snapshot, with all its revisions. [`restore()`]
//!   verifies this by reading both again before it returns.

pub mod checkpoint;
mod error;
mod export;
mod file;
mod restore;
mod standby;
mod status;
pub mod tenant;
pub mod version;

pub use drystone_bolt::trailer::Trailer;
pub use error::Error;
pub use export::Export;
pub use file::SnapshotFile;
pub use restore::{Progress, RestoreOptions, copy, restore};
pub use status::{Status, status, status_of_store};

/// Bytes that are written at a time.
const BATCH_BYTES: usize = 4 << 20;
