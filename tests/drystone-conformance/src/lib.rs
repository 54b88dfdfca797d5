//! One table of cases, run against Drystone and against etcd.
//!
//! # What it is
//! Four tables and what it takes to run them. [`commands`]: lists of `etcdctl` commands whose
//! transcripts must be equal. [`rows`]: gRPC calls whose answers are known from etcd 3.7.
//! [`sequences`]: requests after which a cluster must still run, with equal members and all of its
//! data. [`random`]: a stream of random requests that both do in step, with equal answers, events
//! and hashes. Beside them [`gateway`]: requests as JSON whose answers are known from etcd 3.7.
//! [`raw`] compares what no client library shows: headers, trailers, endings and signals.
//! [`tools`] compares `drystone ctl` and `drystone utl` with etcd's `etcdctl` and `etcdutl`.
//! [`Comparison`] runs them, and [`Report`] writes `docs/reference/compatibility.md`. [`scrapes`] compares
//! the metrics of both, and [`monitoring`] runs Prometheus on them. [`habits`] counts the errors
//! that etcd's Go client sees on both, over a network with a delay.
//!
//! # What it is not
//! It knows nothing of Drystone's internals: it sees a binary, its ports and its exit status.
//! `drystone-cluster` starts the processes, and `drystone-stress` runs them under load and faults.
//!
//! # The model
//! Every row runs on a cluster of its own, started for it on free loopback ports with data in a
//! temporary directory. What servers choose (ids, addresses, sizes, terms) is hidden by
//! [`transcript::Mask`] in a way that keeps identity: the same id gets the same name everywhere.
//! An etcd older than 3.7 may rightly answer otherwise; a row names such versions with the
//! reason, and then only Drystone is held to it.
//!
//! # Example
//! ```no_run
//! use drystone_conformance::Comparison;
//!
//! # async fn run() -> anyhow::Result<()> {
//! for finding in Comparison::find()?.rows("Put").await? {
//!     println!("{}: {:?}", finding.name, finding.verdict);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * Every wait has a limit.
//! * The page is the same for the same answers: only the counts of [`habits`] change from run to
//!   run.

pub mod commands;
mod comparison;
pub mod fields;
pub mod gateway;
pub mod habits;
pub mod monitoring;
pub mod proxied;
pub mod random;
pub mod raw;
mod report;
pub mod rows;
pub mod rpcs;
pub mod scrapes;
pub mod sequences;
pub mod tools;
pub mod transcript;
mod web;

pub use comparison::{Comparison, Finding, Verdict};
pub use report::Report;
