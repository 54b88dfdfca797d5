//! Metrics, the access log, traces, and warnings about slow operations.

pub(crate) mod calls;
pub(crate) mod metrics;
pub(crate) mod milestones;
pub(crate) mod slow;
