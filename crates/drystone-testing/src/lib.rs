#![doc = include_str!("../README.md")]

mod cluster;
mod link;
mod member;
mod memory;
#[cfg(feature = "simulation")]
mod simulation;

pub use cluster::{Builder, Cluster};
/// The client that [`Cluster::client`] returns.
pub use drystone_client as client;
pub use drystone_server::{Error, ErrorKind};
#[cfg(feature = "simulation")]
pub use drystone_sim::plan::{Crash, DiskOp, Fault, Misread, Moment};
#[cfg(feature = "simulation")]
pub use simulation::{Host, Simulation};
