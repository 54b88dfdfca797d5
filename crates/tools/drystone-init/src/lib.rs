#![doc = include_str!("../README.md")]
//!
//! # Invariants
//!
//! * No CA is ever overwritten, and a renewal replaces no private key.
//! * A certificate is in the record before it is in a file, so every certificate can be revoked.
//! * A revoked key never gets another certificate, and no entry ever leaves a revocation list.
//! * Each file is written atomically, so an interrupted run can be repeated.

mod address;
mod args;
mod authority;
mod command;
mod directory;
mod files;
mod record;
mod settings;

pub use args::Init;
pub use command::run;
