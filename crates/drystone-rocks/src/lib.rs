//! Drystone's byte store on RocksDB.
//!
//! # What it is
//! [`RocksBackend`] is the [`drystone_backend::Backend`] that servers use. It has one column family
//! per table and atomic batches. Views are RocksDB snapshots, and checkpoints use hard links.
//! [`BufferedBackend`] moves the store's work off the writing thread. [`ReadOnlyStore`] verifies
//! and reads a directory without changing it.
//!
//! # What it is not
//! The store has no log of its own: RocksDB's write-ahead log is disabled, because the replicated
//! log serves that purpose. The store never repairs itself. When RocksDB reports a failed
//! background operation, the store is poisoned, and the member restarts from its durable state.
//!
//! # The model
//! Batches go into RocksDB's memtables. When the memtables are full, or on
//! [`Backend::flush`](drystone_backend::Backend::flush), RocksDB writes all column families
//! together (`atomic_flush`) and records the flush in its manifest with one sync. Every batch that
//! applies entries also writes the applied mark to the `meta` table, so the mark in the files
//! always matches their content. [`Backend::durable`](drystone_backend::Backend::durable) reads
//! that mark while bypassing the memtables. Closing the store does not flush, so it has the same
//! effect as a crash. Flush first to shorten the replay at the next startup.
//!
//! At feature level 7 and above, `drystone-delta` encodes the batches first. Readers see no difference.
//!
//! # Memory
//! [`Config`] limits memory use. `write_buffer_bytes` limits the unflushed data of each table,
//! nearly all of which is in the `key` table; writers block when the disk cannot keep up.
//! `block_cache_bytes` limits cached delta bases, blocks, indexes and filters. Additional memory
//! goes to the data that views keep alive, to open files (about 50 KiB each), and to RocksDB itself
//! (a few MiB).
//!
//! RocksDB's write buffer manager could stall writers based on the total across all tables. It is
//! not used, because the stall never ends if the flush that it waits for fails.
//!
//! # What the binding does not expose
//! * There are no event listeners, so a completed or failed flush is detected at the next call
//!   rather than immediately.
//! * Two options (no flush at close, no retries after background errors) have no setter. They are
//!   set through an options file in RocksDB's format, written to `base-options` in the store's
//!   directory before each opening.
//! * fsync errors cannot be injected, so tests make the directory unusable instead.
//!
//! # Example
//! ```
//! use drystone_backend::{Backend, Batch, Read, Table};
//! use drystone_rocks::{Config, RocksBackend};
//! use drystone_types::{Applied, LogIndex, Term};
//!
//! # let scratch = tempfile::tempdir()?;
//! # let dir = scratch.path().join("store");
//! let store = RocksBackend::open(&dir, Config::default())?;
//! let mut batch = Batch::new();
//! batch.put(Table::Key, "a", "1");
//! batch.set_applied(Applied { index: LogIndex(1), term: Term(1) });
//! store.write(&batch)?;
//! store.flush()?;
//! drop(store);
//!
//! let store = RocksBackend::open(&dir, Config::default())?;
//! assert_eq!(store.applied().index, LogIndex(1));
//! assert_eq!(store.get(Table::Key, b"a")?.as_deref(), Some(&b"1"[..]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Invariants
//! * No RocksDB type is visible outside this crate.
//! * The applied mark in the `meta` table is part of the batch that it describes, both in memory
//!   and on disk.
//! * No view, checkpoint or reopened store contains a partial batch.
//! * A store is created only in an empty directory, and opened for writing only if it is intact.
//! * A checkpoint error is reported as corruption only if the store's own files are corrupted.
//! * A directory can be open only once; a second opening fails with
//!   [`BackendError::InUse`](drystone_backend::BackendError::InUse).

mod barrier;
mod buffered;
mod config;
mod copy;
mod engine;
mod error;
mod files;
mod flush;
mod flushed;
mod merge;
mod metrics;
mod options;
mod pace;
mod parts;
mod read;
mod read_only;
mod reclaim;
mod rewriter;
mod rocks_backend;
mod store;
mod view;
mod waste;

pub use buffered::BufferedBackend;
pub use config::Config;
pub use metrics::Metrics;
pub use read_only::ReadOnlyStore;
pub use rocks_backend::RocksBackend;

// The crates whose types are in the signatures.
pub use drystone_backend as backend;
pub use drystone_types as types;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
