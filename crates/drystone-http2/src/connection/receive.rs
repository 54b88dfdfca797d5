//! Receives requests: headers and data.

use super::window::ReceiveWindow;
use super::{Connection, Event, Phase, Shutdown, Stream};
use crate::frame::{self, CONNECTION, Frame, PREFACE, WRONG_LENGTH, flag, setting, u31};
use crate::framer::Framer;
use crate::head::Decoded;
use crate::{Error, ErrorCode, Head, HeaderBlock, NARROW_WINDOW_BYTES, StreamId};
use http::StatusCode;

/// `CONTINUATION` frames of one block, beyond those that its size requires.
const SHORT_CONTINUATIONS_MAX: usize = 8;
/// A block of up to this many times the limit for headers fails its request. A longer one is not
/// kept, and so fails the connection.
const BLOCK_FACTOR: usize = 2;

/// What a `HEADERS` frame says besides its block.
#[derive(Clone, Copy, Debug)]
struct HeadersStart {
    stream: StreamId,
    end: bool,
    depends_on_itself: bool,
}

/// A header block that waits for `CONTINUATION` frames.
#[derive(Debug)]
pub(super) struct PartialHeaders {
    start: HeadersStart,
    block: Vec<u8>,
    continuations: usize,
}

impl<H: Clone> Connection<H> {
    /// Consumes one frame from `input`. Returns `None` if `input` has no complete frame; the caller
    /// then passes the remainder again with more bytes. `convert` is called for headers that are
    /// not cached.
    ///
    /// # Errors
    /// The client violated the protocol or a limit. The effect is the same as [`Connection::fail`].
    pub fn receive<'a>(
        &mut self,
        input: &mut &'a [u8],
        convert: impl FnOnce(Head) -> H,
    ) -> Result<Option<Event<'a, H>>, Error> {
        let event = match self.next_frame(input) {
            Ok(Some(frame)) => self.on_frame(frame, convert).map(Some),
            other => other.map(|_| None),
        };
        event.inspect_err(|error| self.fail(*error))
    }

    /// Reports that the caller has consumed this many bytes of a request body, so that the client
    /// can send more.
    pub fn release(&mut self, id: StreamId, bytes: usize) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let bytes = bytes.min(stream.receive_window.held());
        let increment = stream.receive_window.release(bytes);
        if stream.is_receiving {
            self.extend_window(id, increment);
        }
        self.release_connection(bytes);
    }

    /// Asks the client to send at most [`NARROW_WINDOW_BYTES`] on each open or new stream. Pass
    /// `false` to lift the restriction. Data beyond the limit is not an error, because it may
    /// already have been in flight.
    pub fn narrow_windows(&mut self, narrow: bool) {
        let bytes = if narrow { NARROW_WINDOW_BYTES } else { self.config.stream_window_bytes };
        let payload = [&setting::INITIAL_WINDOW_SIZE.to_be_bytes()[..], &bytes.to_be_bytes()];
        self.write(frame::SETTINGS, 0, CONNECTION, &payload.concat());
    }

    /// Exempts a stream from current and future calls to [`Connection::narrow_windows`]. While
    /// windows are not narrowed, the stream's window is twice the usual size, so the usual size
    /// must not exceed 1 GiB.
    pub fn widen_window(&mut self, id: StreamId) {
        let bytes = self.config.stream_window_bytes - NARROW_WINDOW_BYTES;
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if stream.is_receiving && !std::mem::replace(&mut stream.is_widened, true) {
            stream.receive_window.grow(bytes);
            self.extend_window(id, bytes);
        }
    }

    pub(super) fn release_connection(&mut self, bytes: usize) {
        let increment = self.receive_window.release(bytes);
        self.extend_window(CONNECTION, increment);
    }

    fn next_frame<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Frame<'a>>, Error> {
        const NO_PREFACE: Error = ErrorCode::Protocol.because("invalid connection preface");
        match self.phase {
            Phase::Failed(error) => return Err(error),
            Phase::Preface if PREFACE.starts_with(input) => return Ok(None),
            Phase::Preface => {
                *input = input.strip_prefix(PREFACE).ok_or(NO_PREFACE)?;
                self.phase = Phase::FirstSettings;
            }
            Phase::FirstSettings | Phase::Frames => {}
        }
        let Some(frame) = Frame::take(input)? else { return Ok(None) };
        if matches!(self.phase, Phase::FirstSettings) && frame.kind != frame::SETTINGS {
            return Err(NO_PREFACE);
        }
        self.phase = Phase::Frames;
        Ok(Some(frame))
    }

    fn on_frame<'a>(
        &mut self,
        frame: Frame<'a>,
        convert: impl FnOnce(Head) -> H,
    ) -> Result<Event<'a, H>, Error> {
        if let Some(partial) = self.partial_headers.take() {
            return self.on_continuation(partial, frame, convert);
        }
        match frame.kind {
            frame::DATA => self.on_data(frame),
            frame::HEADERS => self.on_headers(frame, convert),
            _ => self.on_control(frame),
        }
    }

    fn on_data<'a>(&mut self, frame: Frame<'a>) -> Result<Event<'a, H>, Error> {
        let id = self.opened(frame.stream)?;
        let data = frame.without_padding()?;
        let end = frame.has(flag::END_STREAM);
        let length = frame.payload.len();
        if !self.receive_window.take(length) {
            return Err(ErrorCode::FlowControl.because("data exceeds the connection's window"));
        }
        let accepted = match self.streams.get_mut(&id) {
            Some(stream) => stream.accept(data.len(), length, end),
            None => Err(ErrorCode::StreamClosed),
        };
        if let Err(code) = accepted {
            self.release_connection(length);
            return if self.is_ignored(id) {
                Ok(Event::Handled)
            } else {
                self.fail_stream(id, code)
            };
        }
        // Also without padding: bytes that were released earlier may have to be announced now.
        self.release(id, length - data.len());
        Ok(Event::Data { stream: id, data, end })
    }

    fn on_headers(
        &mut self,
        frame: Frame<'_>,
        convert: impl FnOnce(Head) -> H,
    ) -> Result<Event<'static, H>, Error> {
        let stream = frame.stream;
        if stream.0.is_multiple_of(2) {
            return Err(ErrorCode::Protocol.because("client stream IDs must be odd"));
        }
        let mut block = frame.without_padding()?;
        let mut start =
            HeadersStart { stream, end: frame.has(flag::END_STREAM), depends_on_itself: false };
        if frame.has(flag::PRIORITY) {
            let (&[parent @ .., _weight], rest) =
                block.split_first_chunk::<5>().ok_or(WRONG_LENGTH)?;
            (start.depends_on_itself, block) = (u31(parent) == stream.0, rest);
        }
        if frame.has(flag::END_HEADERS) {
            return self.on_block(start, block, convert);
        }
        self.partial_headers =
            Some(PartialHeaders { start, block: block.to_vec(), continuations: 0 });
        Ok(Event::Handled)
    }

    fn on_continuation(
        &mut self,
        mut partial: PartialHeaders,
        frame: Frame<'_>,
        convert: impl FnOnce(Head) -> H,
    ) -> Result<Event<'static, H>, Error> {
        if frame.kind != frame::CONTINUATION || frame.stream != partial.start.stream {
            return Err(
                ErrorCode::Protocol.because("a header block was interrupted by another frame")
            );
        }
        let bytes = partial.block.len() + frame.payload.len();
        partial.continuations += 1;
        if bytes / BLOCK_FACTOR > self.config.header_bytes_max as usize
            || partial.continuations > bytes / frame::PAYLOAD_BYTES_MAX + SHORT_CONTINUATIONS_MAX
        {
            return Err(ErrorCode::EnhanceYourCalm.because("a header block is too long"));
        }
        partial.block.extend_from_slice(frame.payload);
        if frame.has(flag::END_HEADERS) {
            return self.on_block(partial.start, &partial.block, convert);
        }
        self.partial_headers = Some(partial);
        Ok(Event::Handled)
    }

    fn on_block(
        &mut self,
        start: HeadersStart,
        block: &[u8],
        convert: impl FnOnce(Head) -> H,
    ) -> Result<Event<'static, H>, Error> {
        let HeadersStart { stream: id, end, depends_on_itself } = start;
        if id <= self.last_opened {
            return self.on_trailers(start, block);
        }
        self.last_opened = id;
        if matches!(self.shutdown, Shutdown::After(_))
            || self.streams.len() >= self.config.streams_max as usize
        {
            self.heads.skip(block)?;
            // Not an error of the client: it may not have seen the GOAWAY or the settings yet.
            self.write_reset(id, ErrorCode::RefusedStream);
            return Ok(Event::Handled);
        }
        let (head, timeout, expected_bytes) = match self.heads.request(block, convert)? {
            Decoded::Request { head, timeout, content_length } => (head, timeout, content_length),
            Decoded::Malformed => return self.fail_stream(id, ErrorCode::Protocol),
            Decoded::TooLarge => {
                let refusal = HeaderBlock::response(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);
                self.write_headers(id, &refusal, true);
                return self.fail_stream(id, ErrorCode::NoError);
            }
        };
        let mut stream = Stream {
            send_window: self.initial_send_window,
            receive_window: ReceiveWindow::new(self.config.stream_window_bytes),
            is_receiving: true,
            is_widened: false,
            is_blocked: false,
            framer: Framer::default(),
            expected_bytes,
        };
        if depends_on_itself || stream.accept(0, 0, end).is_err() {
            return self.fail_stream(id, ErrorCode::Protocol);
        }
        self.streams.insert(id, stream);
        Ok(Event::Request { stream: id, head, timeout, end })
    }

    fn on_trailers(
        &mut self,
        start: HeadersStart,
        block: &[u8],
    ) -> Result<Event<'static, H>, Error> {
        let id = start.stream;
        let is_valid = self.heads.skip(block)? && start.end && !start.depends_on_itself;
        if self.is_ignored(id) {
            return Ok(Event::Handled);
        }
        match self.streams.get_mut(&id).map(|stream| stream.accept(0, 0, true)) {
            Some(Ok(())) if is_valid => Ok(Event::Data { stream: id, data: &[], end: true }),
            Some(Ok(())) => self.fail_stream(id, ErrorCode::Protocol),
            Some(Err(code)) => self.fail_stream(id, code),
            None if id == self.last_opened => {
                Err(ErrorCode::StreamClosed.because("headers on a closed stream"))
            }
            None => Err(ErrorCode::Protocol
                .because("a new stream must have a higher ID than earlier streams")),
        }
    }

    /// Checks that the client has opened a stream. It may be closed by now.
    pub(super) fn opened(&self, id: StreamId) -> Result<StreamId, Error> {
        if id.0.is_multiple_of(2) || id > self.last_opened {
            return Err(ErrorCode::Protocol.because("frame on a stream that was never opened"));
        }
        Ok(id)
    }

    fn is_ignored(&self, id: StreamId) -> bool {
        id <= self.last_reset && !self.streams.contains_key(&id)
    }

    /// Resets a stream for an error of the client.
    pub(super) fn fail_stream(
        &mut self,
        id: StreamId,
        code: ErrorCode,
    ) -> Result<Event<'static, H>, Error> {
        if self.stream_errors == self.config.stream_errors_max {
            return Err(ErrorCode::EnhanceYourCalm.because("too many invalid requests"));
        }
        self.stream_errors += 1;
        self.write_reset(id, code);
        Ok(self.close(id).map_or(Event::Handled, |_| Event::Reset(id)))
    }
}

impl Stream {
    /// Counts a part of the body, which has `padded_bytes` with its padding.
    fn accept(&mut self, bytes: usize, padded_bytes: usize, end: bool) -> Result<(), ErrorCode> {
        if !self.is_receiving {
            return Err(ErrorCode::StreamClosed);
        }
        if let Some(expected) = &mut self.expected_bytes {
            let left = expected.checked_sub(bytes as u64).filter(|left| !end || *left == 0);
            *expected = left.ok_or(ErrorCode::Protocol)?;
        }
        self.is_receiving = !end;
        if self.receive_window.take(padded_bytes) { Ok(()) } else { Err(ErrorCode::FlowControl) }
    }
}
