#![doc = include_str!("../README.md")]
//!
//! # Invariants
//! * Each applied entry that changes something has its lines once, or lies in a `gap` line.
//! * No line has a value, a password, the hash of one, or a token.
//! * A disk that is full or hangs holds up the member for half a second at most, and then not again until it works.

#![doc(hidden)]

mod files;
mod line;
mod log;
mod operation;
mod position;
mod search;
mod trail;

pub use files::{Rotation, TrailFile};
pub use line::{Line, TrailId};
pub use log::{AuditLog, Gauges, Member};
pub use operation::author_of_keys;
pub use trail::{Position, Sink, Trail};
