//! Reads YAML with the syntax that etcd accepts.
//!
//! # What it is
//! [`documents`] returns each document of a text as a [`Node`]. libyaml parses the syntax, because
//! etcd's library is a port of libyaml. Aliases and merge keys are resolved.
//!
//! # What it is not
//! This crate does not interpret scalars. Whether `0123` is a number or a password is up to the caller.
//!
//! # Example
//! ```
//! let root = drystone_yaml::documents("name: m1").next().unwrap().unwrap();
//! let (key, value) = &root.entries()[0];
//! assert_eq!((key.text(), value.text(), key.line), (Some("name"), Some("m1"), 1));
//! ```
//!
//! # Invariants
//! * No input causes a panic. Nesting and the expansion of aliases are limited.
//! * Errors quote nothing from the text, which may contain passwords.

mod error;
mod events;
mod node;
mod tree;

pub use error::Error;
pub use node::{Node, Value};
pub use tree::documents;
