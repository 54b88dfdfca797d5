//! gRPC's framing of a request: a flag for compression and a length before each message.

use crate::range::pieces::FRAME_HEADER_BYTES;
use bytes::Bytes;
use prost::Message;
use std::fmt::Display;
use tonic::Status;

/// The length of the first message, once its header is complete.
pub(crate) fn length(bytes: &[u8]) -> Option<usize> {
    let [_, length @ ..] = *bytes.first_chunk::<FRAME_HEADER_BYTES>()?;
    Some(u32::from_be_bytes(length) as usize)
}

/// Go's error for a message that is too long.
pub(crate) fn too_large(length: impl Display, bytes_max: impl Display) -> Status {
    let text = format!("grpc: received message larger than max ({length} vs. {bytes_max})");
    Status::resource_exhausted(text)
}

/// Decodes the first message of a request.
///
/// # Errors
/// It is incomplete, invalid, compressed, or longer than `bytes_max`.
pub(crate) fn decode<M: Message + Default>(body: &Bytes, bytes_max: usize) -> Result<M, Status> {
    let length = length(body).ok_or_else(|| Status::internal("Missing request message."))?;
    if body[0] != 0 {
        return Err(Status::unimplemented("compressed requests are not served"));
    }
    if length > bytes_max {
        return Err(too_large(length, bytes_max));
    }
    if body.len() - FRAME_HEADER_BYTES < length {
        return Err(Status::internal("Unexpected EOF decoding stream."));
    }
    M::decode(body.slice(FRAME_HEADER_BYTES..FRAME_HEADER_BYTES + length))
        .map_err(|error| Status::internal(error.to_string()))
}
