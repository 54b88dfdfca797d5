//! An HTTP/2 connection that is read no faster than its frame limit allows.

use super::frames::{Allowance, Frames, Verdict};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

/// Applies an [`Allowance`]. Reading fails with [`io::ErrorKind::QuotaExceeded`] if the client
/// keeps exceeding it.
#[derive(Debug)]
pub struct Metered<C> {
    connection: C,
    frames: Frames,
    allowance: Allowance,
    waiting: Option<Pin<Box<Sleep>>>,
}

impl<C> Metered<C> {
    /// Wraps a connection with `preface` bytes before its first frame.
    pub fn new(connection: C, preface: usize) -> Self {
        Self {
            connection,
            frames: Frames::after(preface),
            allowance: Allowance::new(Instant::now()),
            waiting: None,
        }
    }

    /// Counts the frames in what was just read.
    fn check_frames(&mut self, read: &[u8]) -> io::Result<()> {
        match self.allowance.spend(self.frames.read(read), Instant::now) {
            Verdict::Go => Ok(()),
            Verdict::Wait(until) => {
                self.waiting = Some(Box::pin(sleep_until(until)));
                Ok(())
            }
            Verdict::End => {
                let reason = "too many frames outside of calls";
                Err(io::Error::new(io::ErrorKind::QuotaExceeded, reason))
            }
        }
    }

    fn wrote(&mut self, outcome: &Poll<io::Result<usize>>) {
        if let Poll::Ready(Ok(bytes)) = outcome {
            self.allowance.earn(*bytes);
        }
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for Metered<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(waiting) = &mut self.waiting {
            ready!(waiting.as_mut().poll(cx));
            self.waiting = None;
        }
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.connection).poll_read(cx, buf))?;
        Poll::Ready(self.check_frames(&buf.filled()[before..]))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Metered<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.connection).poll_write(cx, buf);
        self.wrote(&outcome);
        outcome
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.connection).poll_write_vectored(cx, bufs);
        self.wrote(&outcome);
        outcome
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(cx)
    }
}
