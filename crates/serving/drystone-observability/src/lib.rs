//! Metrics, the access log, traces, CPU profiles, and warnings about slow operations.

#![doc(hidden)]

pub mod calls;
pub mod metrics;
pub mod profile;
pub mod slow;
