//! The encoding of messages: single ones, and the framings of the two streams.

mod frames;
mod message;
mod msgapp;
mod stream;

pub use drystone_raft::codec::{MessageError, decode_message, encode_message};
pub use frames::{FRAME_HEARTBEAT, FrameDecoder, encode_frame};
pub use message::message_bytes;
pub use msgapp::{MSGAPP_HEARTBEAT, MsgAppDecoder, MsgAppEncoder};
pub use stream::{StreamDecoder, StreamEncoder};

use bytes::{Buf, Bytes, BytesMut};

/// One item of a stream.
#[expect(clippy::large_enum_variant, reason = "an item is taken apart where it is made")]
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// The peer is alive and has no message to send.
    Heartbeat,
    /// A message for raft.
    Message(drystone_raft::Message),
}

/// Invalid bytes on a stream. The connection must be closed.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// A length above the bound.
    #[error("an item of {bytes} bytes exceeds the limit of {bytes_max} bytes")]
    TooLong {
        /// The announced length.
        bytes: u64,
        /// The bound.
        bytes_max: usize,
    },
    /// An item type that msgappv2 does not have.
    #[error("unknown item type {0} in a msgapp stream")]
    UnknownItem(u8),
    /// A short form before any full message, or with an index that would overflow.
    #[error("received a short-form append with no preceding message")]
    NoContext,
    /// The bytes of an item are no valid message.
    #[error("cannot decode the message")]
    Message(#[from] MessageError),
    /// An item was damaged on its way.
    #[error("an item does not match its checksum")]
    Checksum,
}

/// Takes `u64 length | bytes` from the front of `buf` once all of it has arrived. A length above `bytes_max` is refused
/// at once.
pub(crate) fn take_frame(
    buf: &mut BytesMut,
    bytes_max: usize,
) -> Result<Option<Bytes>, CodecError> {
    let Some((announced, rest)) = buf.split_first_chunk() else { return Ok(None) };
    let bytes = u64::from_be_bytes(*announced);
    let length = usize::try_from(bytes).ok().filter(|length| *length <= bytes_max);
    let length = length.ok_or(CodecError::TooLong { bytes, bytes_max })?;
    if rest.len() < length {
        return Ok(None);
    }
    buf.advance(8);
    Ok(Some(buf.split_to(length).freeze()))
}

#[cfg(test)]
mod tests;
