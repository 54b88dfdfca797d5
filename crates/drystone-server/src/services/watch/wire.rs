//! Watch streams on the wire. Responses are sent in pieces that are made when the connection is
//! ready for them.
//!
//! A response with history can be megabytes. Its events are encoded once in the hub and shared by
//! all streams. A stream whose client reads nothing holds one piece of its own, and an idle stream
//! holds no buffer. Short responses that are ready at the same time are sent together.

use super::{Responses, WatchService};
use crate::range::pieces::{
    EVENTS_KEY, FRAME_HEADER_BYTES, PIECE_BYTES, Pieces, SHARE_DIVISOR, begin_field,
    error_trailers, frame, ok_trailers,
};
use crate::range::streamed::framed_bytes;
use crate::services::framing;
use bytes::Bytes;
use drystone_api::etcdserverpb::watch_create_request::FilterType;
use drystone_api::etcdserverpb::{WatchRequest, watch_request::RequestUnion};
use drystone_api::raw::WatchResponse;
use drystone_limits::memory::Reservation;
use http::{HeaderValue, Request, Response, header};
use http_body::{Body as HttpBody, Frame};
use http_body_util::BodyExt as _;
use prost::Message as _;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio_stream::StreamExt as _;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

/// The size of a piece while memory is short. The stream's fixed cost covers it, so its copies never wait for memory.
const NARROW_PIECE_BYTES: usize = 768;

impl WatchService {
    /// Serves `Watch` as gRPC.
    pub(crate) async fn serve(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (parts, body) = request.into_parts();
        if let Some(encoding) = parts.headers.get("grpc-encoding")
            && encoding != "identity"
        {
            let encoding = String::from_utf8_lossy(encoding.as_bytes()).into_owned();
            return Err(Status::unimplemented(format!(
                "Content is compressed with `{encoding}` which isn't supported"
            )));
        }
        let bytes_max = self.cluster.message_bytes_max();
        let requests = body.into_data_stream().map(move |message| decode(&message?, bytes_max));
        let memory = parts.extensions.get().cloned();
        let metadata = MetadataMap::from_headers(parts.headers);
        let responses =
            self.open(tonic::Request::from_parts(metadata, parts.extensions, requests)).await?;

        let mut response = Response::new(Body::new(WatchBody::new(responses, memory)));
        let grpc = HeaderValue::from_static("application/grpc");
        response.headers_mut().insert(header::CONTENT_TYPE, grpc);
        Ok(response)
    }
}

/// Decodes one frame from [`framing::Messages`]. The result does not refer to the message, which may be far
/// larger than its fields.
fn decode(message: &Bytes, bytes_max: usize) -> Result<WatchRequest, Status> {
    let mut request: WatchRequest = framing::decode(message, bytes_max)?;
    if let Some(RequestUnion::CreateRequest(create)) = &mut request.request_union {
        create.key = Bytes::copy_from_slice(&create.key);
        create.range_end = Bytes::copy_from_slice(&create.range_end);
        let known = [FilterType::Noput, FilterType::Nodelete].map(i32::from);
        create.filters = known.into_iter().filter(|it| create.filters.contains(it)).collect();
    }
    Ok(request)
}

/// The responses of a watch stream as an HTTP body.
struct WatchBody {
    /// `None` once the stream has ended.
    responses: Option<Responses>,
    memory: Option<Arc<Reservation>>,
    /// Short responses to be sent together, up to half a piece.
    short: Vec<u8>,
    /// Their size the last time, and so the size of the next buffer.
    short_bytes: usize,
    /// The events of the last short response, and where they are in `short`. Other watchers of the
    /// same keys get the same, and one copy is faster than one for each event.
    last_events: Option<(Vec<Bytes>, Range<usize>)>,
    /// The unsent part of a long response, which follows the short ones.
    long: Option<Pieces>,
    /// The final status.
    trailers: Option<Result<Frame<Bytes>, Status>>,
}

impl WatchBody {
    fn new(responses: Responses, memory: Option<Arc<Reservation>>) -> Self {
        Self {
            responses: Some(responses),
            memory,
            short: Vec::new(),
            short_bytes: 0,
            last_events: None,
            long: None,
            trailers: None,
        }
    }

