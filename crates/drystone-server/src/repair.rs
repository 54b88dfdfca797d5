//! A member with damaged data gets it again from the others (`docs/operate/recovery.md`).
//!
//! Files are moved only before a start. A member that finds damage while it runs replaces its process, as
//! soon as the others can do without it.

mod check;
mod running;
mod scan;
mod start;

pub(crate) use running::{restart, until_wanted};
pub(crate) use start::{after_failure, before_start};
