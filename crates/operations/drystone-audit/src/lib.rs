#![doc = include_str!("../README.md")]
//!
//! # Invariants
//! * Every applied entry that changes something is either logged exactly once or covered by a `gap`
//!   line. A line can be repeated only if another program truncates the file.
//! * No line contains a value, a password, a password hash or a token.
//! * Writes wait for the audit log's disk only if the queue is full, and for at most half a second.
//!   After one such wait, writes do not wait again until the disk recovers.

mod authors;
mod files;
mod line;
mod log;
mod operation;
mod position;
mod search;
mod segments;
mod trail;
mod truncation;

pub use files::{Rotation, TrailFile};
pub use line::{Line, TrailId};
pub use log::{AuditLog, Gauges, Member};
pub use operation::{OPERATIONS, author_of_keys};
pub use search::Search;
pub use trail::{Position, Sink, Trail};
