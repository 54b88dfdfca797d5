//! Splits messages with many pairs or events into pieces of about 64 KiB, which are made when the
//! connection is ready for them.

use crate::range::streamed::{COPY_PAIRS_MAX, StreamedRange, framed_bytes};
use bytes::{BufMut, Bytes, BytesMut};
use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_api::raw;
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::{Code, Status};

/// Length of gRPC's message header: a flag for compression and the message's length.
pub(crate) const FRAME_HEADER_BYTES: usize = 5;
/// Approximate size of a piece.
pub(crate) const PIECE_BYTES: usize = 64 << 10;
/// Pairs of at least this fraction of a piece are sent without copying them into it.
pub(crate) const SHARE_DIVISOR: usize = 8;
/// Room for a field's key and length, and the fields after the pairs.
const END_BYTES_MAX: usize = 32;
/// Bytes of the key and the length of a pair that fits into a piece.
const FIELD_HEADER_BYTES_MAX: usize = 4;
/// The key of `RangeResponse.kvs`: field 2, length-delimited.
const KVS_KEY: u8 = 2 << 3 | 2;
/// The key of `WatchResponse.events`: field 11, length-delimited.
pub(crate) const EVENTS_KEY: u8 = 11 << 3 | 2;
/// The key of `RangeStreamResponse.range_response`: field 1, length-delimited.
const RANGE_RESPONSE_KEY: u8 = 1 << 3 | 2;

/// A part of a response.
type Sent = Result<Frame<Bytes>, Status>;

/// The trailers of a successful call.
pub(crate) fn ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(2);
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    trailers.insert("grpc-message", HeaderValue::from_static(""));
    debug_assert_eq!(Code::Ok as i32, 0);
    trailers
}

/// The trailers of a call that has failed after its response began.
pub(crate) fn error_trailers(error: &Status) -> Sent {
    let mut trailers = HeaderMap::new();
    error.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
}

/// A message with pairs or events that is being sent.
#[derive(Debug)]
pub(crate) struct Pieces {
    /// The message's header and the fields before the first pair, until the first piece is made.
    head: Option<Bytes>,
    /// The protobuf key of each pair.
    key: u8,
    kvs: std::vec::IntoIter<Bytes>,
    /// A large pair that follows the last piece without being copied.
    shared: Option<Bytes>,
    /// The fields after the pairs.
    tail: Option<Bytes>,
}

impl Pieces {
    /// A message with a whole response, or with one chunk of `RangeStream`.
    ///
    /// # Errors
    /// The message is larger than the limit for responses.
    pub(crate) fn of(response: raw::RangeResponse, is_chunk: bool) -> Result<Self, Status> {
        let raw::RangeResponse { header, kvs, more, count } = response;
        let pairs = kvs.iter().map(|kv| framed_bytes(kv.len())).sum();
        let (head, tail) = ends(header, more, count, pairs, is_chunk)?;
        Ok(Self { tail, ..Self::new(Some(head), KVS_KEY, kvs) })
    }

    /// A response to watchers. The events come last, since their field has the highest number.
    ///
    /// # Errors
    /// As [`Pieces::of`].
    pub(crate) fn of_events(mut response: raw::WatchResponse) -> Result<Self, Status> {
        let events = std::mem::take(&mut response.events);
        let before_bytes = response.encoded_len();
        let length =
            before_bytes + events.iter().map(|event| framed_bytes(event.len())).sum::<usize>();
        let mut head = BytesMut::with_capacity(FRAME_HEADER_BYTES + before_bytes);
        frame(length, &mut head)?;
        response.encode_raw(&mut head);
        Ok(Self::new(Some(head.freeze()), EVENTS_KEY, events))
    }

    /// Pairs of the field with this protobuf key, after `head` if they begin a message.
    pub(crate) fn new(head: Option<Bytes>, key: u8, kvs: Vec<Bytes>) -> Self {
        Self { head, key, kvs: kvs.into_iter(), shared: None, tail: None }
    }

    /// The body of a successful call with this one message.
    pub(crate) fn into_body(self) -> Body {
        let frames = self.map(Frame::data).chain([Frame::trailers(ok_trailers())]);
        Body::new(StreamBody::new(futures::stream::iter(frames.map(Sent::Ok))))
    }

