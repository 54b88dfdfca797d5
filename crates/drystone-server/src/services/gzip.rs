//! Support for gzip in gRPC. Compressed requests get compressed responses, as in etcd.
//!
//! The decompressed size counts against the connection's memory limit and the maximum request size.

use crate::range::pieces::FRAME_HEADER_BYTES;
use crate::services::framing::too_large;
use bytes::{BufMut, Bytes, BytesMut};
use drystone_api::frames::{Frames, TooLong, length};
use drystone_limits::memory::{MemoryLimit, MemoryLimitLayer, Reservation};
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use futures::future::Either;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body::{Body as HttpBody, Frame};
use std::convert::Infallible;
use std::future::Future;
use std::io::{self, Read, Write};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service, ServiceExt as _};

/// The header with the compression of a call's messages.
const ENCODING: &str = "grpc-encoding";
/// The header with the compressions that a client accepts.
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";
const GZIP: HeaderValue = HeaderValue::from_static("gzip");
/// Larger response messages are not compressed, which gRPC allows. So they need not be in memory as
/// a whole, nor occupy a worker for long.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Decompresses requests and compresses responses around services without compression.
#[derive(Clone, Debug)]
pub(crate) struct GzipService<S> {
    inner: S,
    decompress: MemoryLimit<Decompress<S>>,
}

impl<S: Clone> GzipService<S> {
    /// `bytes_max` limits a request, compressed and decompressed.
    pub(super) fn new(inner: S, bytes_max: usize, memory: &MemoryLimitLayer) -> Self {
        Self { decompress: memory.layer(Decompress { inner: inner.clone(), bytes_max }), inner }
    }
}

type Answer = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

impl<S> Service<Request<Body>> for GzipService<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, Answer>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if request.headers().get(ENCODING) == Some(&GZIP) {
            Either::Right(Box::pin(self.decompress.clone().oneshot(request)))
        } else {
            Either::Left(self.inner.call(request))
        }
    }
}

/// The service for calls with compressed requests.
#[derive(Clone, Debug)]
struct Decompress<S> {
    inner: S,
    bytes_max: usize,
}

impl<S> Service<Request<Body>> for Decompress<S>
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
        let accepts_gzip = accepts_gzip(request.headers());
        let bytes_max = self.bytes_max;
        let memory = request.extensions().get::<Arc<Reservation>>().cloned();
        let frames = Frames::default();
        let mut request =
            request.map(|body| Body::new(DecompressedBody { body, frames, memory, bytes_max }));
        request.headers_mut().remove(ENCODING);
        let answer = self.inner.call(request);
        Box::pin(async move {
            let Ok(mut answer) = answer.await;
            if !accepts_gzip || answer.body().is_end_stream() {
                return Ok(answer);
            }
            answer.headers_mut().insert(ENCODING, GZIP);
            Ok(answer
                .map(|body| Body::new(CompressedBody { body, held: BytesMut::new(), passing: 0 })))
        })
    }
}

/// Whether the response may be compressed. A client that sends gzip without `grpc-accept-encoding`
/// accepts gzip.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let Some(accepted) = headers.get(ACCEPT_ENCODING) else { return true };
    accepted.as_bytes().split(|byte| *byte == b',').any(|item| item.trim_ascii() == b"gzip")
}

/// Decompresses the body of a request, one message at a time.
struct DecompressedBody {
    body: Body,
    frames: Frames,
    memory: Option<Arc<Reservation>>,
    bytes_max: usize,
}

impl DecompressedBody {
    /// The next message, if it is complete. The inner layers charge for its decompressed size.
    fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let message = self.frames.take(self.bytes_max);
        let message = message.map_err(|TooLong(length)| too_large(length, self.bytes_max))?;
        if let Some(memory) = &self.memory {
            memory.set_buffered(self.frames.allocated_bytes())?;
        }

        match message {
            Some(message) if message[0] != 0 => {
                decompress(&message[FRAME_HEADER_BYTES..], self.bytes_max).map(Some)
            }
            message => Ok(message),
        }
    }
}

