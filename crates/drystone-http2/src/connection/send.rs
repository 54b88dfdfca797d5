//! Sends responses. Calls for a stream that is closed have no effect.

use super::Connection;
use super::output::Output;
use crate::frame::{self, PAYLOAD_BYTES_MAX, flag};
use crate::framer::Payload;
use crate::hpack::EMPTY_TABLE;
use crate::{ErrorCode, HeaderBlock, StreamId};
use bytes::Bytes;
use std::ops::Bound;

/// Copying a shorter payload costs less than referring to it.
const SHARED_BYTES_MIN: usize = 8 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    /// gRPC messages, or any part of them.
    Messages,
    Plain {
        end: bool,
    },
}

impl<H: Clone> Connection<H> {
    /// Sends response headers. With `end`, sends trailers or a response without a body.
    pub fn send_headers(&mut self, id: StreamId, block: &HeaderBlock, end: bool) {
        if self.streams.contains_key(&id) {
            self.write_headers(id, block, end);
            if end {
                self.end_response(id);
            }
        }
    }

    /// Sends as much of `data` as the windows and the output buffer allow, and returns the number
    /// of bytes sent. If only part was sent, `end` is ignored, and [`Connection::next_writable`]
    /// reports when to send the rest.
    pub fn send_data(&mut self, id: StreamId, data: &[u8], end: bool) -> usize {
        self.send(id, data, None, Content::Plain { end })
    }

    /// [`Connection::send_data`] without copying long payloads. [`Connection::output`] is then only the first of
    /// [`Connection::output_slices`].
    #[doc(hidden)]
    pub fn send_shared(&mut self, id: StreamId, data: &Bytes, end: bool) -> usize {
        self.send(id, data, Some(data), Content::Plain { end })
    }

    /// [`Connection::send_shared`] for the next piece of a gRPC response, which may end anywhere.
    ///
    /// Each message begins a new frame, and only flow control splits a message that fits into one. The start of such
    /// a message counts as sent, but waits for its other pieces.
    pub fn send_messages(&mut self, id: StreamId, piece: &Bytes) -> usize {
        self.send(id, piece, Some(piece), Content::Messages)
    }

    fn send(
        &mut self,
        id: StreamId,
        data: &[u8],
        owner: Option<&Bytes>,
        content: Content,
    ) -> usize {
        let Some(stream) = self.streams.get(&id) else { return data.len() };
        let mut window = usize::try_from(stream.send_window.min(self.send_window)).unwrap_or(0);
        let allowed = window.min(self.room());
        self.count_for_bandwidth(data.len().min(allowed), data.len() > allowed);

        let Self { streams, output, config, .. } = self;
        let stream = streams.get_mut(&id).expect("it was found above");
        if content != Content::Messages {
            stream.framer.expect_message(data.len());
        }

        let end = content == Content::Plain { end: true };
        let window_before = window;
        let mut unsent = data;
        while !unsent.is_empty() && window > 0 && output.len() < config.output_bytes_max {
            let room = PAYLOAD_BYTES_MAX.min(config.output_bytes_max - output.len());
            let Some(payload) = stream.framer.next(&mut unsent, window, room) else { break };
            let flags = if end && unsent.is_empty() { flag::END_STREAM } else { 0 };
            // What exceeds the limit stays in the caller's memory, as if it had not been sent.
            let is_shared = payload.rest.len() >= SHARED_BYTES_MIN || payload.rest.len() > room;
            window -= write_data(output, id, flags, &payload, if is_shared { owner } else { None });
        }

        let framed = (window_before - window) as i64;
        stream.send_window -= framed;
        self.send_window -= framed;
        stream.is_blocked = !unsent.is_empty();
        if stream.is_blocked && stream.send_window > 0 {
            self.writable.insert(id);
        }

        if end && data.is_empty() {
            self.write(frame::DATA, flag::END_STREAM, id, &[]);
        }
        if end && unsent.is_empty() {
            self.end_response(id);
        }
        data.len() - unsent.len()
    }

    /// True if the stream's own window is closed. [`Connection::next_writable`] then reports when it
    /// has opened.
    pub fn wait_for_window(&mut self, id: StreamId) -> bool {
        let closed = self.streams.get_mut(&id).filter(|stream| stream.send_window <= 0);
        closed.map(|stream| stream.is_blocked = true).is_some()
    }

    /// Returns a previously blocked stream that should try again. Streams take turns.
    pub fn next_writable(&mut self) -> Option<StreamId> {
        if !self.has_writable() {
            return None;
        }
        let mut later =
            self.writable.range((Bound::Excluded(self.last_writable), Bound::Unbounded));
        self.last_writable = *later.next().or(self.writable.first())?;
        self.writable.take(&self.last_writable)
    }