    /// The next piece, or a large pair. It copies about `bytes_max` at most.
    pub(crate) fn next_within(&mut self, bytes_max: usize) -> Option<Bytes> {
        if let Some(shared) = self.shared.take() {
            return Some(shared);
        }
        if self.head.is_none() && self.kvs.len() == 0 {
            return self.tail.take();
        }

        let head = self.head.take().unwrap_or_default();
        let (copied, bytes) = prefetch(self.kvs.as_slice(), bytes_max);
        let mut piece = Vec::with_capacity(head.len() + bytes + END_BYTES_MAX);
        piece.extend_from_slice(&head);
        for kv in &self.kvs.as_slice()[..copied] {
            begin_field(self.key, kv.len(), &mut piece);
            piece.extend_from_slice(kv);
        }
        // Dropped afterwards, because a change of a reference count waits for the copy before it.
        self.kvs.by_ref().take(copied).for_each(drop);

        if self.kvs.as_slice().first().is_some_and(|kv| kv.len() >= bytes_max / SHARE_DIVISOR) {
            self.shared = self.kvs.next().inspect(|kv| begin_field(self.key, kv.len(), &mut piece));
        }
        if self.kvs.len() == 0
            && self.shared.is_none()
            && let Some(tail) = self.tail.take()
        {
            piece.extend_from_slice(&tail);
        }
        Some(piece.into())
    }
}

impl Iterator for Pieces {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        self.next_within(PIECE_BYTES)
    }
}

/// Writes the key and the length of a field. prost's function takes longer than the copy of a short
/// value.
pub(crate) fn begin_field(key: u8, length: usize, out: &mut Vec<u8>) {
    out.push(key);
    drystone_common::varint::put(out, length as u64);
}

/// Returns the number and the size of the pairs that the next piece copies, and loads them into the processor's cache.
/// Here the cache misses overlap; those of the copies would not.
fn prefetch(kvs: &[Bytes], bytes_max: usize) -> (usize, usize) {
    const CACHE_LINE_BYTES: usize = 64;
    let mut bytes = 0;
    for (count, kv) in kvs.iter().enumerate() {
        if bytes + framed_bytes(kv.len()) > bytes_max || kv.len() >= bytes_max / SHARE_DIVISOR {
            return (count, bytes);
        }
        bytes += framed_bytes(kv.len());
        std::hint::black_box(kv.iter().step_by(CACHE_LINE_BYTES).fold(0, |sum, byte| sum ^ byte));
    }
    (kvs.len(), bytes)
}

/// Writes gRPC's header for a message of this length.
///
/// # Errors
/// As [`Pieces::of`].
pub(crate) fn frame(length: usize, head: &mut impl BufMut) -> Result<(), Status> {
    let framed = if length <= RESPONSE_BYTES_MAX { u32::try_from(length).ok() } else { None };
    let Some(framed) = framed else {
        return Err(Status::resource_exhausted(format!(
            "grpc: trying to send message larger than max ({length} vs. {RESPONSE_BYTES_MAX})"
        )));
    };
    head.put_u8(0);
    head.put_u32(framed);
    Ok(())
}

/// The bytes before the pairs of a message, including gRPC's header, and those after them.
fn ends(
    header: Option<drystone_api::etcdserverpb::ResponseHeader>,
    more: bool,
    count: i64,
    pairs_bytes: usize,
    wrapped: bool,
) -> Result<(Bytes, Option<Bytes>), Status> {
    let before = raw::RangeResponse { header, ..Default::default() };
    let after = raw::RangeResponse { more, count, ..Default::default() };
    let before_bytes = before.encoded_len();
    let after_bytes = after.encoded_len();
    let inner = before_bytes.saturating_add(pairs_bytes).saturating_add(after_bytes);
    let wrapping = if wrapped { 1 + encoded_len_varint(inner as u64) } else { 0 };
    let length = inner.saturating_add(wrapping);
    let mut head = BytesMut::with_capacity(FRAME_HEADER_BYTES + wrapping + before_bytes);
    frame(length, &mut head)?;
    if wrapped {
        head.put_u8(RANGE_RESPONSE_KEY);
        encode_varint(inner as u64, &mut head);
    }
    before.encode_raw(&mut head);
    let tail = (after_bytes > 0).then(|| after.encode_to_vec().into());
    Ok((head.freeze(), tail))
}

