//! Types shared by Drystone's crates: ids, units, key ranges, log entries and events.
//!
//! # What it is
//! Plain data with the rules that belong to it: how an id prints, how a revision is laid out
//! in a store, which keys a range holds. Everything here is a value; nothing owns a resource.
//!
//! # What it is not
//! It has no I/O, no clock, no randomness and no protobuf messages. Those live in `drystone-api`;
//! the crates that use both convert between them.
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

pub mod address;
pub mod auth;
pub mod etcd;
mod event;
pub mod field;
mod ids;
#[doc(hidden)]
pub mod kubernetes;
mod log;
mod priority;
mod quota;
mod range;
mod resolver;
mod revision;
mod selection;
#[doc(hidden)]
pub mod splitmix;
pub mod text;
pub mod url;
pub mod varint;
#[doc(hidden)]
pub mod version;

pub use event::{Event, EventKind, RevisionEvents};
pub use ids::{ClusterId, LeaseId, LogIndex, MemberId, Term};
pub use log::{Applied, ConfState, Entry, EntryKind, HardState};
#[doc(hidden)]
pub use priority::{InvalidPriority, LeaderPriorities, LeaderPriority};
pub use quota::Quota;
pub use range::{KeyRange, RangeEnd, prefix_end};
pub use resolver::Resolver;
pub use revision::Revision;
pub use selection::KeySelection;
