//! Charges a client for the buffers of its WebSocket.

use drystone_limits::memory::{Charge, Direction, Kind, Reservation, Transfer};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, ReadBuf};

/// A message is in the library's buffer, in the queue to the gateway, and waiting to enter that queue.
const COPIES: usize = 3;
/// Less unparsed input may be pongs, which do not show that a message has stalled.
const UNFINISHED_BYTES_MAX: usize = 16 << 10;

/// Reading fails when the client has no memory for its message. The library never shrinks its buffer, so the
/// charge for the largest message lasts as long as the socket.
pub(super) struct ChargedReader<C> {
    connection: C,
    memory: Charge,
    transfer: Transfer,
    unparsed: Arc<AtomicUsize>,
    largest: usize,
}

impl<C> ChargedReader<C> {
    pub(super) fn new(connection: C, call: &Arc<Reservation>) -> Self {
        let memory = call.charge(Kind::Input);
        let transfer = Transfer::new(call.clone(), Direction::Upload);
        Self { connection, memory, transfer, unparsed: Arc::default(), largest: 0 }
    }

    /// The bytes that were read since the last message. The reader of the messages resets it.
    pub(super) fn unparsed_bytes(&self) -> Arc<AtomicUsize> {
        self.unparsed.clone()
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for ChargedReader<C> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { connection, memory, transfer, unparsed, largest } = self.get_mut();
        let before = buffer.filled().len();
        if Pin::new(connection).poll_read(context, buffer)?.is_pending() {
            if unparsed.load(Ordering::Relaxed) <= UNFINISHED_BYTES_MAX {
                transfer.rest();
            } else if transfer.must_end(context) {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            return Poll::Pending;
        }

        let read = buffer.filled().len() - before;
        transfer.moved(read);
        *largest = (*largest).max(unparsed.fetch_add(read, Ordering::Relaxed) + read);
        Poll::Ready(memory.resize(COPIES * *largest).map_err(io::Error::other))
    }
}