    /// Adds the next response to the buffers.
    fn take(&mut self, mut response: WatchResponse, piece_bytes: usize) -> Result<(), Status> {
        let copied = self.last_events.as_ref().filter(|(last, _)| are_same(last, &response.events));
        let copied = copied.map(|(_, place)| place.clone());
        let bytes = match &copied {
            Some(place) => place.len(),
            None => response.events.iter().map(|event| framed_bytes(event.len())).sum(),
        };
        // Pieces refer to large events, which all watchers share, instead of copying them.
        if bytes
            >= (piece_bytes / 2).min(piece_bytes / SHARE_DIVISOR * response.events.len().max(1))
        {
            self.long = Some(Pieces::of_events(response)?);
            return Ok(());
        }
        // prost would clone each event, and all workers share their reference counts.
        let events = std::mem::take(&mut response.events);
        let length = response.encoded_len() + bytes;
        let expected = self.short_bytes.saturating_sub(self.short.len());
        self.short.reserve(expected.max(FRAME_HEADER_BYTES + length));
        frame(length, &mut self.short)?;
        response.encode_raw(&mut self.short);
        if let Some(place) = copied {
            self.short.extend_from_within(place);
            return Ok(());
        }
        let start = self.short.len();
        for event in &events {
            begin_field(EVENTS_KEY, event.len(), &mut self.short);
            self.short.extend_from_slice(event);
        }
        self.last_events = Some((events, start..self.short.len()));
        Ok(())
    }

    fn end(&mut self, outcome: Result<(), Status>) {
        self.responses = None;
        self.trailers = Some(match outcome {
            Ok(()) => Ok(Frame::trailers(ok_trailers())),
            Err(status) => error_trailers(&status),
        });
    }
}

/// Whether these are the same buffers, not only equal ones.
fn are_same(one: &[Bytes], other: &[Bytes]) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|(a, b)| std::ptr::eq(&a[..], &b[..]))
}