/// Decompresses a message and adds gRPC's header. Stops once the result exceeds `bytes_max`.
fn decompress(compressed: &[u8], bytes_max: usize) -> Result<Bytes, Status> {
    let mut framed = vec![0; FRAME_HEADER_BYTES];
    let limit = bytes_max as u64 + 1;
    MultiGzDecoder::new(compressed).take(limit).read_to_end(&mut framed).map_err(|error| {
        Status::internal(format!("grpc: failed to decompress the received message: {error}"))
    })?;
    let length = framed.len() - FRAME_HEADER_BYTES;
    let length = if length <= bytes_max { u32::try_from(length).ok() } else { None };
    let length = length.ok_or_else(|| {
        Status::resource_exhausted(format!(
            "grpc: received message after decompression larger than max {bytes_max}"
        ))
    })?;
    framed[1..FRAME_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
    framed.shrink_to_fit();
    Ok(framed.into())
}

impl HttpBody for DecompressedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(message) = self.next()? {
                return Poll::Ready(Some(Ok(Frame::data(message))));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)?) {
                Some(frame) => match frame.into_data() {
                    Ok(data) => self.frames.push(data),
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                // An incomplete message is passed on, so that the reader reports the error.
                None if self.frames.pending_bytes() > 0 => {
                    return Poll::Ready(Some(Ok(Frame::data(self.frames.take_partial()))));
                }
                None => return Poll::Ready(None),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.frames.pending_bytes() == 0 && self.body.is_end_stream()
    }
}

/// Compresses the messages of a response, except long ones.
struct CompressedBody {
    body: Body,
    held: BytesMut,
    /// Remaining bytes of a message that is passed on uncompressed.
    passing: usize,
}

impl CompressedBody {
    /// The next bytes that can be sent.
    fn next(&mut self) -> io::Result<Option<Bytes>> {
        if self.passing > 0 && !self.held.is_empty() {
            let bytes = self.passing.min(self.held.len());
            self.passing -= bytes;
            return Ok(Some(self.held.split_to(bytes).freeze()));
        }
        if self.passing > 0 {
            return Ok(None);
        }
        let Some(length) = length(&self.held) else {
            return Ok(None);
        };
        if length > ANSWER_BYTES_MAX {
            self.passing = FRAME_HEADER_BYTES + length;
            return self.next();
        }
        if self.held.len() < FRAME_HEADER_BYTES + length {
            return Ok(None);
        }
        let message = self.held.split_to(FRAME_HEADER_BYTES + length);
        if length == 0 {
            return Ok(Some(message.freeze()));
        }
        compress(&message[FRAME_HEADER_BYTES..]).map(Some)
    }
}

/// Compresses a message and adds gRPC's header.
fn compress(message: &[u8]) -> io::Result<Bytes> {
    let mut framed = BytesMut::with_capacity(FRAME_HEADER_BYTES + message.len() / 2);
    framed.put_u8(1);
    framed.put_u32(0);
    let mut encoder = GzEncoder::new(framed.writer(), Compression::fast());
    encoder.write_all(message)?;
    let mut framed = encoder.finish()?.into_inner();
    let length = u32::try_from(framed.len() - FRAME_HEADER_BYTES).map_err(io::Error::other)?;
    framed[1..FRAME_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
    Ok(framed.freeze())
}

impl HttpBody for CompressedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            let next = self.next().map_err(|error| Status::internal(error.to_string()))?;
            if let Some(data) = next {
                // An idle stream must not keep the buffer of its largest response.
                if self.held.is_empty() {
                    self.held = BytesMut::new();
                }
                return Poll::Ready(Some(Ok(Frame::data(data))));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)?) {
                Some(frame) => match frame.into_data() {
                    Ok(data) if self.held.is_empty() && data.len() <= self.passing => {
                        self.passing -= data.len();
                        return Poll::Ready(Some(Ok(Frame::data(data))));
                    }
                    Ok(data) => self.held.extend_from_slice(&data),
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                None => return Poll::Ready(None),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.held.is_empty() && self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests;
