//! Splits long responses: a message that is too long to be held in memory is split between its
//! fields, and each part is a message of the same type. So a list of any length can be converted to
//! JSON as it is received.
//!
//! A long nested message, such as an operation of a transaction, is split in the same way. Its parts come between
//! two markers: [`MARKER`] with its field number, and [`MARKER`] alone.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http_body::{Body as HttpBody, Frame};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::MessageDescriptor;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// The largest message of a stream that is converted to JSON, and the largest field of another
/// response, such as a pair of a list, in bytes. Each is held in memory as a whole, a few times.
pub const ANSWER_BYTES_MAX: usize = 64 << 20;

/// No message begins with this byte.
pub(crate) const MARKER: u8 = 0;
/// Length of the prefix of a message: a flag and the message's length.
const HEAD_BYTES: usize = 5;
/// Messages up to this size are not split.
const WHOLE_BYTES_MAX: usize = 1 << 20;
/// Approximate size of a part with short fields.
const PART_BYTES: usize = 64 << 10;

/// The position in a response's body.
#[derive(Clone, Copy, Debug)]
enum At {
    /// In the prefix of a message.
    Head,
    /// In a message that is not split, with this many bytes left.
    Whole(usize),
    /// In the fields of a split message, with this many bytes left.
    Fields(usize),
}

/// A body whose long messages are split.
pub(crate) struct Split<B> {
    body: Pin<Box<B>>,
    held: BytesMut,
    at: At,
    /// The next part, including its prefix, and the number of its one field.
    part: BytesMut,
    field: u32,
    /// The type of the message that is being split, and the messages around it with their remaining bytes.
    message: MessageDescriptor,
    outer: Vec<(MessageDescriptor, usize)>,
}

impl<B> Split<B> {
    pub(crate) fn new(body: B, message: MessageDescriptor) -> Self {
        let held = BytesMut::new();
        let part = BytesMut::new();
        Self {
            body: Box::pin(body),
            held,
            at: At::Head,
            part,
            field: 0,
            message,
            outer: Vec::new(),
        }
    }

    /// The next piece that can be passed on.
    fn next(&mut self) -> Option<Bytes> {
        loop {
            match self.at {
                At::Head => {
                    let head = self.held.first_chunk::<HEAD_BYTES>()?;
                    let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
                    if length <= WHOLE_BYTES_MAX {
                        self.at = At::Whole(HEAD_BYTES + length);
                    } else {
                        self.held.advance(HEAD_BYTES);
                        self.at = At::Fields(length);
                    }
                }
                At::Whole(0) => self.at = At::Head,
                At::Whole(left) => {
                    let bytes = left.min(self.held.len());
                    self.at = At::Whole(left - bytes);
                    return (bytes > 0).then(|| self.held.split_to(bytes).freeze());
                }
                At::Fields(0) if !self.part.is_empty() => return Some(self.take_part()),
                At::Fields(0) => {
                    self.at = At::Head;
                    if let Some((message, left)) = self.outer.pop() {
                        (self.message, self.at) = (message, At::Fields(left));
                        return Some(marker(&[]));
                    }
                }
                At::Fields(left) => {
                    let (field, bytes, content) = measure(&self.held)?;
                    let is_full = self.part.len() + bytes > PART_BYTES;
                    if !self.part.is_empty() && (field != self.field || is_full) {
                        return Some(self.take_part());
                    }

                    if content > WHOLE_BYTES_MAX
                        && let Some(inner) = self.splittable(field)
                    {
                        let outer = std::mem::replace(&mut self.message, inner);
                        self.outer.push((outer, left.saturating_sub(bytes)));
                        self.held.advance(bytes - content);
                        self.at = At::Fields(content);
                        return Some(marker(&field.to_be_bytes()));
                    }

                    if self.held.len() < bytes && bytes <= ANSWER_BYTES_MAX {
                        return None;
                    }
                    if self.part.is_empty() {
                        self.part.put_bytes(0, HEAD_BYTES);
                        self.field = field;
                    }
                    if bytes > ANSWER_BYTES_MAX {
                        // Only its prefix, because of which the reader refuses it.
                        self.at = At::Whole(left);
                        return Some(head_of(bytes));
                    }
                    self.part.extend_from_slice(&self.held.split_to(bytes));
                    self.at = At::Fields(left.saturating_sub(bytes));
                }
            }
        }
    }

    /// The type of a field that can contain a list. A key-value pair cannot.
    fn splittable(&self, field: u32) -> Option<MessageDescriptor> {
        let inner = self.message.get_field(field)?.kind().as_message()?.clone();
        let has_messages = inner.fields().any(|field| field.kind().as_message().is_some());
        has_messages.then_some(inner)
    }

