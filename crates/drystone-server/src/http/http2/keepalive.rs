//! Pings that show whether a client is alive, and that show a client that the server is.
//!
//! A ping or its response can be queued behind a large transfer, so any received bytes count as a response.

use drystone_config::Config;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

/// How long the server stays silent while a request arrives. gRPC clients ping after 10 s at the earliest.
const UPLOAD_SILENCE_MAX: Duration = Duration::from_secs(3);

/// The interval and the timeout of pings. As in etcd there are none if either is 0.
pub(crate) fn keepalive(config: &Config) -> Option<(Duration, Duration)> {
    let interval = config.grpc_keepalive_interval;
    let timeout = config.grpc_keepalive_timeout;
    (!interval.is_zero() && !timeout.is_zero()).then_some((interval, timeout))
}

/// Pings a client that has sent nothing for a while.
pub(super) struct Keepalive {
    interval: Duration,
    timeout: Duration,
    last_read: Instant,
    is_waiting: bool,
    timer: Pin<Box<Sleep>>,
}

impl Keepalive {
    pub(super) fn new(config: &Config) -> Option<Self> {
        keepalive(config).map(|(interval, timeout)| Self::with(interval, timeout))
    }

    fn with(interval: Duration, timeout: Duration) -> Self {
        let timer = Box::pin(sleep(interval));
        Self { interval, timeout, last_read: Instant::now(), is_waiting: false, timer }
    }

    pub(super) fn received(&mut self) {
        self.last_read = Instant::now();
        if std::mem::take(&mut self.is_waiting) {
            self.timer.set(sleep(self.interval));
        }
    }

    /// Calls `ping` when one is due. Ready once the client has not reacted in time.
    pub(super) fn poll_dead(&mut self, cx: &mut Context<'_>, mut ping: impl FnMut()) -> Poll<()> {
        loop {
            ready!(self.timer.as_mut().poll(cx));
            if self.is_waiting {
                return Poll::Ready(());
            }

            let left = self.interval.saturating_sub(self.last_read.elapsed());
            self.is_waiting = left.is_zero();
            if self.is_waiting {
                ping();
            }
            self.timer.set(sleep(if self.is_waiting { self.timeout } else { left }));
        }
    }
}

/// Keeps a client from giving up on a slow upload. The flow-control window holds a whole request, so the
/// server would otherwise send nothing until the request is complete.
#[derive(Default)]
pub(super) struct SlowUpload {
    unanswered_since: Option<Instant>,
}

impl SlowUpload {
    /// Records that a part of a request has arrived.
    pub(super) fn needs_ping(&mut self) -> bool {
        let now = Instant::now();
        let since = *self.unanswered_since.get_or_insert(now);
        self.unanswered_since.take_if(|_| now - since >= UPLOAD_SILENCE_MAX).is_some()
    }

    pub(super) fn answered(&mut self) {
        self.unanswered_since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::time::timeout;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn any_bytes_answer_a_ping() {
        let began = Instant::now();
        let mut keepalive = Keepalive::with(10 * SECOND, 5 * SECOND);
        let mut pings = Vec::new();
        let mut ping = || pings.push(began.elapsed().as_secs());

        timeout(12 * SECOND, poll_fn(|cx| keepalive.poll_dead(cx, &mut ping))).await.unwrap_err();
        keepalive.received();
        poll_fn(|cx| keepalive.poll_dead(cx, &mut ping)).await;
        assert_eq!((pings, began.elapsed().as_secs()), (vec![10, 22], 27));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_upload_is_pinged_unless_the_server_writes_anyway() {
        let mut upload = SlowUpload::default();
        let mut pings = Vec::new();
        for second in 0..12 {
            if upload.needs_ping() {
                pings.push(second);
            }
            if second == 5 {
                upload.answered();
            }
            sleep(SECOND).await;
        }
        assert_eq!(pings, [3, 9]);
    }
}
