//! A tonic codec for messages that are described by descriptors only.

use crate::split::MARKER;
use bytes::Buf as _;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor};
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// Encodes requests, and decodes responses of the given type.
#[derive(Clone, Debug)]
pub(crate) struct DynamicCodec {
    output: MessageDescriptor,
    /// The types of the nested messages that are open.
    nested: Vec<MessageDescriptor>,
}

impl DynamicCodec {
    pub(crate) fn new(output: MessageDescriptor) -> Self {
        Self { output, nested: Vec::new() }
    }
}

/// A response, or a piece of one that was [split](crate::split).
#[derive(Debug)]
pub(crate) enum Part {
    Fields(DynamicMessage),
    /// The parts up to the matching `Close` belong to the message in this field.
    Open(FieldDescriptor),
    Close,
}

/// Encodes any message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DynamicEncoder;

impl Codec for DynamicCodec {
    type Encode = DynamicMessage;
    type Decode = Part;
    type Encoder = DynamicEncoder;
    type Decoder = Self;

    fn encoder(&mut self) -> DynamicEncoder {
        DynamicEncoder
    }

    fn decoder(&mut self) -> Self {
        self.clone()
    }
}

impl Encoder for DynamicEncoder {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, message: DynamicMessage, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.encode(to).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for DynamicCodec {
    type Item = Part;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Part>, Status> {
        let message = self.nested.last().unwrap_or(&self.output);
        if from.chunk().first() != Some(&MARKER) {
            return DynamicMessage::decode(message.clone(), from)
                .map(|fields| Some(Part::Fields(fields)))
                .map_err(|error| Status::internal(error.to_string()));
        }

        let invalid = || Status::internal("the service sent an invalid response");
        from.advance(1);
        let Ok(number) = from.try_get_u32() else {
            return self.nested.pop().map(|_| Some(Part::Close)).ok_or_else(invalid);
        };
        let field = message.get_field(number).ok_or_else(invalid)?;
        self.nested.push(field.kind().as_message().ok_or_else(invalid)?.clone());
        Ok(Some(Part::Open(field)))
    }
}
