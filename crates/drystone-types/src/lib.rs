//! Types shared by Drystone's crates: IDs, units, key ranges, log entries and events.
//!
//! # What it is
//! Plain data types and their rules: how an ID is formatted, how a revision is stored, and which
//! keys a range contains. All types are values, and none owns a resource.
//!
//! # What it is not
//! This crate has no I/O, clock, randomness or protobuf messages. The protobuf messages are in
//! `drystone-api`, and crates that use both convert between them.
//!
//! # Example
//! ```
//! use drystone_types::{KeyRange, Revision};
//!
//! let prefix = KeyRange::prefix(b"registry/pods/");
//! assert!(prefix.contains(b"registry/pods/default/web-0"));
//! assert!(!prefix.contains(b"registry/services/web"));
//!
//! let revision = Revision { main: 7, sub: 1 };
//! assert_eq!(Revision::from_key(&revision.to_key(false)), Some((revision, false)));
//! ```
//!
//! # Invariants
//! * Ordering of [`Revision`] equals the byte order of its stored key.
//! * [`KeyRange::contains`] agrees with the bounds that [`KeyRange::bounds`] returns.

pub mod auth;
mod event;
mod ids;
mod log;
mod priority;
mod quota;
mod range;
mod resolver;
mod revision;
pub mod text;

pub use event::{Event, EventKind, RevisionEvents};
pub use ids::{ClusterId, LeaseId, LogIndex, MemberId, Term};
pub use log::{Applied, ConfState, Entry, EntryKind, HardState};
#[doc(hidden)]
pub use priority::{InvalidPriority, LeaderPriorities, LeaderPriority};
pub use quota::Quota;
pub use range::{KeyRange, RangeEnd, prefix_end};
pub use resolver::Resolver;
pub use revision::Revision;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
