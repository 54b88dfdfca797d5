//! The processes that tests start: their ports, flags, logs, signals and ends.
//!
//! # Invariants
//! * A process ends when the value that owns it is dropped.
//! * Every wait has a limit.

mod cgroup;
mod ports;
mod process;
mod skip;
mod urls;
mod wait;

pub use cgroup::Cgroup;
pub use ports::free_ports;
pub use process::Process;
pub use rustix::process::Signal;
pub use skip::skip;
pub use urls::Urls;
pub use wait::{WAIT_MAX, awaited};
