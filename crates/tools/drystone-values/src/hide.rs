//! Finds secrets and replaces each by its length.

mod fields;
pub(crate) mod names;
pub(crate) mod text;
pub(crate) mod tree;
