//! Metrics, logs, traces, and warnings about slow operations.

pub(crate) mod calls;
pub(crate) mod logging;
pub(crate) mod metrics;
pub(crate) mod milestones;
pub(crate) mod slow;
