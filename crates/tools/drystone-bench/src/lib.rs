//! A load generator for etcd v3 servers: `drystone bench`.
//!
//! # What it is
//! [`run()`] generates load on a Drystone or etcd server and returns a [`Report`] with the
//! throughput and latency percentiles. For servers on the same machine, it also reports requests
//! per CPU second.
//!
//! # What it is not
//! It does not check responses for correctness, except for the watch events of the `pods` workload;
//! that is the job of the conformance and simulation crates.
//!
//! # Model
//! Clients share a pool of connections and a common budget of requests or time, optionally at a
//! fixed rate. Each client takes a turn from the budget, sends one request and records its latency.
//! At a fixed rate, the latency of a delayed request includes the delay. Responses are only scanned
//! for the fields that the benchmark needs, because on a small machine decoding them would compete
//! with the server for CPU time.
//!
//! # Example
//! ```no_run
//! use clap::Parser;
//! use drystone_bench::{Bench, run};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), drystone_bench::Error> {
//! let bench = Bench::parse_from(["bench", "put", "--endpoints=127.0.0.1:2379", "--total=1000"]);
//! let report = run(&bench).await?;
//! assert_eq!(report.load.done + report.load.errors, 1000);
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * At most `--clients` requests are in progress at once.
//! * The options alone determine which keys and values are sent, apart from timestamps.
//! * `--clean` deletes only keys that this run wrote successfully.

mod args;
mod error;
mod examples;
mod interrupt;
mod keys;
mod load;
mod metrics;
mod pods;
mod process;
mod progress;
mod report;
mod run;
mod scan;
mod security;
mod wire;
mod work;
mod written;

pub use args::{Bench, Common, MixArgs, Phase, PodsArgs, Scope, WatchArgs, Work, describe};
pub use error::Error;
pub use process::ServerUse;
pub use report::{Compactions, Latency, Load, Report, Updates};
pub use run::{run, run_process};
