//! Encodings, text and rules about keys that several of Drystone's crates share.
//!
//! # What it is not
//! This crate has no clock or randomness, and no I/O without the feature `disk`. It is internal, and all of
//! its items may change.
//!
//! # Invariants
//! * Stored data and log entries depend on the results of [`splitmix`], [`lease_rule`] and [`owned`], so those
//!   results never change.

#[cfg(feature = "disk")]
pub mod disk;
pub mod etcd;
pub mod field;
pub mod kubernetes;
pub mod lease_rule;
pub mod owned;
#[cfg(feature = "pem")]
pub mod pem;
mod selection;
pub mod splitmix;
pub mod text;
pub mod url;
pub mod varint;
pub mod version;

pub use selection::KeySelection;
