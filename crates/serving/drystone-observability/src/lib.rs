//! Metrics, the access log, traces, CPU profiles, and warnings about slow operations.

#![expect(missing_docs, reason = "fields and methods whose names say it all have no comment")]

pub mod calls;
pub mod metrics;
pub mod profile;
pub mod slow;
