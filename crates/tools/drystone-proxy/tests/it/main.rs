//! Tests against a real server: `cargo build -p drystone` first.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod certificate;
mod namespace;
mod pipelining;
mod proxy;
mod renewals;
mod sharing;
mod streams;
mod uploads;
mod watches;
