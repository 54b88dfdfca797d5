//! The pages, and the parts that the script fetches.

pub(crate) mod access;
pub(crate) mod audit;
pub(crate) mod changes;
pub(crate) mod deleted;
pub(crate) mod edit;
pub(crate) mod folder;
pub(crate) mod help;
pub(crate) mod key;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod load;
pub(crate) mod member;
pub(crate) mod overview;
pub(crate) mod palette;
pub(crate) mod plan;
pub(crate) mod reverts;
pub(crate) mod space;
pub(crate) mod status;
pub(crate) mod tail;
pub(crate) mod tenants;
pub(crate) mod tree;
