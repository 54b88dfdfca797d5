//! Enters watch events in the memory ledger: once in the total, and against each stream that pins them.

use bytes::Bytes;
use drystone_limits::memory::{Charge, Kind, Reservation};
use drystone_watch::{EventMeter, QueueMeter, Response};
use std::sync::Arc;

/// What a stream's fixed cost covers of a piece.
const UNCOUNTED_BYTES: usize = 1 << 10;

/// The holder of all encoded events.
#[derive(Debug)]
pub(super) struct Events(pub(super) Arc<Reservation>);

impl EventMeter for Events {
    fn count(&self, event: Vec<u8>) -> Bytes {
        self.0.charge(Kind::Call).of(event.capacity()).owning(event)
    }
}

#[derive(Debug)]
pub(super) struct Queue(Charge);

impl Queue {
    pub(super) fn of(stream: &Arc<Reservation>) -> Self {
        Self(stream.charge(Kind::Pinned))
    }
}

impl QueueMeter for Queue {
    fn resize(&mut self, bytes: usize) -> bool {
        self.0.resize(bytes).is_ok()
    }
}

/// The charges for responses that have left the queue: for their events, and for the references to those.
pub(super) fn of_piece(
    stream: &Arc<Reservation>,
    responses: &[Response],
    bytes: usize,
) -> [Charge; 2] {
    let references = responses.iter().map(|it| it.events.capacity() * size_of::<Bytes>());
    let own = size_of_val(responses) + references.sum::<usize>();
    [(Kind::Pinned, bytes), (Kind::Call, own.saturating_sub(UNCOUNTED_BYTES))]
        .map(|(kind, bytes)| stream.charge(kind).of(bytes))
}
