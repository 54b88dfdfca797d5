//! Puts keys back as they were, with ordinary transactions: first a [`Plan`], then [`Plan::apply`].

mod apply;
mod builder;
mod compare;
mod deleted;
mod listed;
mod newer;
mod plan;
mod readers;
mod record;
mod recorded_deletions;
mod records;
mod step;
mod undo;

pub use apply::{Outcome, Report};
pub use plan::DeletedNearby;
pub use plan::{Options, Plan, Recreated};
pub use record::{Header, RecordWriter};
pub(crate) use recorded_deletions::{Fingerprint, RecordedDeletions};
pub use records::{Recorded, Records};
pub use step::{Action, Step};
