//! Timeouts that take into account what a connection has transferred meanwhile.

use crate::{WriteStep, Written};
use hyper::rt;
use parking_lot::Mutex;
use std::io;
use std::mem::replace;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// The activity of one connection. Clones share it.
#[derive(Clone, Debug)]
pub struct Progress(Arc<Mutex<Activity>>);

#[derive(Debug)]
struct Activity {
    /// The last evidence that the other side is alive: it sent bytes, or made room for a blocked write.
    /// A write that did not block proves nothing, because the kernel buffers it.
    alive_at: Instant,
    /// The first read since the last write.
    unanswered_since: Option<Instant>,
}

impl Progress {
    /// Starts to track a stream.
    pub fn track<S>(stream: S) -> (Tracked<S>, Self) {
        let activity = Activity { alive_at: Instant::now(), unanswered_since: None };
        let progress = Self(Arc::new(Mutex::new(activity)));
        let tracked = Tracked {
            stream,
            progress: progress.clone(),
            is_write_blocked: false,
            is_flush_blocked: false,
        };
        (tracked, progress)
    }

    /// A timer whose timeouts start again at every sign of progress. A ping or a request may be queued
    /// behind a large upload, so a late response alone does not show that the connection is dead.
    #[must_use]
    pub fn stall_timer(&self) -> ProgressTimer {
        ProgressTimer { progress: self.clone(), start: |activity| activity.alive_at }
    }

    /// A timer for an HTTP/1 server, whose timeouts start with the first byte of a request. hyper would
    /// also apply its header timeout to an idle connection, which Go keeps open.
    #[must_use]
    pub fn request_timer(&self) -> ProgressTimer {
        let start = |activity: &Activity| activity.unanswered_since.unwrap_or_else(Instant::now);
        ProgressTimer { progress: self.clone(), start }
    }
}

/// A timer that postpones its timeouts according to a connection's [`Progress`].
#[derive(Clone, Debug)]
pub struct ProgressTimer {
    progress: Progress,
    /// The time from which a timeout counts, if that is later than its creation.
    start: fn(&Activity) -> Instant,
}

impl rt::Timer for ProgressTimer {
    fn sleep(&self, limit: Duration) -> Pin<Box<dyn rt::Sleep>> {
        Box::pin(Postponed { timer: self.clone(), limit, sleep: Box::pin(sleep(limit)) })
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn rt::Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

struct Postponed {
    timer: ProgressTimer,
    limit: Duration,
    sleep: Pin<Box<Sleep>>,
}

impl rt::Sleep for Postponed {}

impl Future for Postponed {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.sleep.as_mut().poll(cx));
            let start = (self.timer.start)(&self.timer.progress.0.lock());
            let left = self.limit.saturating_sub(start.elapsed());
            if left.is_zero() {
                return Poll::Ready(());
            }
            self.sleep.set(sleep(left));
        }
    }
}

/// A stream that records its [`Progress`].
#[derive(Debug)]
pub struct Tracked<S> {
    stream: S,
    progress: Progress,
    is_write_blocked: bool,
    /// Separate, because flushing a plain socket succeeds even while writes are blocked.
    is_flush_blocked: bool,
}

impl<S> Tracked<S> {
    fn wrote(&mut self, _: &mut Context<'_>, step: WriteStep, outcome: Written) -> Written {
        if step == WriteStep::Flush
            && replace(&mut self.is_flush_blocked, outcome.is_pending())
            && outcome.is_ready()
        {
            self.progress.0.lock().alive_at = Instant::now();
        }
        let was_blocked =
            step == WriteStep::Write && replace(&mut self.is_write_blocked, outcome.is_pending());
        if let Poll::Ready(Ok(1..)) = outcome {
            let mut activity = self.progress.0.lock();
            activity.unanswered_since = None;
            if was_blocked {
                activity.alive_at = Instant::now();
            }
        }
        outcome
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Tracked<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        if buffer.filled().len() > before {
            let now = Instant::now();
            let mut activity = self.progress.0.lock();
            activity.alive_at = now;
            activity.unanswered_since.get_or_insert(now);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Tracked<S> {
    crate::forward_writes!(stream, Self::wrote);
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::rt::Timer as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    const SECOND: Duration = Duration::from_secs(1);

    /// The seconds until a timeout of 6 s expires while `activity` runs.
    async fn expiry(timer: ProgressTimer, activity: impl Future) -> u64 {
        let began = Instant::now();
        let expired = async {
            timer.sleep(6 * SECOND).await;
            began.elapsed().as_secs()
        };
        tokio::join!(expired, activity).0
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_upload_postpones_a_stall_timeout() {
        let (near, mut far) = duplex(10);
        let (mut near, progress) = Progress::track(near);
        let receive = async {
            for _ in 0..30 {
                sleep(SECOND).await;
                far.read_exact(&mut [0; 10]).await.unwrap();
            }
        };
        let upload = async { tokio::join!(near.write_all(&[0; 310]), receive) };
        assert_eq!(expiry(progress.stall_timer(), upload).await, 36);
    }

    #[tokio::test(start_paused = true)]
    async fn writes_into_a_buffer_do_not_postpone_a_stall_timeout() {
        let (near, _far) = duplex(3);
        let (mut near, progress) = Progress::track(near);
        let requests = async {
            for _ in 0..10 {
                let _ = tokio::time::timeout(SECOND, near.write_all(b"x")).await;
                near.flush().await.unwrap();
                sleep(SECOND).await;
            }
        };
        assert_eq!(expiry(progress.stall_timer(), requests).await, 6);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_timeout_starts_with_the_first_byte() {
        let (near, mut far) = duplex(10);
        let (mut near, progress) = Progress::track(near);
        let trickle = async {
            sleep(100 * SECOND).await;
            for _ in 0..10 {
                far.write_u8(0).await.unwrap();
                near.read_u8().await.unwrap();
                sleep(SECOND).await;
            }
        };
        assert_eq!(expiry(progress.request_timer(), trickle).await, 106);
    }
}
