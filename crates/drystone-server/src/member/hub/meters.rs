//! Enters watch events in the memory ledger: once in the total, and against each stream that pins them.

use bytes::Bytes;
use drystone_limits::memory::{Charge, Kind, Memory, Reservation};
use drystone_watch::{EventMeter, QueueMeter, Response};
use std::sync::Arc;

/// The allocation that lets an event be shared and counted.
const OWNER_BYTES: usize = 96;

/// The holder of all encoded events.
#[derive(Debug)]
pub(super) struct Events(pub(super) Arc<Reservation>);

impl EventMeter for Events {
    fn count(&self, event: Vec<u8>) -> Bytes {
        self.0.charge(Kind::Call).of(OWNER_BYTES + event.capacity()).owning(event)
    }
}

/// Responses that a stream has yet to send: its queue, or one piece.
#[derive(Debug)]
pub(crate) struct Unsent {
    /// All that they keep in memory.
    pinned: Charge,
    /// The part of that which no other stream shares.
    own: Charge,
    /// An oversized revision ends with its last event, which a tenant's or JSON stream drops before it sends the copy.
    _last_event: Option<Bytes>,
}

impl Unsent {
    /// Responses that are in memory already, and refer to so many `bytes`.
    pub(super) fn new(stream: &Arc<Reservation>, responses: &[Response], bytes: usize) -> Self {
        let own = responses.iter().map(Response::own_bytes).sum();
        let [pinned, own] = rounded(&stream.memory, [bytes + own, own]);
        let pinned = stream.charge(Kind::Pinned).of(pinned);
        let last_event = responses.last().and_then(|it| it.events.last().cloned());
        Self { pinned, own: stream.charge(Kind::Buffer).of(own), _last_event: last_event }
    }
}

impl QueueMeter for Unsent {
    fn resize(&mut self, bytes: usize, own: usize, last_event: Option<&mut Bytes>) -> bool {
        let [pinned, own] = rounded(self.own.memory(), [bytes + own, own]);
        self.own.set(own);
        self.pinned.resize(pinned).is_ok()
            || last_event.is_some_and(|event| self.pinned.oversize(pinned, event).is_ok())
    }
}

/// Below the limit, rounding lets most events pass without locking the ledger. A short one counts as nothing.
fn rounded(memory: &Memory, [pinned, own]: [usize; 2]) -> [usize; 2] {
    let round = |it: usize| it.next_multiple_of((it.next_power_of_two() / 16).max(1_024));
    let beyond_short = [pinned.saturating_sub(1_024), own.saturating_sub(512)];
    if memory.is_short() { [pinned, own] } else { beyond_short.map(round) }
}
