//! The pages.

pub(crate) mod access;
pub(crate) mod changes;
pub(crate) mod edit;
pub(crate) mod key;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod load;
pub(crate) mod overview;
pub(crate) mod revert;
pub(crate) mod space;
pub(crate) mod tail;
