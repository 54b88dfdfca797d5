#![doc = include_str!("../README.md")]
//!
//! # Invariants
//! * Only a POST from the console's own origin changes keys, and only with [`Settings::may_write`].
//! * After a login, every request to the cluster is made as the logged-in user.
//! * A login ends when its user is deleted or gets another password. That is checked before every request is served.
//! * An HTTP request can never specify a file path or a server address.

mod action_log;
mod assets;
mod charts;
mod counters;
mod findings;
mod guard;
mod health;
mod layout;
mod listener;
mod listing;
mod pages;
mod parts;
mod password;
mod permissions;
mod routes;
mod sessions;
mod settings;
mod uploads;
mod visit;

pub use listener::Listener;
pub use settings::Settings;
