//! Who calls, and what the caller may do.

pub(crate) mod access;
pub(crate) mod passwords;
pub(crate) mod tokens;
