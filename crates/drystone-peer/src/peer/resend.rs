//! Sends forwarded proposals again when their stream has broken. Raft repeats all other messages by itself.
//!
//! A proposal that arrives twice is applied twice. So the reader names each stream with a random ID, and when
//! it has stopped reading a stream, its next request says how many items it took. The rest certainly had no effect.

use crate::checksum;
use crate::codec::message_bytes;
use crate::headers::{STREAM_END, STREAM_ID, text, value};
use drystone_raft::Message;
use http::HeaderMap;
use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;
use tokio::time::Instant;

/// The most bytes of proposals that are kept, apart from the newest message.
const KEPT_BYTES_MAX: usize = 4 << 20;
/// A reader that finds damage dials again well within this time.
const KEPT_TIME: Duration = Duration::from_secs(2);

/// A stream, and the number of its items so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamPosition {
    id: u64,
    pub(crate) items: u64,
}

impl StreamPosition {
    /// Asks for a new stream with checksums, and says where the `last` one has ended.
    pub(crate) fn request(headers: &mut HeaderMap, last: Option<Self>) -> Self {
        if let Some(last) = last {
            headers.insert(STREAM_END, value(&last.encode()));
        }
        let start = Self { id: RandomState::new().hash_one(()), items: 0 };
        headers.insert(STREAM_ID, value(&format!("{:016x}", start.id)));
        start
    }

    /// The start of the requested stream. `None` if the reader does not know checksums.
    pub(crate) fn requested(headers: &HeaderMap) -> Option<Self> {
        let id = u64::from_str_radix(text(headers, &STREAM_ID), 16).ok()?;
        Some(Self { id, items: 0 })
    }

    /// Where the reader has left its last stream.
    pub(crate) fn last(headers: &HeaderMap) -> Option<Self> {
        let text = text(headers, &STREAM_END);
        let mut numbers = text.split('-').map(|number| u64::from_str_radix(number, 16).ok());
        let end = Self { id: numbers.next()??, items: numbers.next()?? };
        (end.encode() == text).then_some(end)
    }

    fn encode(self) -> String {
        let numbers = format!("{:016x}-{:016x}", self.id, self.items);
        format!("{numbers}-{}", checksum::of(numbers.as_bytes()))
    }
}

/// The proposals that were recently sent to one peer.
#[derive(Debug, Default)]
pub(crate) struct SentProposals {
    sent: VecDeque<(StreamPosition, Instant, Message)>,
    bytes: usize,
}

impl SentProposals {
    /// Keeps the item that was sent at `position`.
    pub(crate) fn keep(&mut self, position: StreamPosition, now: Instant, message: Message) {
        while self.bytes > KEPT_BYTES_MAX {
            self.forget_oldest();
        }
        self.bytes += message_bytes(&message);
        self.sent.push_back((position, now, message));
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        while self.sent.front().is_some_and(|(_, sent_at, _)| now - *sent_at > KEPT_TIME) {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        self.bytes -= self.sent.pop_front().map_or(0, |(.., message)| message_bytes(&message));
    }

    /// The proposals that a reader has missed by stopping at `end`.
    pub(crate) fn missed(self, end: StreamPosition) -> impl Iterator<Item = Message> {
        let missed = self.sent.into_iter();
        let missed = missed.filter(move |(at, ..)| at.id == end.id && at.items >= end.items);
        missed.map(|(.., message)| message)
    }
}
