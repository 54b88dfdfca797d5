//! Makes a client wait with its requests, instead of refusing them, when it sends more than the
//! member can hold.
//!
//! The connection's window cannot do that. Clients interleave their requests, so with 200 puts of
//! 1 MB none is complete before 200 MB have arrived. Instead the windows of all streams are narrowed,
//! and widened again for a few requests at a time, the shortest first. A request that fits into a
//! narrow window never waits.

use super::route::Route;
use super::{CONNECTION_WINDOW_BYTES, Protocol};
use drystone_api::frames;
use drystone_http2::{NARROW_WINDOW_BYTES, StreamId};
use drystone_limits::memory::Uploads;
use std::collections::BTreeSet;

/// Windows are narrowed when a connection's requests exceed [`Uploads::spare_bytes`] divided by this,
/// and until they are half of that.
const NARROW_SHARE: usize = 3;
/// The same for the requests that may arrive meanwhile.
const ADMITTED_SHARE: usize = 6;
/// A connection with fewer bytes of requests is left alone.
const UNCHECKED_BYTES_MAX: usize = 1 << 20;

/// What is known of the request of one call.
#[derive(Default)]
pub(super) struct Upload {
    received: usize,
    /// Its whole length, if it may need a wide window. 0 for a stream of requests, which is read one
    /// message at a time.
    length: Option<usize>,
}

/// The requests of one connection.
pub(super) struct Backpressure {
    memory: Uploads,
    request_bytes_max: usize,
    is_narrowed: bool,
    /// Received bytes of the requests that are not answered yet.
    received: usize,
    /// Incomplete requests that need a wide window, with their lengths.
    waiting: BTreeSet<(usize, StreamId)>,
    /// Requests that were given one and are not answered yet, and the sum of their lengths.
    admitted: BTreeSet<StreamId>,
    admitted_bytes: usize,
}

impl Backpressure {
    pub(super) fn new(memory: Uploads, request_bytes_max: usize) -> Self {
        Self {
            memory,
            request_bytes_max,
            is_narrowed: false,
            received: 0,
            waiting: BTreeSet::new(),
            admitted: BTreeSet::new(),
            admitted_bytes: 0,
        }
    }

    /// Counts a part of a request.
    pub(super) fn receive(
        &mut self,
        stream: StreamId,
        (route, upload): (&Route, &mut Upload),
        data: &[u8],
        end: bool,
    ) {
        if upload.received == 0 && upload.length.is_none() && !end {
            upload.length = self.length(route, data);
            self.waiting.extend(upload.length.map(|length| (length, stream)));
        }
        if let (true, Some(length)) = (end, upload.length) {
            self.waiting.remove(&(length, stream));
        }
        if !route.has_request_stream {
            upload.received += data.len();
            self.received += data.len();
        }
        // The holder of the lock may need one of the later requests to release it.
        if end && route.may_block {
            self.end(stream, &std::mem::take(upload));
        }
    }

    /// [`Upload::length`] of a request that begins with `data`.
    fn length(&self, route: &Route, data: &[u8]) -> Option<usize> {
        if route.has_request_stream {
            return Some(0);
        }
        let announced = route.head.content_length.and_then(|length| usize::try_from(length).ok());
        // Text in the place of gRPC's prefix reads as a huge length, and so counts as the longest.
        let length = announced.or_else(|| frames::length(data)).unwrap_or(usize::MAX);
        // The other half of the window is for the prefix and padding.
        (length > NARROW_WINDOW_BYTES as usize / 2).then(|| length.min(self.request_bytes_max))
    }

    /// Forgets a call that has ended.
    pub(super) fn end(&mut self, stream: StreamId, upload: &Upload) {
        self.received -= upload.received;
        let Some(length) = upload.length else { return };
        self.waiting.remove(&(length, stream));
        if self.admitted.remove(&stream) {
            self.admitted_bytes -= length;
        }
    }

    /// Sets the windows for the memory that is free now.
    pub(super) fn adjust(&mut self, protocol: &mut Protocol) {
        if !self.is_narrowed && self.received <= UNCHECKED_BYTES_MAX {
            return;
        }
        let spare = self.memory.spare_bytes();
        let limit = (spare / NARROW_SHARE).max(UNCHECKED_BYTES_MAX);
        let must_narrow = self.received > if self.is_narrowed { limit / 2 } else { limit };
        if std::mem::replace(&mut self.is_narrowed, must_narrow) != must_narrow {
            protocol.narrow_windows(must_narrow);
            // What is under way and what is admitted cannot be stopped any more.
            let admitted = (spare / ADMITTED_SHARE).max(self.request_bytes_max);
            let more = 2 * CONNECTION_WINDOW_BYTES as usize + admitted;
            self.memory.promise(must_narrow.then_some(more));
        }
        // One request is always admitted: only those that end give memory back.
        while self.is_narrowed
            && let Some(&(length, stream)) = self.waiting.first()
            && (self.admitted_bytes == 0
                || length == 0
                || self.admitted_bytes + length <= spare / ADMITTED_SHARE)
        {
            self.waiting.pop_first();
            self.admitted.insert(stream);
            self.admitted_bytes += length;
            protocol.widen_window(stream);
        }
    }
}
