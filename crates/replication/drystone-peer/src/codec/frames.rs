//! The message stream: repeated `u64 length | Message`.

use super::message::is_link_heartbeat;
use super::{CodecError, Item, take_frame};
use bytes::{BufMut, BytesMut};
use drystone_raft::Message;
use drystone_raft::codec::{decode_message, encode_message};

/// The heartbeat of an idle message stream, as in etcd 3.7: a raft heartbeat without sender and
/// recipient.
pub const FRAME_HEARTBEAT: [u8; 10] = [0, 0, 0, 0, 0, 0, 0, 2, 8, 8];

/// Appends one framed message.
pub fn encode_frame(message: &Message, out: &mut BytesMut) {
    let start = out.len();
    out.put_u64(0);
    let length = encode_message(message, out) as u64;
    out[start..start + 8].copy_from_slice(&length.to_be_bytes());
}

/// Decodes a message stream from a buffer to which the caller appends.
#[derive(Debug)]
pub struct FrameDecoder {
    frame_bytes_max: usize,
}

impl FrameDecoder {
    /// A decoder at the start of a stream that refuses longer frames.
    #[must_use]
    pub fn new(frame_bytes_max: usize) -> Self {
        Self { frame_bytes_max }
    }

    /// Takes the next item from the front of `buf`; `None` when more bytes are needed. Does not
    /// allocate memory according to a received length.
    ///
    /// # Errors
    /// When the stream is invalid from here on.
    pub fn decode(&mut self, buf: &mut BytesMut) -> Result<Option<Item>, CodecError> {
        let Some(body) = take_frame(buf, self.frame_bytes_max)? else { return Ok(None) };
        if is_link_heartbeat(&body) {
            return Ok(Some(Item::Heartbeat));
        }
        Ok(Some(Item::Message(decode_message(body)?)))
    }
}
