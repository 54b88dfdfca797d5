//! Outgoing messages on a stream that the peer has opened: the body of the response.

use crate::codec::{MsgAppEncoder, StreamEncoder};
use crate::headers::CHECKED_STREAM;
use crate::outbox::Ticket;
use crate::peer::{Peer, Queued, StreamKind};
use bytes::{Bytes, BytesMut};
use http::HeaderMap;
use http_body::{Body, Frame};
use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::time::{Instant, Sleep, sleep};

/// Bytes of messages that are encoded at once. HTTP adds a few bytes to each such piece.
const PIECE_BYTES: usize = 256 << 10;

/// Takes messages as fast as the connection accepts them. It is the queue's reader: a newer stream
/// of the same kind ends it, and lost messages are reported to raft when it ends.
pub(crate) struct StreamBody {
    peer: Arc<Peer>,
    kind: StreamKind,
    ticket: Ticket,
    encoder: StreamEncoder,
    idle: Pin<Box<Sleep>>,
    batch: Vec<Queued>,
    piece: BytesMut,
}

impl StreamBody {
    pub(crate) fn new(peer: Arc<Peer>, kind: StreamKind, request: &HeaderMap) -> Self {
        let (ticket, lost) = peer.stream(kind).attach();
        if lost > 0 {
            peer.lost(lost);
        }
        peer.health.activate();

        let appends = (kind == StreamKind::MsgApp).then(MsgAppEncoder::new);
        let encoder = StreamEncoder::new(appends, request.contains_key(CHECKED_STREAM));
        let idle = Box::pin(sleep(peer.shared.config.heartbeat_pause));
        let batch = Vec::new();
        let piece = BytesMut::new();
        Self { peer, kind, ticket, encoder, idle, batch, piece }
    }

    /// Encodes the batch, or a heartbeat if it has nothing to send.
    fn encode(&mut self) -> Bytes {
        self.idle.as_mut().reset(Instant::now() + self.peer.shared.config.heartbeat_pause);

        for message in self.batch.drain(..).filter_map(|queued| self.peer.unless_overdue(queued)) {
            self.encoder.encode(Some(&message), &mut self.piece);
        }
        self.peer.health.counters.sent_bytes.add(self.piece.len() as u64);
        if self.piece.is_empty() {
            self.encoder.encode(None, &mut self.piece);
        }
        self.piece.split().freeze()
    }
}

impl Body for StreamBody {
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        let outbox = this.peer.stream(this.kind);
        match outbox.poll_take(cx, this.ticket, PIECE_BYTES, &mut this.batch) {
            Poll::Ready(false) => Poll::Ready(None),
            Poll::Pending if this.idle.as_mut().poll(cx).is_pending() => Poll::Pending,
            Poll::Ready(true) | Poll::Pending => Poll::Ready(Some(Ok(Frame::data(this.encode())))),
        }
    }
}

impl Drop for StreamBody {
    fn drop(&mut self) {
        // Bytes that the connection had accepted but not sent are lost too, so raft always gets a
        // report.
        let lost = self.peer.stream(self.kind).detach(self.ticket);
        if let Some(lost) = lost
            && !self.peer.stop.is_cancelled()
        {
            tracing::debug!(peer = %self.peer.id, stream = self.kind.name(), "lost a stream to a peer");
            self.peer.lost(lost);
        }
    }
}
