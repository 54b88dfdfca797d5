//! The layout of frames (RFC 9113, 4 and 6).

use crate::{Error, ErrorCode};

/// The first bytes that a client sends.
pub const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// A stream ID. Later streams have higher IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u32);

/// The stream of frames that concern the whole connection.
pub(crate) const CONNECTION: StreamId = StreamId(0);

/// The largest payload in both directions: the size that every peer must accept.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 16 << 10;
/// The largest stream id and the largest window.
pub(crate) const U31_MAX: u32 = u32::MAX >> 1;
/// The size of all windows before any settings.
pub(crate) const INITIAL_WINDOW_BYTES: u32 = 65_535;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const PRIORITY: u8 = 2;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PUSH_PROMISE: u8 = 5;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

pub(crate) mod flag {
    pub(crate) const END_STREAM: u8 = 1;
    pub(crate) const ACK: u8 = 1;
    pub(crate) const END_HEADERS: u8 = 4;
    pub(crate) const PADDED: u8 = 8;
    pub(crate) const PRIORITY: u8 = 0x20;
}

pub(crate) mod setting {
    pub(crate) const HEADER_TABLE_SIZE: u16 = 1;
    pub(crate) const ENABLE_PUSH: u16 = 2;
    pub(crate) const MAX_CONCURRENT_STREAMS: u16 = 3;
    pub(crate) const INITIAL_WINDOW_SIZE: u16 = 4;
    pub(crate) const MAX_FRAME_SIZE: u16 = 5;
    pub(crate) const MAX_HEADER_LIST_SIZE: u16 = 6;
}

pub(crate) const WRONG_LENGTH: Error = ErrorCode::FrameSize.because("a frame has the wrong length");

/// A received frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) kind: u8,
    flags: u8,
    pub(crate) stream: StreamId,
    pub(crate) payload: &'a [u8],
}

impl<'a> Frame<'a> {
    /// Takes the first frame from `input`; `None` if it is incomplete.
    pub(crate) fn take(input: &mut &'a [u8]) -> Result<Option<Self>, Error> {
        let Some((&[a, b, c, kind, flags, stream @ ..], rest)) = input.split_first_chunk::<9>()
        else {
            return Ok(None);
        };
        let length = u32::from_be_bytes([0, a, b, c]) as usize;
        if length > PAYLOAD_BYTES_MAX {
            return Err(ErrorCode::FrameSize.because("a frame is longer than 16 KiB"));
        }
        let Some((payload, rest)) = rest.split_at_checked(length) else { return Ok(None) };
        *input = rest;
        Ok(Some(Self { kind, flags, stream: StreamId(u31(stream)), payload }))
    }

    pub(crate) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The payload of a frame with a fixed length.
    pub(crate) fn exactly<const N: usize>(&self) -> Result<[u8; N], Error> {
        self.payload.try_into().map_err(|_| WRONG_LENGTH)
    }

    pub(crate) fn without_padding(&self) -> Result<&'a [u8], Error> {
        if !self.has(flag::PADDED) {
            return Ok(self.payload);
        }
        let (padding, rest) = self.payload.split_first().ok_or(WRONG_LENGTH)?;
        let end = rest.len().checked_sub(usize::from(*padding));
        Ok(&rest[..end.ok_or(ErrorCode::Protocol.because("padding is longer than its frame"))?])
    }
}

/// A number without its reserved first bit.
pub(crate) fn u31(bytes: [u8; 4]) -> u32 {
    u32::from_be_bytes(bytes) & U31_MAX
}

/// Appends a frame.
pub(crate) fn write(out: &mut Vec<u8>, kind: u8, flags: u8, stream: StreamId, payload: &[u8]) {
    write_header(out, kind, flags, stream, payload.len());
    out.extend_from_slice(payload);
}

#[inline]
pub(crate) fn write_header(
    out: &mut Vec<u8>,
    kind: u8,
    flags: u8,
    stream: StreamId,
    length: usize,
) {
    let [.., a, b, c] = length.to_be_bytes();
    let [d, e, f, g] = stream.0.to_be_bytes();
    out.extend_from_slice(&[a, b, c, kind, flags, d, e, f, g]);
}
