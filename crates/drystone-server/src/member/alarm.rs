//! An alarm that this member raises when it refuses requests.

use drystone_api::errors::EtcdError;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, Notify};

/// Lets one request at a time raise an alarm.
#[derive(Debug, Default)]
pub(crate) struct AlarmGuard {
    raising: Mutex<()>,
    /// Size of the largest request that was refused since [`AlarmGuard::take_refused`].
    refused_bytes: AtomicU64,
}

impl AlarmGuard {
    /// Records a refused request that would have added so many bytes.
    pub(crate) fn refused(&self, bytes: u64) {
        self.refused_bytes.fetch_max(bytes, Ordering::AcqRel);
    }

    /// Size of the largest request that was refused since the last call, if any was.
    pub(crate) fn take_refused(&self) -> Option<u64> {
        let bytes = self.refused_bytes.swap(0, Ordering::AcqRel);
        (bytes > 0).then_some(bytes)
    }

    /// Proposes an alarm unless it is raised or another request does so already, and waits until
    /// it is raised. `changed` is notified each time after the result of `is_raised` may have
    /// changed.
    pub(crate) async fn raise(
        &self,
        limit: Duration,
        changed: &Notify,
        is_raised: impl Fn() -> bool,
        propose: impl FnOnce() -> Result<(), EtcdError>,
    ) {
        if is_raised() {
            return;
        }
        let Ok(_raising) = self.raising.try_lock() else { return };
        if propose().is_err() {
            return;
        }
        let raised = async {
            loop {
                let changed = changed.notified();
                if is_raised() {
                    return;
                }
                changed.await;
            }
        };
        // The proposal may be lost with its leader: after the limit the next request proposes
        // again.
        let _ = tokio::time::timeout(limit, raised).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::cell::Cell;
    use std::pin::pin;

    /// Longer than any test waits.
    const EVER: Duration = Duration::from_secs(3_600);
    const LIMIT: Duration = Duration::from_millis(20);

    #[tokio::test]
    async fn an_alarm_that_is_lost_with_its_leader_is_raised_by_the_next_caller() {
        let guard = AlarmGuard::default();
        let changed = Notify::new();
        let proposed = Cell::new(0);
        let raised = Cell::new(false);
        let propose = || {
            proposed.set(proposed.get() + 1);
            Ok(())
        };
        // Two leaders lose the proposal; the refused callers return after the limit.
        guard.raise(LIMIT, &changed, || raised.get(), propose).await;
        guard.raise(LIMIT, &changed, || raised.get(), propose).await;
        assert_eq!(proposed.get(), 2);
        // The third leader commits it. The caller waits for that and for no other change.
        let mut third = pin!(guard.raise(EVER, &changed, || raised.get(), propose));
        assert!(poll!(third.as_mut()).is_pending());
        changed.notify_waiters();
        assert!(poll!(third.as_mut()).is_pending(), "another change");
        raised.set(true);
        changed.notify_waiters();
        third.await;
        assert_eq!(proposed.get(), 3);
        guard.raise(EVER, &changed, || raised.get(), propose).await;
        assert_eq!(proposed.get(), 3, "it is raised");
        // The alarm was cleared, and the store is full again.
        raised.set(false);
        guard.raise(LIMIT, &changed, || raised.get(), propose).await;
        assert_eq!(proposed.get(), 4);
    }

    #[tokio::test]
    async fn one_request_raises_the_alarm_and_another_retries_if_it_fails() {
        let guard = AlarmGuard::default();
        let changed = Notify::new();
        let proposed = Cell::new(0);
        let propose = || {
            proposed.set(proposed.get() + 1);
            Ok(())
        };
        {
            let mut first = pin!(guard.raise(EVER, &changed, || false, propose));
            assert!(poll!(first.as_mut()).is_pending());
            // Others return at once.
            guard.raise(EVER, &changed, || false, propose).await;
            assert_eq!(proposed.get(), 1);
        }
        guard.raise(EVER, &changed, || false, || Err(EtcdError::RequestTooManyRequests)).await;
        let mut next = pin!(guard.raise(EVER, &changed, || false, propose));
        assert!(poll!(next.as_mut()).is_pending());
        assert_eq!(proposed.get(), 2);
    }
}
