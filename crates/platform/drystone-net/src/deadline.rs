//! A timeout for writes that the other side does not take.

use crate::{WriteStep, Written};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Fails a write that is blocked for too long. Reads are not limited: the other side may be silent for a good reason.
#[derive(Debug)]
pub struct WriteDeadline<T> {
    stream: T,
    limit: Duration,
    /// Whether a read restarts the time, because it shows that the other side is alive.
    pub counts_reads: bool,
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<T> WriteDeadline<T> {
    /// `limit` is how long a write may be blocked.
    pub fn new(stream: T, limit: Duration) -> Self {
        Self { stream, limit, counts_reads: false, stalled: None }
    }

    fn wrote(&mut self, cx: &mut Context<'_>, _: WriteStep, outcome: Written) -> Written {
        if outcome.is_ready() {
            self.stalled = None;
            return outcome;
        }

        let stalled = self.stalled.get_or_insert_with(|| Box::pin(sleep(self.limit)));
        ready!(stalled.as_mut().poll(cx));
        self.stalled = None;
        let message = "write timeout: the peer is not accepting data";
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, message)))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for WriteDeadline<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_read(cx, buf);
        if outcome.is_ready() && self.counts_reads {
            self.stalled = None;
        }
        outcome
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WriteDeadline<T> {
    crate::forward_writes!(stream, Self::wrote);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    #[tokio::test]
    async fn a_write_without_a_reader_fails_and_a_slow_one_does_not() {
        let (near, mut far) = duplex(4);
        let mut near = WriteDeadline::new(near, Duration::from_millis(80));
        let slow = tokio::spawn(async move {
            let mut buf = [0; 4];
            for _ in 0..4 {
                sleep(Duration::from_millis(30)).await;
                far.read_exact(&mut buf).await.unwrap();
            }
            far
        });
        near.write_all(&[7; 20]).await.expect("each wait is shorter than the limit");
        let _far = slow.await.unwrap();
        let error = near.write_all(&[7; 20]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
