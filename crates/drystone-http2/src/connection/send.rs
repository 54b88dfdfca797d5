//! Sends responses. Calls for a stream that is closed have no effect.

use super::Connection;
use crate::frame::{self, PAYLOAD_BYTES_MAX, flag};
use crate::hpack::EMPTY_TABLE;
use crate::{ErrorCode, HeaderBlock, StreamId};
use bytes::Bytes;
use std::ops::Bound;

/// Copying a shorter payload costs less than referring to it.
const SHARED_BYTES_MIN: usize = 8 << 10;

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
        self.send(id, data, None, end)
    }

    /// [`Connection::send_data`] without copying long payloads. [`Connection::output`] is then only the first of
    /// [`Connection::output_slices`].
    #[doc(hidden)]
    pub fn send_shared(&mut self, id: StreamId, data: &Bytes, end: bool) -> usize {
        self.send(id, data, Some(data), end)
    }

    fn send(&mut self, id: StreamId, data: &[u8], owner: Option<&Bytes>, end: bool) -> usize {
        let room = self.room();
        let Some(stream) = self.streams.get_mut(&id) else { return data.len() };
        let length = data.len().min(room).min(usize::try_from(stream.send_window).unwrap_or(0));
        stream.send_window -= length as i64;
        self.send_window -= length as i64;
        stream.is_blocked = length < data.len();
        if stream.is_blocked && stream.send_window > 0 {
            self.writable.insert(id);
        }
        let is_blocked = stream.is_blocked;
        self.count_for_bandwidth(length, is_blocked);

        let end = end && !is_blocked;
        let mut chunks = data[..length].chunks(PAYLOAD_BYTES_MAX);
        let last = if end { chunks.next_back().or(Some(&[])) } else { None };
        for chunk in chunks {
            frame::write_header(&mut self.output.buffer, frame::DATA, 0, id, chunk.len());
            match owner {
                Some(owner) if chunk.len() >= SHARED_BYTES_MIN => {
                    self.output.push_shared(owner.slice_ref(chunk))
                }
                _ => self.output.buffer.extend_from_slice(chunk),
            }
        }
        if let Some(last) = last {
            self.write(frame::DATA, flag::END_STREAM, id, last);
            self.end_response(id);
        }
        length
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
        // Data alone never stops the input, which may have the frames that cancel it.
        self.output.len().saturating_sub(PAYLOAD_BYTES_MAX) < self.config.output_bytes_max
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
