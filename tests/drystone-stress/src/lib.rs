//! Load and faults on clusters of real server processes, with every answer and event checked.
//!
//! # What it is
//! [`operator`] runs commands, mistakes and faults from a seed, and `drystone-judge` checks its clients.
//! The other fault tests are its presets. [`list`], [`siege`], [`snapshot`] and [`audit`] measure one
//! server. The README lists them all.
//!
//! # What it is not
//! It knows nothing of Drystone's internals, except that [`chaos`], [`mixed`] and [`operator`] use what
//! members leave on their disks. `drystone-cluster` starts the processes. Faults of clocks are simulated in
//! `drystone-sim`.
//!
//! # The model
//! Clients record what they ask and how they are answered, with the times of both. At the end each
//! answer and each event is checked against the committed log, which is read from the members' disks,
//! or rebuilt from a watch of everything.
//!
//! # Example
//! ```no_run
//! use clap::Parser as _;
//! use drystone_stress::torture;
//!
//! # async fn run() -> anyhow::Result<()> {
//! let config = torture::Config::parse_from(["torture", "--kills=3", "--all-kills=1"]);
//! let report = torture::run(&config).await?;
//! assert!(report.faults.is_empty(), "data and logs are in {:?}", report.kept);
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * No two requests of the load that change something are equal.
//! * Every wait has a limit.
//! * Processes, mounts and namespaces are removed when a run ends.

pub mod audit;
mod churn;
pub mod client_load;
mod commit_log;
pub mod list;
mod members;
pub mod operator;
pub mod options;
mod report;
pub mod snapshot;
mod tools;
mod trace;
mod traffic;
mod volume;

pub use operator::{archive, chaos, mixed, rejoin, rotation, siege, torture};
pub use report::{Report, Run};
