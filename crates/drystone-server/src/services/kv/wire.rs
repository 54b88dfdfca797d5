//! `KV.Range` and `KV.RangeStream` on the wire, without a buffer for the whole response.
//!
//! A list of all keys can be hundreds of megabytes. gRPC lets a message span any number of HTTP/2
//! frames, so a response is sent in pieces that are made when the connection is ready for them:
//! from pairs that are encoded in the store's cache already, or, for large ranges, from pages that
//! are read one after the other. The bytes are the same as those of the generated service.

use crate::range::paged::{KvReply, take_body};
use crate::range::pieces::{Pieces, of_chunks, ok_trailers};
use crate::services::framing;
use crate::services::kv::KvService;
use bytes::Bytes;
use drystone_access::split;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::raw::{RangeResponse, kv_server::Kv};
use futures::TryFutureExt as _;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::{BodyExt, StreamBody};
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::server::NamedService;
use tower::Service;

/// The methods that are served here.
const RANGE: &str = "/etcdserverpb.KV/Range";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";

/// Serves `Range` and `RangeStream`, and forwards all other methods of KV to the inner service.
#[derive(Clone, Debug)]
pub(crate) struct PiecewiseRange<S> {
    inner: S,
    kv: KvService,
    request_bytes_max: usize,
}

impl<S> PiecewiseRange<S> {
    /// `request_bytes_max` is the maximum size of a request.
    pub(crate) fn new(inner: S, kv: KvService, request_bytes_max: usize) -> Self {
        Self { inner, kv, request_bytes_max }
    }
}

impl<S: NamedService> NamedService for PiecewiseRange<S> {
    const NAME: &'static str = S::NAME;
}

type Answer = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

impl<S> Service<Request<Body>> for PiecewiseRange<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answer;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Answer {
        let streams = match request.uri().path() {
            RANGE => false,
            RANGE_STREAM => true,
            _ => return Box::pin(self.inner.call(request).map_ok(with_paged_body)),
        };
        let kv = self.kv.clone();
        let bytes_max = self.request_bytes_max;
        Box::pin(async move {
            let answer = match typed(request, bytes_max).await {
                Ok(request) if streams => in_chunks(&kv, request).await,
                Ok(request) => at_once(&kv, request).await,
                Err(status) => Err(status),
            };
            Ok(answer.map_or_else(Status::into_http, |body| {
                let mut response = Response::new(body);
                let grpc = HeaderValue::from_static("application/grpc");
                response.headers_mut().insert(http::header::CONTENT_TYPE, grpc);
                response
            }))
        })
    }
}

fn with_paged_body(mut response: Response<Body>) -> Response<Body> {
    if let Some(body) = take_body(response.extensions_mut()) {
        *response.body_mut() = body;
    }
    response
}

async fn at_once(kv: &KvService, request: tonic::Request<RangeRequest>) -> Result<Body, Status> {
    let (caller, request) = split(request);
    body(kv.list(&caller, request).await?)
}

/// The body of a response to `Range`.
pub(crate) fn body(listed: KvReply<RangeResponse>) -> Result<Body, Status> {
    Ok(match listed {
        KvReply::Whole(response) => {
            let pieces = Pieces::of(response)?;
            Body::new(BufferedResponse {
                left: pieces.bytes(),
                pieces,
                trailers: Some(ok_trailers()),
            })
        }
        KvReply::Paged(body) => body,
    })
}

async fn in_chunks(kv: &KvService, request: tonic::Request<RangeRequest>) -> Result<Body, Status> {
    let chunks = kv.range_stream(request).await?.into_inner();
    Ok(Body::new(StreamBody::new(of_chunks(chunks))))
}

/// Decodes the request, and keeps its metadata and extensions.
async fn typed(
    request: Request<Body>,
    bytes_max: usize,
) -> Result<tonic::Request<RangeRequest>, Status> {
    let (parts, body) = request.into_parts();
    let message = read_request(body, bytes_max).await?;
    let metadata = MetadataMap::from_headers(parts.headers);
    Ok(tonic::Request::from_parts(metadata, parts.extensions, message))
}

/// Reads the single message of a unary request, which [`framing::WholeMessages`] passes on as one frame.
async fn read_request(mut body: Body, bytes_max: usize) -> Result<RangeRequest, Status> {
    let first = body.frame().await.transpose()?;
    let message = first.and_then(|frame| frame.into_data().ok()).unwrap_or_default();
    let request = framing::decode(&message, bytes_max)?;

    // An early response would have to reset the stream, which some clients report as an error.
    while body.frame().await.transpose()?.is_some() {}
    Ok(request)
}

/// A response message that is in memory.
#[derive(Debug)]
struct BufferedResponse {
    pieces: Pieces,
    /// Bytes that are not sent yet.
    left: usize,
    trailers: Option<HeaderMap>,
}

impl HttpBody for BufferedResponse {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Some(piece) = self.pieces.next_piece() {
            self.left = self.left.saturating_sub(piece.len());
            return Poll::Ready(Some(Ok(Frame::data(piece))));
        }
        Poll::Ready(self.trailers.take().map(|trailers| Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        // Only a lower bound: hyper would send an exact size as `content-length`, which gRPC
        // responses do not have.
        let mut hint = SizeHint::new();
        hint.set_lower(self.left as u64);
        hint
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;
    use tonic::Code;

    #[tokio::test]
    async fn requests_are_read_whole_or_refused() {
        let frame = |flag: u8, length: u32, message: &[u8]| {
            let mut bytes = vec![flag];
            bytes.extend(length.to_be_bytes());
            bytes.extend(message);
            Body::new(http_body_util::Full::new(Bytes::from(bytes)))
        };
        let message = RangeRequest { key: "a".into(), ..Default::default() }.encode_to_vec();
        let length = u32::try_from(message.len()).unwrap();
        let read = read_request(frame(0, length, &message), 100).await.unwrap();
        assert_eq!(read.key, "a");
        for (body, code) in [
            (frame(1, length, &message), Code::Unimplemented),
            (frame(0, 101, &[0; 101]), Code::ResourceExhausted),
            (frame(0, u32::MAX, &[0; 300]), Code::ResourceExhausted),
            (frame(0, 50, &message), Code::Internal),
            (frame(0, 2, &[0xff, 0xff]), Code::Internal),
            (Body::empty(), Code::Internal),
        ] {
            assert_eq!(read_request(body, 100).await.unwrap_err().code(), code);
        }
    }
}