impl HttpBody for WatchBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        // A converter takes one message at a time, and nothing would count the rest of a piece meanwhile.
        let is_narrow = |it: &Reservation| it.memory.is_short() || it.demand.is_converted;
        let is_narrow = self.memory.as_deref().is_some_and(is_narrow);
        let piece_bytes = if is_narrow { NARROW_PIECE_BYTES } else { PIECE_BYTES };
        loop {
            let is_full = self.short.len() >= piece_bytes / 2 || self.long.is_some();
            let next = match &mut self.responses {
                Some(responses) if !is_full => responses.as_mut().poll_next(context),
                _ => Poll::Pending,
            };
            match next {
                Poll::Ready(Some(Ok(response))) => {
                    if let Err(status) = self.take(response, piece_bytes) {
                        self.end(Err(status));
                    }
                }
                Poll::Ready(Some(Err(status))) => self.end(Err(status)),
                Poll::Ready(None) => self.end(Ok(())),
                Poll::Pending if !self.short.is_empty() => {
                    // Neither the frame nor this body keeps spare capacity, which nothing would count.
                    let short = Bytes::from(std::mem::take(&mut self.short).into_boxed_slice());
                    (self.short_bytes, self.last_events) = (short.len(), None);
                    return Poll::Ready(Some(Ok(Frame::data(short))));
                }
                Poll::Pending if self.long.is_some() => {
                    if let Some(piece) =
                        self.long.as_mut().and_then(|it| it.next_within(piece_bytes))
                    {
                        return Poll::Ready(Some(Ok(Frame::data(piece))));
                    }
                    self.long = None;
                }
                Poll::Pending if self.responses.is_some() => return Poll::Pending,
                Poll::Pending => return Poll::Ready(self.trailers.take()),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.responses.is_none() && self.short.is_empty() && self.trailers.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::errors::EtcdError;
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::UnboundedReceiverStream;
    use tonic::Code;

    const TOGETHER_BYTES: usize = PIECE_BYTES / 2;

    fn response(watch_id: i64, events: &[usize]) -> WatchResponse {
        let events = events.iter().map(|bytes| Bytes::from(vec![0x5a; *bytes])).collect();
        WatchResponse { watch_id, events, ..Default::default() }
    }

    fn framed(responses: &[WatchResponse]) -> Vec<u8> {
        let mut bytes = bytes::BytesMut::new();
        for response in responses {
            frame(response.encoded_len(), &mut bytes).unwrap();
            bytes.extend(response.encode_to_vec());
        }
        bytes.into()
    }

    type Sender = mpsc::UnboundedSender<Result<WatchResponse, Status>>;

    fn watch_body() -> (Sender, WatchBody) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (sender, WatchBody::new(Box::pin(UnboundedReceiverStream::new(receiver)), None))
    }

    #[tokio::test]
    async fn responses_of_any_size_are_sent_unchanged() {
        let all = [
            response(1, &[]),
            response(2, &[100]),
            response(3, &[1_000; 1_000]),
            response(4, &[100; 10]),
            response(5, &[3 << 20, 10, TOGETHER_BYTES]),
            response(6, &[TOGETHER_BYTES - 1]),
            response(7, &[10]),
        ];
        let (sender, mut body) = watch_body();
        for response in &all {
            sender.send(Ok(response.clone())).unwrap();
        }
        drop(sender);
        let mut sent = Vec::new();
        let mut longest_made = 0;
        while let Some(frame) = body.frame().await {
            match frame.unwrap().into_data() {
                Ok(data) => {
                    sent.extend_from_slice(&data);
                    if data.len() < 3 << 20 {
                        longest_made = longest_made.max(data.len());
                    }
                }
                Err(frame) => {
                    assert_eq!(frame.into_trailers().unwrap()["grpc-status"], "0");
                    assert!(body.is_end_stream());
                }
            }
        }
        assert!(sent == framed(&all));
        assert!(longest_made < 3 * TOGETHER_BYTES, "a frame of {longest_made} bytes");
    }

    #[tokio::test]
    async fn at_the_limit_only_short_pieces_are_copied() {
        let memory = drystone_limits::memory::Memory::of_member(Some(0));
        assert!(memory.open("other").begin(0).is_err() && memory.is_short());
        let sizes = [&[20][..], &[90; 3], &[20; 500], &[900], &[7_000; 3], &[20, 40_000]];
        let all = Vec::from_iter(sizes.repeat(20).iter().map(|events| response(1, events)));
        let responses = Box::pin(tokio_stream::iter(all.clone()).map(Ok));
        let mut body = WatchBody::new(responses, Some(memory.open("client")));

        let mut sent = Vec::new();
        while let Ok(data) = body.frame().await.unwrap().unwrap().into_data() {
            sent.extend_from_slice(&data);
            let copied = data.try_into_mut().map_or(0, |copy| copy.capacity());
            assert!(copied <= 1_024, "{copied}");
        }
        assert!(sent == framed(&all));
    }

    #[tokio::test]
    async fn short_responses_that_are_ready_leave_together_and_nothing_is_kept_for_more() {
        let (sender, mut body) = watch_body();
        let all: Vec<WatchResponse> = (0..100).map(|id| response(id, &[20])).collect();
        for response in &all {
            sender.send(Ok(response.clone())).unwrap();
        }
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert!(data == framed(&all));
        assert_eq!(body.short.capacity(), 0);
        let waits = futures::poll!(body.frame());
        assert!(waits.is_pending());
        sender.send(Ok(response(7, &[1]))).unwrap();
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert!(data == framed(&[response(7, &[1])]));
    }

    #[tokio::test]
    async fn responses_that_share_all_or_some_events_are_sent_unchanged() {
        let [a, b, c] = [1, 2, 3].map(|byte| Bytes::from(vec![byte; 300]));
        let short = a.slice(..299);
        let lists: [&[&Bytes]; 7] =
            [&[&a, &b], &[&a, &b], &[&a, &c], &[&a], &[&short], &[], &[&a, &b]];
        // Enough for several frames.
        let all = (0..700).map(|id| WatchResponse {
            events: lists[id / 3 % 7].iter().map(|event| (*event).clone()).collect(),
            ..response(id.try_into().unwrap(), &[])
        });
        let all = Vec::from_iter(all);
        let (sender, body) = watch_body();
        all.iter().for_each(|response| sender.send(Ok(response.clone())).unwrap());
        drop(sender);
        assert!(body.collect().await.unwrap().to_bytes() == framed(&all));
    }

    #[tokio::test]
    async fn a_failed_stream_ends_with_its_error_after_earlier_responses() {
        let (sender, mut body) = watch_body();
        sender.send(Ok(response(1, &[5]))).unwrap();
        sender.send(Err(EtcdError::NoLeader.into())).unwrap();
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert!(data == framed(&[response(1, &[5])]));
        let trailers = body.frame().await.unwrap().unwrap().into_trailers().unwrap();
        let status = Status::from_header_map(&trailers).unwrap();
        assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"));
        assert!(body.frame().await.is_none());
    }
}
