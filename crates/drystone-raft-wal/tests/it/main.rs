//! Groups on simulated disks, and the examples in real processes.

#![cfg(test)]
#![expect(clippy::duplicate_mod, reason = "both examples have the same network")]

mod group;
mod history;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/replicated_map.rs"]
mod map;
mod processes;
mod simulated;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/store/main.rs"]
mod store;
