//! Name lookups, TCP connections and their timeouts, with the defaults that etcd gets from Go.
//!
//! # What it is not
//! This crate knows no URLs, proxies or TLS. It is internal, and all of its items may change.
//!
//! # Invariants
//! * Where there is glibc, it sends every DNS query, and nothing else reads `resolv.conf`.
//! * A silent address delays the next one by 300 ms at most.
//! * A lookup that never ends does not block later lookups of the same name, as long as threads are left for repeats.
//! * Repeats never take the last threads from other names.
//! * The time that a lookup takes is not charged to any `timeout` around it.

pub mod address;
mod deadline;
#[cfg(feature = "dns")]
pub mod dns;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc;
mod http1;
mod lookups;
mod names;
mod progress;
mod race;
mod tcp;
mod timeout;
mod writes;

pub use deadline::WriteDeadline;
pub use http1::send_http1;
pub use lookups::Lookups;
pub use names::{look_up, look_up_blocking, look_up_or_recall};
pub use progress::{Progress, ProgressTimer, Tracked};
pub use race::race;
pub use tcp::{accept, connect, connect_any, limit_unacknowledged, limit_unsent};
pub use timeout::{timeout, untimed};
pub use writes::{WriteStep, Written};
