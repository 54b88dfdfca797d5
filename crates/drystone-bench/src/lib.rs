//! A load generator for etcd v3 servers: `drystone bench`.
//!
//! # What it is
//! [`run()`] puts load on a server (Drystone or etcd) and returns a [`Report`]: requests per
//! second, latency percentiles, and, for servers on the same machine, requests per second of
//! processor time.
//!
//! # What it is not
//! It checks no responses but the events of pods; the conformance and simulation crates do. It does
//! not support TLS.
//!
//! # Model
//! A number of clients share a number of connections; each takes a turn from a common budget
//! (requests or time, at a rate if one is set), makes one request and records its latency. With a
//! fixed rate, the latency of a delayed request includes the delay. Responses are only scanned for
//! the needed numbers and never decoded: on a small machine a generator that decodes would compete
//! with the server for the processor.
//!
//! # Example
//! ```no_run
//! use clap::Parser;
//! use drystone_bench::{Bench, run};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), drystone_bench::Error> {
//! let bench = Bench::parse_from(["bench", "put", "--total", "1000", "--clients", "16"]);
//! let report = run(&bench).await?;
//! assert_eq!(report.load.done + report.load.errors, 1000);
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * At most `--clients` requests are in progress at once.
//! * The options alone determine which keys and values are sent, apart from their time stamps.

mod args;
mod error;
mod keys;
mod load;
mod metrics;
mod pods;
mod process;
mod progress;
mod report;
mod run;
mod scan;
mod wire;
mod work;

pub use args::{Bench, Common, MixArgs, Phase, PodsArgs, Scope, WatchArgs, Work};
pub use error::Error;
pub use process::ServerUse;
pub use report::{Compactions, Latency, Load, Report, Updates};
pub use run::{run, run_process};
