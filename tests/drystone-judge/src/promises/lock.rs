//! What the clients of one lock believe.

use super::Promise::OneLockHolder;
use crate::Violation;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The contenders for one lock, by the IDs of their leases.
#[derive(Debug, Default)]
pub struct Lock {
    /// From when the holder was told, until it sent its last successful renewal.
    held: BTreeMap<i64, Range<Duration>>,
    /// No lease may end before this. Otherwise, revoking every lease would keep the promise.
    deadlines: BTreeMap<i64, Duration>,
}

impl Lock {
    /// Notes that a client was told that it has the lock.
    pub fn acquire(&mut self, lease: i64, now: Duration) {
        self.held.insert(lease, now..Duration::ZERO);
    }

    /// Call this before the client unlocks, or reuses the ID of a lease that has ended.
    pub fn release(&mut self, lease: i64) {
        self.held.remove(&lease);
    }

    /// Call this before a recovery, which ends all leases.
    pub fn announce_expiry(&mut self) {
        self.deadlines.clear();
    }

    /// Checks the response to a renewal. A `ttl` of zero says that the lease has ended.
    pub fn renew(
        &mut self,
        lease: i64,
        ttl: Duration,
        call: Range<Duration>,
    ) -> Result<(), Violation> {
        if ttl.is_zero() {
            let left = self.deadlines.remove(&lease).unwrap_or_default().saturating_sub(call.end);
            require!(left.is_zero(), OneLockHolder, "lease {lease:x} ended {left:.1?} early");
            return Ok(());
        }
        self.deadlines.insert(lease, call.start + ttl);

        let Some(own) = self.held.get_mut(&lease) else { return Ok(()) };
        own.end = call.start;
        let own = own.clone();
        for (other, held) in self.held.iter().filter(|(other, _)| **other != lease) {
            let are_apart = own.end.min(held.end) <= own.start.max(held.start);
            require!(are_apart, OneLockHolder, "leases {lease:x} and {other:x} both hold the lock");
        }
        Ok(())
    }
}
