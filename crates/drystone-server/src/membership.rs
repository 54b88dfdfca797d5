//! Changes of membership, and the checks that protect the quorum.

pub(crate) mod connectivity;
pub(crate) mod convert;
pub(crate) mod force;
pub(crate) mod left_out;
pub(crate) mod level;
pub(crate) mod priority;
pub(crate) mod reconfigure;
pub(crate) mod removal;
pub(crate) mod replace;
pub(crate) mod superseded;
pub(crate) mod version;
