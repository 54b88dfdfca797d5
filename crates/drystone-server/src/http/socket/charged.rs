//! Charges a client for the buffers of its WebSocket.

use drystone_limits::memory::Charge;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A message is in the library's buffer, in the queue to the gateway, and waiting to enter that queue.
const COPIES: usize = 3;

/// Reading fails when the client has no memory for its message. The library never shrinks its buffer, so the
/// charge for the largest message lasts as long as the socket.
pub(super) struct ChargedSocket<C> {
    connection: C,
    memory: Charge,
    unparsed: Arc<AtomicUsize>,
    largest: usize,
}

impl<C> ChargedSocket<C> {
    pub(super) fn new(connection: C, memory: Charge) -> Self {
        Self { connection, memory, unparsed: Arc::default(), largest: 0 }
    }

    /// The bytes that were read since the last message. The reader of the messages resets it.
    pub(super) fn unparsed_bytes(&self) -> Arc<AtomicUsize> {
        self.unparsed.clone()
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for ChargedSocket<C> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { connection, memory, unparsed, largest } = self.get_mut();
        let before = buffer.filled().len();
        ready!(Pin::new(connection).poll_read(context, buffer))?;

        let read = buffer.filled().len() - before;
        *largest = (*largest).max(unparsed.fetch_add(read, Ordering::Relaxed) + read);
        Poll::Ready(memory.resize(COPIES * *largest).map_err(io::Error::other))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for ChargedSocket<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
