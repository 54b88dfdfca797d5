//! Limits on client connections, frames, memory and time.

#![expect(missing_docs, reason = "fields and methods whose names say it all have no comment")]

pub mod account;
pub mod admission;
pub mod connection;
pub mod fair;
pub mod frames;
pub mod memory;
pub mod pace;
pub mod pool;
pub mod rate;
pub mod read_batch;
pub mod turn;
