//! Enters watch events in the memory ledger: once in the total, and against each stream that pins them.

use bytes::Bytes;
use drystone_limits::memory::{Charge, Kind, Reservation};
use drystone_watch::{EventMeter, QueueMeter, Response};
use std::sync::Arc;

/// What a stream's fixed cost covers of a piece.
const UNCOUNTED_BYTES: usize = 1 << 10;
const STEP_BYTES: usize = 32 << 10;

/// The holder of all encoded events.
#[derive(Debug)]
pub(super) struct Events(pub(super) Arc<Reservation>);

impl EventMeter for Events {
    fn count(&self, event: Vec<u8>) -> Bytes {
        self.0.charge(Kind::Call).of(event.capacity()).owning(event)
    }
}

#[derive(Debug)]
struct Queue(Charge, Arc<Reservation>);

pub(super) fn of_queue(stream: &Arc<Reservation>) -> Box<dyn QueueMeter> {
    Box::new(Queue(stream.charge(Kind::Pinned), stream.clone()))
}

impl QueueMeter for Queue {
    fn resize(&mut self, bytes: usize) -> bool {
        // Below the limit, pins only rank their stream. So most events need not lock the ledger.
        let rounding = if self.1.memory().is_short() { 0 } else { bytes % STEP_BYTES };
        self.0.resize(bytes - rounding).is_ok()
    }
}

/// The charges for responses that have left the queue: for their events, and for the references to those.
/// `None` for a short piece.
pub(super) fn of_piece(
    stream: &Arc<Reservation>,
    responses: &[Response],
    bytes: usize,
) -> Option<[Charge; 2]> {
    let references = responses.iter().map(|it| it.events.capacity() * size_of::<Bytes>());
    let own = size_of_val(responses) + references.sum::<usize>();
    let charges = [(Kind::Pinned, bytes), (Kind::Call, own.saturating_sub(UNCOUNTED_BYTES))];
    let is_counted = own.max(bytes) > UNCOUNTED_BYTES;
    is_counted.then(|| charges.map(|(kind, bytes)| stream.charge(kind).of(bytes)))
}
