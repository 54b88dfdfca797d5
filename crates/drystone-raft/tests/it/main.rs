//! Groups of replicas on a simulated network and simulated disks, controlled by a seed.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod basics;
mod chaos;
mod checks;
mod determinism;
mod failover;
mod membership;
mod net;
mod old_disk;
