//! Limits on client connections, frames, memory and time.

#![doc(hidden)]

pub mod account;
pub mod admission;
pub mod connection;
mod deprecated;
pub mod fair;
pub mod frames;
pub mod memory;
pub mod pace;
pub mod pool;
pub mod rate;
pub mod read_batch;
pub mod turn;
