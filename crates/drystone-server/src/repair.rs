//! Repairs a member with corrupted data from the other members (`docs/concepts/repair.md`).
//!
//! `drystone_member::health` decides, and says why that is safe. This module gathers its facts and carries
//! out its steps. Files are moved only before a start. A member that finds damage while it runs goes on
//! until everything is proved; then it replaces its process, and proves it again.

pub(crate) mod proof;
mod records;
mod room;
pub(crate) mod running;
pub(crate) mod scan;
pub(crate) mod start;
mod survey;