/// A large response as one message.
///
/// # Errors
/// As [`Pieces::of`].
pub(crate) fn of_streamed(range: StreamedRange) -> Result<impl Stream<Item = Sent> + Send, Status> {
    let StreamedRange { header, more, count, pairs_bytes, first, rest } = range;
    let (head, tail) = ends(header, more, count, pairs_bytes, false)?;
    Ok(async_stream::try_stream! {
        let mut head = Some(head);
        let mut page = first;
        let mut rest = Some(rest);
        let mut sent = 0_usize;
        loop {
            sent += page.iter().map(|kv| framed_bytes(kv.len())).sum::<usize>();
            for piece in Pieces::new(head.take(), KVS_KEY, page) {
                yield Frame::data(piece);
            }
            // Cached pairs need no other thread, and no reference counts. After a short piece the
            // pool reads a page: the connection would take many short pieces in one turn, and delay
            // the other calls of its worker.
            while let Some(more) = rest.take() {
                let mut piece = Vec::with_capacity(PIECE_BYTES);
                rest = more.copy_cached(PIECE_BYTES - COPY_PAIRS_MAX * FIELD_HEADER_BYTES_MAX, |kv| {
                    begin_field(KVS_KEY, kv.len(), &mut piece);
                    piece.extend_from_slice(kv);
                })?;
                let bytes = piece.len();
                sent += bytes;
                if bytes > 0 {
                    yield Frame::data(piece.into());
                }
                if bytes < PIECE_BYTES / 2 {
                    break;
                }
            }
            let Some(more) = rest.take() else { break };
            (rest, page) = more.next().await?;
        }
        // The message's length was sent first. If the pages have another size, the call must fail.
        if sent != pairs_bytes {
            Err(Status::internal(format!("internal error: sent {sent} bytes of a range response instead of {pairs_bytes}")))?;
        }
        if let Some(tail) = tail {
            yield Frame::data(tail);
        }
        yield Frame::trailers(ok_trailers());
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::ResponseHeader;

    const SHARE_BYTES: usize = PIECE_BYTES / SHARE_DIVISOR;

    fn sent(pieces: Pieces) -> Vec<u8> {
        let mut sent = Vec::new();
        for piece in pieces {
            assert!(!piece.is_empty());
            sent.extend_from_slice(&piece);
        }
        sent
    }

    fn framed(message: &impl Message) -> Vec<u8> {
        let mut whole = vec![0];
        whole.extend(u32::try_from(message.encoded_len()).unwrap().to_be_bytes());
        whole.extend(message.encode_to_vec());
        whole
    }

    #[test]
    fn the_pieces_are_the_responses_to_watchers() {
        for sizes in [vec![], vec![3; 5], vec![1000; 1000], vec![1, SHARE_BYTES, PIECE_BYTES * 3]] {
            let events = sizes.iter().map(|size| Bytes::from(vec![0x5a; *size])).collect();
            let response = raw::WatchResponse {
                header: Some(ResponseHeader { revision: 7, cluster_id: 9, ..Default::default() }),
                watch_id: 300,
                cancel_reason: "why".to_owned(),
                fragment: true,
                events,
                ..Default::default()
            };
            let whole = sent(Pieces::of_events(response.clone()).unwrap());
            assert!(whole == framed(&response), "{} events", sizes.len());
        }
    }

    #[test]
    fn the_pieces_are_the_message() {
        let header = Some(ResponseHeader { revision: 7, cluster_id: 9, ..Default::default() });
        for sizes in [
            vec![],
            vec![0],
            vec![3; 5],
            vec![1000; 1000],
            vec![SHARE_BYTES, 1, SHARE_BYTES * 9, SHARE_BYTES - 1],
            vec![1, PIECE_BYTES * 3],
        ] {
            for (more, count, header) in [(false, 0, None), (true, 12, header)] {
                let kvs: Vec<Bytes> =
                    sizes.iter().map(|size| Bytes::from(vec![0x5a; *size])).collect();
                let response = raw::RangeResponse { header, kvs, more, count };
                let pieces = Pieces::of(response.clone(), false).unwrap();
                let whole = sent(pieces);
                assert!(whole == framed(&response), "{} pairs", sizes.len());
                let chunk = sent(Pieces::of(response.clone(), true).unwrap());
                let response = raw::RangeStreamResponse { range_response: Some(response) };
                assert!(chunk == framed(&response), "{} pairs in a chunk", sizes.len());
            }
        }
    }
}
