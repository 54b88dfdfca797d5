//! Joins the writes that a connection makes in one poll.
//!
//! Each message has its own DATA frame, and h2 writes and flushes every frame of 256 bytes or more separately.

use parking_lot::Mutex;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A batch is written as soon as it has this size.
const BATCH_BYTES_MAX: usize = 64 << 10;

/// A stream that ignores flushes. [`Batched::drive`] flushes it instead.
pub(super) struct Batched<S>(Arc<Mutex<Batch<S>>>);

struct Batch<S> {
    stream: S,
    unwritten: Vec<u8>,
    /// Whether the future had to wait for the stream in its current poll.
    is_blocked: bool,
}

impl<S: AsyncWrite + Unpin> Batch<S> {
    fn poll_write_all(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unwritten.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.unwritten))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.unwritten.drain(..written)),
            }
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    /// [`Self::poll_write_all`] for the future, which cannot continue before that.
    fn poll_drained(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = self.poll_write_all(context);
        self.is_blocked = outcome.is_pending();
        outcome
    }
}

impl<S: AsyncWrite + Unpin> Batched<S> {
    /// Runs the future that `serve` makes of the stream, and writes its output after each poll.
    pub(super) async fn drive<F: Future>(
        stream: S,
        serve: impl FnOnce(Self) -> F,
    ) -> io::Result<F::Output> {
        let batch =
            Arc::new(Mutex::new(Batch { stream, unwritten: Vec::new(), is_blocked: false }));
        let mut serving = pin!(serve(Self(batch.clone())));
        poll_fn(|context| {
            let outcome = serving.as_mut().poll(context);

            let mut batch = batch.lock();
            // A second attempt could succeed, and then nothing would wake the future that waits for it.
            if !std::mem::take(&mut batch.is_blocked) && batch.poll_write_all(context)?.is_ready() {
                // An idle connection keeps no buffer.
                batch.unwritten = Vec::new();
            }
            outcome.map(Ok)
        })
        .await
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Batched<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Batched<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut batch = self.0.lock();
        if batch.unwritten.len() >= BATCH_BYTES_MAX {
            ready!(batch.poll_drained(context))?;
        }
        let taken = data.len().min(BATCH_BYTES_MAX - batch.unwritten.len());
        batch.unwritten.extend_from_slice(&data[..taken]);
        Poll::Ready(Ok(taken))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut batch = self.0.lock();
        ready!(batch.poll_drained(context))?;
        Pin::new(&mut batch.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// Records the size of each write.
    struct Writes<'a>(&'a mut Vec<usize>);

    impl AsyncWrite for Writes<'_> {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            data: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.0.push(data.len());
            Poll::Ready(Ok(data.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    async fn write_frames(stream: &mut (impl AsyncWrite + Unpin), count: u8) {
        for number in 0..count {
            stream.write_all(&[number; 1_000]).await.unwrap();
            stream.flush().await.unwrap();
        }
    }

    #[tokio::test]
    async fn the_frames_of_one_poll_are_written_together() {
        let mut writes = Vec::new();
        let serve = async |mut stream| {
            write_frames(&mut stream, 10).await;
            tokio::task::yield_now().await;
            write_frames(&mut stream, 70).await;
        };
        Batched::drive(Writes(&mut writes), serve).await.unwrap();
        assert_eq!(writes, [10_000, BATCH_BYTES_MAX, 70_000 - BATCH_BYTES_MAX]);
    }

    #[tokio::test]
    async fn a_slow_client_receives_everything() {
        let (near, mut far) = tokio::io::duplex(777);
        let serve = async |mut stream: Batched<_>| {
            write_frames(&mut stream, 200).await;
            stream.shutdown().await.unwrap();
        };
        let mut received = Vec::new();
        tokio::try_join!(Batched::drive(near, serve), far.read_to_end(&mut received)).unwrap();
        assert!(received.into_iter().eq((0..200).flat_map(|number| [number; 1_000])));
    }
}
