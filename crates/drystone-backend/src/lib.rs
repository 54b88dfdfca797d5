//! The interface of the ordered byte store under Drystone's key-value store.
//!
//! # What it is
//! Two traits, [`Read`] and [`Backend`], the [`Batch`] of changes that goes through them, and
//! [`MemBackend`], a store in memory that can lose power. With the feature `testing` it also
//! holds `testing`, the suite that every implementation has to pass.
//!
//! # What it is not
//! It is no log: the replicated log is the log, and a store may lose its newest batches in a crash.
//! It has no notion of revisions, leases or protobuf. It has no transactions that read and write:
//! only one thread writes, so what that thread has read cannot change under it.
//!
//! # The model
//! A store is a set of [`Table`]s, each an ordered map from bytes to bytes. A [`Batch`] changes any
//! of them at once. It is visible when [`Backend::write`] returns and durable when a later flush
//! has ended, be it [`Backend::flush`] or one that the engine started by itself. A power cut
//! removes the newest batches, each as a whole, and never one that a flush covered. Batches that
//! apply log entries carry the index and term of the last one, so the reopened store shows from
//! which entry on the log has to be applied again. The store keeps that mark in [`Table::Meta`]
//! under etcd's keys ([`APPLIED_INDEX_KEY`], [`APPLIED_TERM_KEY`]), so every view and every
//! checkpoint holds the mark it belongs to ([`applied_of`]).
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
//! * What a store holds is always the result of a prefix of the batches written to it, less
//!   some of the [`Garbage`] that it was given after a batch of that prefix.
//! * A view never changes. What it shows was the visible state at one moment.
//! * After one failed write or flush nothing is accepted until the store is opened again.

mod batch;
mod error;
mod garbage;
mod marks;
mod mem;
#[doc(hidden)]
pub mod own;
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
pub use store::Barrier;
#[doc(hidden)]
pub use store::Reclaimer;
pub use store::{Backend, Read, Size, Visit};
pub use table::{KeyBounds, Table};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_types as types;
