//! Limits on what clients may use: connections, frames, memory and time.

pub(crate) mod admission;
pub(crate) mod connection;
pub(crate) mod deadline;
pub(crate) mod fair;
pub(crate) mod frames;
pub(crate) mod memory;
pub(crate) mod metered;
pub(crate) mod pace;
pub(crate) mod pool;
pub(crate) mod read_batch;
pub(crate) mod turn;
