//! When a command must be stopped if no further renewal is confirmed.

use std::time::{Duration, Instant};

/// The longest time between SIGTERM and SIGKILL. Docker allows the same.
pub(super) const GRACE_MAX: Duration = Duration::from_secs(10);

/// The lock's lease, as of its last confirmed renewal.
#[derive(Clone, Copy)]
pub(super) struct Lease {
    pub(super) ttl: Duration,
    pub(super) expires: Instant,
}

impl Lease {
    /// When the command gets SIGTERM.
    pub(super) fn stop_at(self) -> Instant {
        self.kill_at() - self.grace()
    }

    /// The margin covers clocks that run at different rates, and a signal that is delivered late.
    pub(super) fn kill_at(self) -> Instant {
        self.expires - self.ttl / 20
    }

    pub(super) fn grace(self) -> Duration {
        GRACE_MAX.min(self.ttl / 10)
    }
}
