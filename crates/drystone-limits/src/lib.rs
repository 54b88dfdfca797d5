//! Limits on what clients may use: connections, frames, memory and time.
//!
//! # Invariants
//! * At a limit, a call waits. It is refused only at its deadline.
//! * A call never waits for memory that only its own client can release.

#![doc(hidden)]

pub mod admission;
pub mod connection;
pub mod deadline;
pub mod fair;
pub mod frames;
pub mod memory;
pub mod metered;
pub mod pace;
pub mod pool;
pub mod read_batch;
pub mod turn;
