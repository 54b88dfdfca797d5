//! A limit on the rate of one client's work. Calls above it wait in their order, and none is refused.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// Size of the burst, as time at the rate.
const AHEAD_MAX: Duration = Duration::from_secs(1);
/// Calls that wait go on together, as many as fit into this time. One by one, each write would cost a round of
/// consensus and a sync of its own.
const BATCH: Duration = Duration::from_millis(10);

/// A token bucket.
#[derive(Debug)]
pub struct RateLimit {
    /// When the work so far would be done at the rate. The lock keeps the order of the calls that wait.
    due: Mutex<Instant>,
    delayed: AtomicU64,
}

impl Default for RateLimit {
    fn default() -> Self {
        Self { due: Mutex::new(Instant::now()), delayed: AtomicU64::new(0) }
    }
}

impl RateLimit {
    /// Waits until the earlier work is within the rate, and counts `work`. A call that is cancelled counts
    /// nothing, so a client that gives up and retries does not fall further behind.
    pub async fn take(&self, work: usize, per_second: u32) {
        let mut due = self.due.lock().await;
        if *due > Instant::now() + AHEAD_MAX {
            self.delayed.fetch_add(1, Ordering::Relaxed);
            sleep_until(*due - AHEAD_MAX + BATCH).await;
        }
        let work = u32::try_from(work).unwrap_or(u32::MAX);
        *due = (*due).max(Instant::now()) + Duration::from_secs(work.into()) / per_second.max(1);
    }

    /// How many calls have waited for the rate.
    pub fn delayed(&self) -> u64 {
        self.delayed.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[tokio::test(start_paused = true)]
    async fn a_burst_passes_the_rest_keeps_the_rate_and_cancelled_calls_count_nothing() {
        let limit = RateLimit::default();
        tokio::time::advance(Duration::from_secs(60)).await;
        let begun = Instant::now();
        let passed = (0..1_000).filter(|_| limit.take(10, 100).now_or_never().is_some()).count();
        assert_eq!(passed, 11);
        futures::future::join_all((0..20).map(|_| limit.take(10, 100))).await;
        assert_eq!(begun.elapsed(), Duration::from_secs(2) + BATCH);
    }
}