    fn take_part(&mut self) -> Bytes {
        let mut part = std::mem::take(&mut self.part);
        let head = head_of(part.len() - HEAD_BYTES);
        part[..HEAD_BYTES].copy_from_slice(&head);
        part.freeze()
    }
}

fn marker(content: &[u8]) -> Bytes {
    [&head_of(1 + content.len())[..], &[MARKER], content].concat().into()
}

/// The prefix of a message of this many bytes.
fn head_of(bytes: usize) -> Bytes {
    let mut head = BytesMut::with_capacity(HEAD_BYTES);
    head.put_u8(0);
    head.put_u32(u32::try_from(bytes).unwrap_or(u32::MAX));
    head.freeze()
}

/// The number of the field that begins here, its length, and that of its content, once they are known.
/// Invalid data never yields one.
fn measure(held: &[u8]) -> Option<(u32, usize, usize)> {
    let mut rest = held;
    let (field, kind) = decode_key(&mut rest).ok()?;
    let content = match kind {
        WireType::Varint => {
            decode_varint(&mut rest).ok()?;
            0
        }
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        WireType::LengthDelimited => usize::try_from(decode_varint(&mut rest).ok()?).ok()?,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((field, (held.len() - rest.len()).checked_add(content)?, content))
}

impl<B: HttpBody<Data = Bytes>> HttpBody for Split<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        loop {
            if let Some(data) = self.next() {
                return Poll::Ready(Some(Ok(Frame::data(data))));
            }
            match ready!(self.body.as_mut().poll_frame(context)?) {
                Some(frame) => match frame.into_data() {
                    Ok(data) => self.held.extend_from_slice(&data),
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                None if matches!(self.at, At::Fields(_)) => {
                    // The body was aborted: the reader must not treat the parts as complete.
                    self.at = At::Head;
                    self.held.clear();
                    return Poll::Ready(Some(Ok(Frame::data(head_of(1)))));
                }
                None => return Poll::Ready(None),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{RangeResponse, ResponseHeader};
    use drystone_api::mvccpb::KeyValue;
    use futures::stream;
    use http_body_util::{BodyExt as _, StreamBody};
    use prost::Message as _;
    use std::convert::Infallible;

    fn framed(answer: &RangeResponse) -> Vec<u8> {
        let message = answer.encode_to_vec();
        [&head_of(message.len())[..], &message].concat()
    }

    /// The messages of a body that is sent in pieces of `size`.
    async fn parts(body: &[u8], size: usize) -> Vec<RangeResponse> {
        let pieces: Vec<_> = body.chunks(size).map(Bytes::copy_from_slice).collect();
        let frames = pieces.into_iter().map(|piece| Ok::<_, Infallible>(Frame::data(piece)));
        let output = crate::routes::find("/v3/kv/range").unwrap().output.clone();
        let split = Split::new(StreamBody::new(stream::iter(frames)), output);
        let mut bytes = split.collect().await.unwrap().to_bytes();
        let mut parts = Vec::new();
        while bytes.has_remaining() {
            assert_eq!(bytes.get_u8(), 0);
            let length = bytes.get_u32() as usize;
            parts.push(RangeResponse::decode(bytes.split_to(length)).unwrap());
        }
        parts
    }

    #[tokio::test]
    async fn only_long_messages_are_split_and_the_parts_are_complete() {
        let pair = |bytes: usize| KeyValue {
            key: "k".into(),
            value: vec![b'v'; bytes].into(),
            ..KeyValue::default()
        };
        let header = Some(ResponseHeader { revision: 7, ..ResponseHeader::default() });
        let short = RangeResponse { header, kvs: vec![pair(9); 9], more: true, count: 99 };
        let sizes = [100, 1_000, 200_000, 0].into_iter().cycle().take(400);
        let long = RangeResponse { kvs: sizes.map(pair).collect(), ..short.clone() };
        let body = [framed(&short), framed(&long), framed(&short)].concat();
        for size in [1_000, 65_536, usize::MAX] {
            let found = parts(&body, size).await;
            assert!(found.first() == Some(&short) && found.last() == Some(&short));
            let mut whole = RangeResponse::default();
            for part in &found[1..found.len() - 1] {
                assert!(part.encoded_len() <= PART_BYTES.max(200_100));
                let fields =
                    [part.header.is_some(), !part.kvs.is_empty(), part.more, part.count > 0];
                assert_eq!(fields.iter().filter(|there| **there).count(), 1, "of one field");
                whole.merge(part.encode_to_vec().as_slice()).unwrap();
            }
            assert!(whole == long, "in pieces of {size}");
        }
    }
}