    /// Whether [`Connection::next_writable`] would return a stream.
    #[must_use]
    pub fn has_writable(&self) -> bool {
        !self.writable.is_empty() && self.room() > 0
    }

    /// Whether a stream with an open window has data that could not be sent.
    #[doc(hidden)]
    #[must_use]
    pub fn has_waiting_data(&self) -> bool {
        !self.writable.is_empty()
    }

    /// Changes [`Config::output_bytes_max`](crate::Config::output_bytes_max).
    #[doc(hidden)]
    pub fn set_output_bytes_max(&mut self, bytes: usize) {
        self.config.output_bytes_max = bytes;
    }

    /// Ends a stream without completing its response.
    pub fn reset(&mut self, id: StreamId, code: ErrorCode) {
        if self.close(id).is_some() {
            self.write_reset(id, code);
        }
    }

    /// The bytes to write to the socket.
    #[must_use]
    pub fn output(&self) -> &[u8] {
        self.output.first()
    }

    #[doc(hidden)]
    pub fn output_slices(&self) -> impl Iterator<Item = &[u8]> {
        self.output.slices()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn output_bytes(&self) -> usize {
        self.output.len()
    }

    /// Removes the first bytes of the output, after they were written.
    pub fn consume_output(&mut self, bytes: usize) {
        self.output.consume(bytes);
    }

    /// The buffer of [`Connection::output`]. While it is empty, the caller may free or replace it.
    pub fn output_buffer(&mut self) -> &mut Vec<u8> {
        &mut self.output.buffer
    }

    /// False while the client is not reading fast enough. More input would add more responses to
    /// the output.
    #[must_use]
    pub fn wants_input(&self) -> bool {
        // Data alone never stops the input, which may have the frames that cancel it. It can exceed
        // the limit by one frame.
        self.output.len().saturating_sub(2 * PAYLOAD_BYTES_MAX) < self.config.output_bytes_max
    }

    /// Bytes of data that the connection can take now.
    fn room(&self) -> usize {
        let room = self.config.output_bytes_max.saturating_sub(self.output.len());
        room.min(usize::try_from(self.send_window).unwrap_or(0))
    }

    fn end_response(&mut self, id: StreamId) {
        // The rest of the request is not needed (RFC 9113, 8.1).
        if self.close(id).is_some_and(|stream| stream.is_receiving) {
            self.write_reset(id, ErrorCode::NoError);
        }
    }

    pub(super) fn write_headers(&mut self, id: StreamId, block: &HeaderBlock, end: bool) {
        let resized = std::mem::take(&mut self.must_resize_table)
            .then(|| [&[EMPTY_TABLE], &block.0[..]].concat());
        let mut rest = resized.as_deref().unwrap_or(&block.0);
        let mut kind = frame::HEADERS;
        let mut flags = if end { flag::END_STREAM } else { 0 };
        while let Some(chunk) = rest.split_off(..PAYLOAD_BYTES_MAX) {
            self.write(kind, flags, id, chunk);
            (kind, flags) = (frame::CONTINUATION, 0);
        }
        self.write(kind, flags | flag::END_HEADERS, id, rest);
    }

    pub(super) fn write_reset(&mut self, id: StreamId, code: ErrorCode) {
        self.last_reset = self.last_reset.max(id);
        self.write(frame::RST_STREAM, 0, id, &(code as u32).to_be_bytes());
    }

    pub(super) fn extend_window(&mut self, id: StreamId, bytes: u32) {
        if bytes > 0 {
            self.write(frame::WINDOW_UPDATE, 0, id, &bytes.to_be_bytes());
        }
    }

    pub(super) fn write(&mut self, kind: u8, flags: u8, id: StreamId, payload: &[u8]) {
        frame::write(&mut self.output.buffer, kind, flags, id, payload);
    }
}

/// Writes a DATA frame, and returns the size of its payload. With an `owner`, `payload.rest` is not copied.
#[inline]
fn write_data(
    output: &mut Output,
    id: StreamId,
    flags: u8,
    payload: &Payload<'_>,
    owner: Option<&Bytes>,
) -> usize {
    let Payload { held, rest } = payload;
    let length = held.len() + rest.len();
    frame::write_header(&mut output.buffer, frame::DATA, flags, id, length);
    if !held.is_empty() {
        output.buffer.extend_from_slice(held);
    }
    match owner {
        Some(owner) => output.push_shared(owner.slice_ref(rest)),
        None => output.buffer.extend_from_slice(rest),
    }
    length
}
