//! The encoding of messages: single ones, and the framings of the two streams.

mod frames;
mod message;
mod msgapp;
mod stream;

pub use drystone_raft::codec::{MessageError, decode_message, encode_message};
pub use frames::{FRAME_HEARTBEAT, FrameDecoder, encode_frame};
pub use message::message_bytes;
pub use msgapp::{MSGAPP_HEARTBEAT, MsgAppDecoder, MsgAppEncoder};
#[doc(hidden)]
pub use stream::{StreamDecoder, StreamEncoder};

use bytes::{Buf, BytesMut};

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
#[non_exhaustive]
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
    #[doc(hidden)]
    #[error("an item does not match its checksum")]
    Checksum,
}

/// Takes a big-endian length from the front if it is complete and within bounds.
fn take_length(buf: &mut BytesMut, bytes_max: usize) -> Result<Option<usize>, CodecError> {
    if buf.len() < 8 {
        return Ok(None);
    }
    let bytes = buf.get_u64();
    match usize::try_from(bytes) {
        Ok(length) if length <= bytes_max => Ok(Some(length)),
        _ => Err(CodecError::TooLong { bytes, bytes_max }),
    }
}

#[cfg(test)]
mod tests;
