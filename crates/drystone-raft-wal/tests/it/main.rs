//! Groups on simulated disks, and the example in real processes.

#![cfg(test)]

#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/replicated_map.rs"]
mod example;
mod processes;
mod simulated;
