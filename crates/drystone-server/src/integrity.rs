//! Checks that all members hold the same data.

pub(crate) mod corrupt;
pub(crate) mod damage;
pub(crate) mod digest;
pub(crate) mod start;
pub(crate) mod terms;
