//! Starting a member: as a founder, as a joining member, or from its data directory.

mod archived;
pub(crate) mod create;
pub(crate) mod enroll;
pub(crate) mod error;
pub(crate) mod founding;
pub(crate) mod join;
mod leftovers;
pub(crate) mod lost;
pub(crate) mod memory_lock;
pub(crate) mod open;
pub(crate) mod recover;
pub(crate) mod rejoin;
mod separate;
pub(crate) mod successor;
