//! Reads the messages of a gRPC response by their descriptors.

use crate::split::{ANSWER_BYTES_MAX, MARKER};
use bytes::{Buf as _, Bytes};
use drystone_api::frames::{Frames, HEADER_BYTES};
use http_body::Frame;
use http_body_util::BodyExt as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor};
use tonic::body::Body;
use tonic::{Code, Status};

/// A response, or a piece of one that was [split](crate::split).
#[derive(Debug)]
pub(crate) enum Part {
    Fields(DynamicMessage),
    /// The parts up to the matching `Close` belong to the message in this field.
    Open(FieldDescriptor),
    Close,
}

/// The responses of one call. It holds no buffer between them.
pub(crate) struct Answers {
    /// `None` once the call has ended.
    body: Option<Body>,
    frames: Frames,
    output: MessageDescriptor,
    /// The types of the nested messages that are open.
    nested: Vec<MessageDescriptor>,
}

impl Answers {
    pub(crate) fn new(body: Option<Body>, output: MessageDescriptor) -> Self {
        Self { body, frames: Frames::default(), output, nested: Vec::new() }
    }

    /// `None` when the call has succeeded.
    pub(crate) async fn next(&mut self) -> Result<Option<Part>, Status> {
        loop {
            if let Some(message) = self.frames.take(ANSWER_BYTES_MAX).map_err(|_| too_large())? {
                return self.decode(message.slice(HEADER_BYTES..)).map(Some);
            }

            let Some(body) = &mut self.body else { return Ok(None) };
            let trailers = match body.frame().await.transpose()?.map(Frame::into_data) {
                Some(Ok(data)) => {
                    self.frames.push(data);
                    continue;
                }
                Some(Err(frame)) => frame.into_trailers().ok(),
                None => None,
            };

            self.body = None;
            return match trailers.as_ref().and_then(Status::from_header_map) {
                Some(status) if status.code() != Code::Ok => Err(status),
                _ if self.frames.pending_bytes() > 0 => {
                    Err(Status::internal("Unexpected EOF decoding stream."))
                }
                Some(_) => Ok(None),
                None => Err(Status::unknown("the service ended the call without a status")),
            };
        }
    }

    fn decode(&mut self, mut from: Bytes) -> Result<Part, Status> {
        let message = self.nested.last().unwrap_or(&self.output);
        if from.first() != Some(&MARKER) {
            return DynamicMessage::decode(message.clone(), from)
                .map(Part::Fields)
                .map_err(|error| Status::internal(error.to_string()));
        }

        let invalid = || Status::internal("the service sent an invalid response");
        from.advance(1);
        let Ok(number) = from.try_get_u32() else {
            return self.nested.pop().map(|_| Part::Close).ok_or_else(invalid);
        };
        let field = message.get_field(number).ok_or_else(invalid)?;
        self.nested.push(field.kind().as_message().ok_or_else(invalid)?.clone());
        Ok(Part::Open(field))
    }
}

fn too_large() -> Status {
    Status::resource_exhausted(format!(
        "the response is larger than {ANSWER_BYTES_MAX} bytes: request fewer keys at a time with \
         `limit`, or use gRPC"
    ))
}
