//! The crate as a test uses it, and the client under faults that need a simulation.

#![cfg(test)]

#[cfg(feature = "simulation")]
mod client;
mod cluster;
#[cfg(feature = "simulation")]
mod revert;
#[cfg(feature = "simulation")]
mod simulation;
