//! Answers an HTTP/1 client that closes its sending half after the request, as `nc` does. Go's server does so.
//!
//! hyper takes the end of the input for a client that has left, and drops its request. Its own setting for
//! half-closed connections would keep the watches and lock requests of clients that have really left.

use drystone_net::{WriteStep, Written};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Longer than a health check takes without a quorum.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(15);

/// A connection that withholds the end of its input from a `GET`, `HEAD` or `OPTIONS` until a response is flushed.
#[derive(Debug)]
pub struct HalfClosable<S> {
    stream: S,
    phase: Phase,
    /// Runs while the end is withheld.
    withheld: Option<Pin<Box<Sleep>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    OtherRequest,
    Probe,
    /// A part of the probe's response is written.
    Answering,
}

impl<S> HalfClosable<S> {
    /// Nothing may have been read from it yet.
    pub fn new(stream: S) -> Self {
        Self { stream, phase: Phase::Idle, withheld: None }
    }

    fn wrote(&mut self, cx: &mut Context<'_>, step: WriteStep, outcome: Written) -> Written {
        match (step, self.phase) {
            (WriteStep::Write, Phase::Probe) => self.phase = Phase::Answering,
            (WriteStep::Write, Phase::OtherRequest) => self.phase = Phase::Idle,
            (WriteStep::Flush, Phase::Answering) if matches!(outcome, Poll::Ready(Ok(_))) => {
                self.phase = Phase::Idle;
                if self.withheld.take().is_some() {
                    cx.waker().wake_by_ref();
                }
            }
            _ => {}
        }
        outcome
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for HalfClosable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        // TLS reports an end without `close_notify` as an error.
        if read.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::UnexpectedEof) {
            return Poll::Ready(read);
        }
        match (self.phase, &buffer.filled()[before..]) {
            (Phase::Probe | Phase::Answering, []) => {
                let wait = self.withheld.get_or_insert_with(|| Box::pin(sleep(ANSWER_WAIT_MAX)));
                ready!(wait.as_mut().poll(cx));
            }
            (Phase::Idle, [b'G' | b'H' | b'O', ..]) => self.phase = Phase::Probe,
            (Phase::Idle, [_, ..]) => self.phase = Phase::OtherRequest,
            _ => {}
        }
        Poll::Ready(read)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for HalfClosable<S> {
    drystone_net::forward_writes!(stream, Self::wrote);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn only_a_probe_without_a_response_delays_the_end_and_not_for_ever() {
        for (request, is_answered, delay) in [
            ("GET /", false, ANSWER_WAIT_MAX),
            ("HEAD /", false, ANSWER_WAIT_MAX),
            ("OPTIONS /", false, ANSWER_WAIT_MAX),
            ("GET /", true, Duration::ZERO),
            ("POST /", false, Duration::ZERO),
        ] {
            let (mut client, server) = duplex(64);
            let mut server = HalfClosable::new(server);
            client.write_all(request.as_bytes()).await.unwrap();
            client.shutdown().await.unwrap();
            assert_eq!(server.read(&mut [0; 64]).await.unwrap(), request.len());
            if is_answered {
                server.write_all(b"ok").await.unwrap();
            }
            server.flush().await.unwrap();
            let began = Instant::now();
            assert_eq!(server.read(&mut [0; 64]).await.unwrap(), 0);
            assert_eq!(began.elapsed(), delay, "{request}");
        }
    }
}
