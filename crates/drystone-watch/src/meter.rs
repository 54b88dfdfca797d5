//! Lets a server count the memory of events, and limit it.

use bytes::Bytes;
use std::fmt::Debug;

/// Counts each encoded event once, however many streams share it.
#[doc(hidden)]
pub trait EventMeter: Debug + Send + Sync {
    /// The event counts until the last clone of the result is dropped.
    fn count(&self, event: Vec<u8>) -> Bytes;
}

/// Is told how many bytes one stream's queue refers to, and how many it takes itself.
#[doc(hidden)]
pub trait QueueMeter: Debug + Send + Sync {
    /// False if the queue may not grow now. The stream's watchers then read the events from history later.
    /// The meter may replace the last of the new events with an equal one, to learn when they have been sent.
    fn resize(&mut self, bytes: usize, own_bytes: usize, last_event: Option<&mut Bytes>) -> bool;
}
