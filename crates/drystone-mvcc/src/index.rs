//! The key index: all keys with their revisions, and the number of live keys.
//!
//! It holds every revision in the store, and no value. It is a persistent B+tree: a reader keeps
//! the root it started with, and the writer copies only the nodes that such a root still shares.
//!
//! The most frequent change copies nothing: a new version of a live key goes into the shared leaf.
//! So an entry can have versions that are newer than its reader's revision.

mod entry;
mod keys;
mod tree;

pub(crate) use entry::{Entry, LENGTH_MAX, Pruned, Version};
pub(crate) use keys::Key;
#[cfg(test)]
pub(crate) use tree::visits;
pub(crate) use tree::{EntryRef, Span, Tree};
