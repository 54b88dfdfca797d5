//! The interface of the ordered byte store under Drystone's key-value store.
//!
//! # What it is
//! This crate defines the [`Read`] and [`Backend`] traits, the [`Batch`] type for changes, and
//! [`MemBackend`], an in-memory store that can simulate power loss. The `testing` feature adds the
//! test suite that every implementation must pass.
//!
//! # What it is not
//! A store is not a log: it may lose its newest batches in a crash, and relies on the replicated
//! log to recover them. It knows nothing about revisions, leases or protobuf. It has no read-write
//! transactions, because only one thread writes, so the data that this thread reads cannot change
//! concurrently.
//!
//! # The model
//! A store is a set of [`Table`]s, each an ordered map from bytes to bytes. A [`Batch`] changes any
//! number of tables atomically. The batch is visible when [`Backend::write`] returns, and durable
//! after a later flush, whether [`Backend::flush`] or the engine started that flush. A power loss
//! discards the newest unflushed batches, but never part of a batch.
//!
//! A batch that applies log entries carries the index and term of the last entry, so a reopened
//! store shows where to resume applying the log. The store keeps this applied mark in
//! [`Table::Meta`] under etcd's keys ([`APPLIED_INDEX_KEY`], [`APPLIED_TERM_KEY`]), so every view
//! and checkpoint contains its own mark ([`applied_of`]).
//!
//! # Example
//! ```
//! use drystone_backend::{Backend, Batch, MemBackend, Read, Table};
//! use drystone_types::{Applied, LogIndex, Term};
//!
//! let store = MemBackend::new();
//! let mut batch = Batch::new();
//! batch.put(Table::Key, "a", "1");
//! batch.set_applied(Applied { index: LogIndex(1), term: Term(1) });
//! store.write(&batch)?;
//! store.flush()?;
//!
//! batch.clear();
//! batch.put(Table::Key, "a", "2");
//! batch.set_applied(Applied { index: LogIndex(2), term: Term(1) });
//! store.write(&batch)?;
//! assert_eq!(store.get(Table::Key, b"a")?.as_deref(), Some(&b"2"[..]));
//!
//! // A power cut before the second batch was flushed.
//! let store = store.crash(0);
//! assert_eq!(store.get(Table::Key, b"a")?.as_deref(), Some(&b"1"[..]));
//! assert_eq!(store.applied().index, LogIndex(1));
//! # Ok::<(), drystone_backend::BackendError>(())
//! ```
//!
//! # Invariants
//! * `durable() <= applied()`, and both only grow while a store is open.
//! * A store always contains the result of a prefix of the batches written to it, minus some of the
//!   [`Garbage`] that was declared after a batch in that prefix.
//! * A view never changes. It shows the state that was visible at one moment.
//! * After a failed write or flush, the store accepts no changes until it is reopened.

mod batch;
mod error;
mod forward;
mod garbage;
mod marks;
mod mem;
#[doc(hidden)]
pub mod own;
mod records;
mod store;
mod table;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use batch::{Batch, Change};
pub use error::BackendError;
#[doc(hidden)]
pub use error::Damage;
pub use garbage::Garbage;
pub use marks::{APPLIED_INDEX_KEY, APPLIED_TERM_KEY, applied_of, bounds_are_empty};
pub use mem::{MemBackend, MemConfig};
#[doc(hidden)]
pub use records::try_for_each_record;
#[doc(hidden)]
pub use store::Barrier;
#[doc(hidden)]
pub use store::Reclaimer;
pub use store::{Backend, Read, Size, Visit};
pub use table::{KeyBounds, Table};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_types as types;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
