//! A multi-version key-value store with revisions, ranges, transactions, compaction and hashes. It
//! has the same semantics and record format as etcd.
//!
//! # What it is
//! [`Store`] is the single writer. It applies operations one after another, each at its own
//! revision, to a working state and to a batch for the backend ([`drystone_backend::Backend`]).
//! [`Reader`] returns [`Snapshot`]s of the published state. Readers and the writer share only
//! short locks on memory: neither waits while the other uses the backend.
//!
//! # What it is not
//! This crate does not replicate data or check permissions. It knows leases only by ID ([`Leases`]
//! reports whether a lease exists), and it returns events instead of delivering them. It does not
//! read a clock or start threads.
//!
//! # The model
//! Every change has a [`Revision`](drystone_types::Revision). The main revision starts at 2 and
//! counts the log entries that changed something. The sub revision counts the changes within an
//! entry. Each change is stored as a record (a key-value pair or a tombstone) in
//! [`Table::Key`](drystone_backend::Table), keyed by its revision.
//!
//! An in-memory index holds each key's revisions. The index is a persistent B+tree that counts live
//! keys, so a snapshot costs one reference count and counting a range takes logarithmic time.
//! Current versions are cached in encoded form, up to a size limit. The backend also keeps a copy
//! of each record without its value, so opening and compacting the store do not read values.
//!
//! A compaction takes effect immediately: older revisions can no longer be read. [`Store::sweep`]
//! removes their records incrementally in the background.
//!
//! To support tenants, a prefix can have a quota (`src/quota.rs`) and can be compacted further than
//! other keys (`src/prefixes.rs`).
//!
//! # Example
//! ```
//! use drystone_backend::{Backend, Batch, MemBackend};
//! use drystone_mvcc::{Config, KeyValue, NoLeases, Put, RangeQuery, Store};
//! use drystone_types::KeyRange;
//! use std::sync::Arc;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let backend = Arc::new(MemBackend::new());
//! let mut store = Store::open(backend.clone(), Config::default())?;
//! let reader = store.reader();
//!
//! let mut batch = Batch::new();
//! let outcome = store.put(&mut batch, &Put::new("stone", "granite"), &NoLeases)?;
//! assert_eq!(outcome.revision, 2);
//! backend.write(&batch)?;
//! let events = store.publish();
//! assert_eq!(events[0].revision, 2);
//!
//! let found = reader.snapshot().range(&RangeQuery::new(KeyRange::key("stone")))?;
//! assert_eq!(KeyValue::decode(&found.kvs[0])?.value, "granite");
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * The same log entries produce the same records, regardless of the member, its configuration or
//!   its restarts.
//! * A rejected operation changes nothing, because all checks run before the first change.
//! * A restart does not change any read result, and a compaction at R does not change results at R
//!   or above.
//! * Members report the same hashes whether or not they have finished sweeping a compaction.
//! * A snapshot returns the same results for as long as it is held.

#[doc(hidden)]
pub mod breaks;
mod cache;
mod checksum;
mod codec;
mod config;
#[doc(hidden)]
pub mod deferred;
mod deleted;
mod deltas;
mod digest;
mod error;
mod floors;
mod hash;
mod index;
mod intervals;
mod outcome;
mod prefixes;
mod quota;
mod rebuild;
mod request;
#[doc(hidden)]
pub mod scope;
mod snapshot;
mod state;
mod store;
mod summary;
mod times;
mod usage;
pub mod validate;
mod values;
mod view;

pub use codec::{DecodeError, KeyValue};
pub use config::Config;
pub use digest::DigestMark;
pub use error::{Error, OpError};
pub use outcome::{
    Changes, DeleteOutcome, Estimate, HashKv, LeaseChange, OpOutcome, Page, PutOutcome,
    RangeResult, TxnOutcome,
};
#[doc(hidden)]
pub use quota::{PrefixQuota, PrefixUse, QuotaError, live_cost};
pub use request::{
    Compare, CompareResult, CompareTarget, DeleteRange, Op, Put, RangeQuery, SortOrder, SortTarget,
    Txn,
};
pub use snapshot::{Reader, Snapshot};
pub use store::{Leases, NoLeases, Store};
#[doc(hidden)]
pub use store::{renumber::RENUMBERED_BYTES_MAX, sweep::SweepBacklog};
pub use times::RevisionTimes;
pub use usage::{Space, Usage, UsageCounter};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_backend as backend;
pub use drystone_types as types;

/// An import raises the revision no further, so that it stays exact in JSON and in metrics.
#[doc(hidden)]
pub const RAISED_REVISION_MAX: i64 = 1 << 53;
/// The key in [`Table::Meta`](drystone_backend::Table::Meta) of the last requested compaction: the
/// stored form of its revision, with sub revision 0.
pub const SCHEDULED_COMPACT: &str = "scheduledCompactRev";
/// The key in [`Table::Meta`](drystone_backend::Table::Meta) of the last compaction whose
/// removal is complete, in the same form.
pub const FINISHED_COMPACT: &str = "finishedCompactRev";

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
