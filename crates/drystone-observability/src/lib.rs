//! Metrics, the access log, traces, and warnings about slow operations.

#![doc(hidden)]

pub mod calls;
pub mod metrics;
pub mod slow;
