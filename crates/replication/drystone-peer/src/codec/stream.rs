//! Both streams, in etcd's form or with a checksum on each item.
//!
//! ```text
//! 0xff | u32 length | u32 !length | u32 crc | item      big-endian; CRC-32C of the item
//! ```
//! A stream in etcd's form begins with 0, 1 or 2, so the first byte tells the reader which form it gets.
//! The length is protected separately, because a wrong one would leave the reader waiting.

use super::{
    CodecError, FRAME_HEARTBEAT, FrameDecoder, Item, MSGAPP_HEARTBEAT, MsgAppDecoder,
    MsgAppEncoder, encode_frame,
};
use bytes::{Buf, BufMut, BytesMut};
use drystone_raft::Message;

const MARK: u8 = 0xff;
const HEAD_BYTES: usize = 1 + 4 + 4 + 4;
/// More than either stream adds to an item of the largest size.
const FRAMING_BYTES_MAX: usize = 32;

/// Encodes one stream.
#[derive(Debug)]
pub struct StreamEncoder {
    appends: Option<MsgAppEncoder>,
    is_checked: bool,
}

impl StreamEncoder {
    /// For a msgapp stream if `appends` is given, and for a message stream otherwise.
    #[must_use]
    pub fn new(appends: Option<MsgAppEncoder>, is_checked: bool) -> Self {
        Self { appends, is_checked }
    }

    /// Appends a message, or a heartbeat of the stream for `None`.
    pub fn encode(&mut self, message: Option<&Message>, out: &mut BytesMut) {
        let start = out.len();
        if self.is_checked {
            out.put_slice(&[MARK; HEAD_BYTES]);
        }

        match (&mut self.appends, message) {
            (Some(encoder), Some(message)) => encoder.encode(message, out),
            (Some(_), None) => out.put_slice(&MSGAPP_HEARTBEAT),
            (None, Some(message)) => encode_frame(message, out),
            (None, None) => out.put_slice(&FRAME_HEARTBEAT),
        }

        if self.is_checked {
            let (mut head, item) = out[start + 1..].split_at_mut(HEAD_BYTES - 1);
            let length = u32::try_from(item.len()).unwrap_or(u32::MAX);
            head.put_u32(length);
            head.put_u32(!length);
            head.put_u32(crc32c::crc32c(item));
        }
    }
}

/// Decodes one stream of either form.
#[derive(Debug)]
pub struct StreamDecoder {
    appends: Option<MsgAppDecoder>,
    messages: FrameDecoder,
    item_bytes_max: usize,
    /// `None` before the first byte.
    is_checked: Option<bool>,
}

impl StreamDecoder {
    /// For a msgapp stream if `appends` is given, and for a message stream otherwise.
    #[must_use]
    pub fn new(appends: Option<MsgAppDecoder>, item_bytes_max: usize) -> Self {
        let messages = FrameDecoder::new(item_bytes_max);
        Self { appends, messages, item_bytes_max, is_checked: None }
    }

    /// Whether the items have checksums.
    #[must_use]
    pub fn is_checked(&self) -> bool {
        self.is_checked == Some(true)
    }

    /// Takes the next item from the front of `buf`; `None` when more bytes are needed.
    ///
    /// # Errors
    /// When the stream is invalid from here on.
    pub fn decode(&mut self, buf: &mut BytesMut) -> Result<Option<Item>, CodecError> {
        let Some(&first) = buf.first() else { return Ok(None) };
        if !*self.is_checked.get_or_insert(first == MARK) {
            return self.decode_plain(buf);
        }

        let Some(length) = self.verify(buf)? else { return Ok(None) };
        buf.advance(HEAD_BYTES);
        let bytes_after = buf.len() - length;
        match self.decode_plain(buf)? {
            Some(item) if buf.len() == bytes_after => Ok(Some(item)),
            _ => Err(CodecError::Checksum),
        }
    }

    fn decode_plain(&mut self, buf: &mut BytesMut) -> Result<Option<Item>, CodecError> {
        match &mut self.appends {
            Some(appends) => appends.decode(buf),
            None => self.messages.decode(buf),
        }
    }

    /// The length of the first item, once all of it has arrived intact.
    fn verify(&self, buf: &[u8]) -> Result<Option<usize>, CodecError> {
        let Some((mut head, rest)) = buf.split_at_checked(HEAD_BYTES) else { return Ok(None) };
        let mark = head.get_u8();
        let announced = head.get_u32();
        if mark != MARK || head.get_u32() != !announced {
            return Err(CodecError::Checksum);
        }

        let length = usize::try_from(announced).unwrap_or(usize::MAX);
        let bytes_max = self.item_bytes_max;
        if length > bytes_max.saturating_add(FRAMING_BYTES_MAX) {
            return Err(CodecError::TooLong { bytes: announced.into(), bytes_max });
        }

        match rest.get(..length) {
            Some(item) if crc32c::crc32c(item) != head.get_u32() => Err(CodecError::Checksum),
            item => Ok(item.map(<[u8]>::len)),
        }
    }
}
