//! Key leases: grants, renewals, expiry, attached keys and checkpoints.
//!
//! # What it is
//! [`Lessor`] holds one member's leases. Replicated changes (grant, revoke, checkpoint and attach)
//! are applied on every member and write their records to a [`drystone_backend::Batch`]. Only the
//! *primary*, which is the leader's lessor, tracks deadlines. Given the current time, the primary
//! returns the expired leases, and the caller proposes revoking them.
//!
//! # What it is not
//! This crate has no clock, threads or store, and does not depend on Raft. It does not delete keys:
//! [`Lessor::revoke`] returns the keys, and the key-value store deletes them in one revision.
//!
//! # Time
//! `now` is a monotonic time, measured from an origin that the caller chooses. Nothing derived from
//! `now` survives [`Lessor::demote`] or a restart. A new primary restarts the timers of all leases,
//! so a leader change can only extend a lease.
//!
//! # Example
//! ```
//! use drystone_backend::Batch;
//! use drystone_lease::{Config, Lessor};
//! use drystone_types::LeaseId;
//! use std::time::Duration;
//!
//! let mut lessor = Lessor::new(Config::default());
//! lessor.promote(Duration::ZERO, Duration::from_secs(1));
//!
//! let mut batch = Batch::new();
//! let granted = lessor.grant(&mut batch, LeaseId(7), 10, Duration::ZERO)?;
//! assert_eq!(granted.ttl_seconds, 10);
//! lessor.attach(&b"lock".as_slice().into(), LeaseId(0), LeaseId(7))?;
//!
//! assert!(lessor.expired(Duration::from_secs(9), 100).is_empty());
//! assert_eq!(lessor.expired(Duration::from_secs(10), 100), [LeaseId(7)]);
//! assert_eq!(lessor.revoke(&mut batch, LeaseId(7))?, ["lock"]);
//! # Ok::<(), drystone_lease::Error>(())
//! ```
//!
//! # Invariants
//! * A lease is reported as expired only after its granted TTL has passed on the caller's clock,
//!   counted from the grant, the last renewal or the promotion, whichever is latest. After a
//!   promotion, the checkpointed remaining TTL applies instead.
//! * The checkpointed remaining TTL never grows unless the lease was renewed.
//! * A key is attached to one lease at most, provided that the caller reports every change of a
//!   key.
//! * The replicated state (IDs, granted TTLs, remaining TTLs and attachments) depends only on the
//!   sequence of calls, never on `now`.
//! * Memory is proportional to the number of leases and of the keys attached to them.

mod config;
mod error;
mod keys;
mod lessor;
mod record;

pub use config::Config;
pub use error::Error;
pub use lessor::{Granted, Lessor, Renewed, TTL_SECONDS_MAX, TimeToLive};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_backend as backend;
pub use drystone_types as types;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
