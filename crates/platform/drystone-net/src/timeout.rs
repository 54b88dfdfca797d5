//! A timeout that does not count the time of name lookups.
//!
//! While the first name server is down, every lookup takes 5 s. If that counted against a shorter
//! connect timeout, every retry would fail in the same way. Lookups have a limit of their own.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;
use std::{io, iter};
use tokio::time::{Instant, sleep};

tokio::task_local! {
    /// The innermost timeout. Dialers are public traits, which cannot pass it on as an argument.
    static CLOCK: Arc<Clock>;
}

struct Clock {
    stops: AtomicUsize,
    outer: Option<Arc<Clock>>,
}

/// Stops the clocks of enclosing timeouts until it is dropped.
pub(crate) struct StoppedClocks {
    innermost: Option<Arc<Clock>>,
    count: usize,
}

impl StoppedClocks {
    pub(crate) fn all() -> Self {
        Self::innermost(usize::MAX)
    }

    fn innermost(count: usize) -> Self {
        let stopped = Self { innermost: CLOCK.try_with(Arc::clone).ok(), count };
        for clock in stopped.clocks() {
            clock.stops.fetch_add(1, Ordering::Relaxed);
        }
        stopped
    }

    fn clocks(&self) -> impl Iterator<Item = &Clock> {
        iter::successors(self.innermost.as_deref(), |clock| clock.outer.as_deref()).take(self.count)
    }
}

impl Drop for StoppedClocks {
    fn drop(&mut self) {
        for clock in self.clocks() {
            clock.stops.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Runs `future` for at most `limit`, plus the time that it spends in [`look_up`](crate::look_up).
///
/// # Errors
/// [`io::ErrorKind::TimedOut`].
pub async fn timeout<F: Future>(limit: Duration, future: F) -> io::Result<F::Output> {
    let outer = CLOCK.try_with(Arc::clone).ok();
    let clock = Arc::new(Clock { stops: AtomicUsize::new(0), outer });
    let mut future = pin!(CLOCK.scope(clock.clone(), future));
    let mut timer = pin!(sleep(limit));
    let mut left_when_stopped = None;

    poll_fn(|cx| {
        if let Poll::Ready(output) = future.as_mut().poll(cx) {
            return Poll::Ready(Ok(output));
        }
        if clock.stops.load(Ordering::Relaxed) > 0 {
            left_when_stopped.get_or_insert_with(|| timer.deadline() - Instant::now());
            return Poll::Pending;
        }
        if let Some(left) = left_when_stopped.take() {
            timer.set(sleep(left));
        }
        timer.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()))
    })
    .await
}

/// Runs a step that has a limit of its own, such as a TLS handshake after a dial. The innermost [`timeout`] does not
/// count its time, but the timeouts around that one do.
pub async fn untimed<F: Future>(step: F) -> F::Output {
    let _stopped = StoppedClocks::innermost(1);
    step.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_untimed_step_counts_only_against_outer_timeouts() {
        let seconds = Duration::from_secs;
        let dial = || timeout(seconds(2), untimed(sleep(seconds(5))));
        timeout(seconds(6), dial()).await.unwrap().unwrap();
        timeout(seconds(4), dial()).await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_lookup_uses_up_no_enclosing_timeout() {
        let seconds = Duration::from_secs;
        let dial = |connecting| async move {
            sleep(seconds(1)).await;
            let lookup = StoppedClocks::all();
            sleep(seconds(5)).await;
            drop(lookup);
            sleep(seconds(connecting)).await;
        };
        timeout(seconds(3), timeout(seconds(3), dial(1))).await.unwrap().unwrap();

        let began = Instant::now();
        let error = timeout(seconds(3), dial(60)).await.unwrap_err();
        assert_eq!((error.kind(), began.elapsed()), (io::ErrorKind::TimedOut, seconds(8)));
    }
}
