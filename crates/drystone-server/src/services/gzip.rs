//! Support for gzip in gRPC. Compressed requests get compressed responses, as in etcd.
//!
//! The decompressed size counts against the memory limit and the maximum request size.

use crate::range::pieces::FRAME_HEADER_BYTES;
use bytes::{Bytes, BytesMut};
use drystone_api::frames::length;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue, Response};
use http_body::{Body as HttpBody, Frame};
use std::cell::Cell;
use std::io::{Read, Write};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tonic::Status;
use tonic::body::Body;

/// The header with the compression of a call's messages.
const ENCODING: &str = "grpc-encoding";
/// The header with the compressions that a client accepts.
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";
const GZIP: HeaderValue = HeaderValue::from_static("gzip");
/// Larger response messages are not compressed, which gRPC allows. So they need not be in memory as
/// a whole, nor occupy a worker for long.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// A thread that has been idle may compress for this long without a break.
const BURST: Duration = Duration::from_millis(100);

thread_local! {
    static BUDGET: Cell<Budget> = Cell::new(Budget { repaid_at: Instant::now() });
}

/// Limits compression to half of a thread's time. Compression costs many times as much as the rest
/// of a read, and lease renewals wait for the same workers. Messages beyond the budget are sent
/// uncompressed, because queuing them would hold memory that no client is charged for.
#[derive(Clone, Copy)]
struct Budget {
    /// When the time spent compressing will have been matched by an equal time without compression.
    repaid_at: Instant,
}

impl Budget {
    fn is_spent(self, now: Instant) -> bool {
        self.repaid_at > now + BURST
    }

    fn after(self, began: Instant, elapsed: Duration) -> Self {
        Self { repaid_at: self.repaid_at.max(began) + 2 * elapsed }
    }
}

/// Whether a request is compressed. Removes its header, because the services get decompressed messages.
pub(super) fn take_encoding(headers: &mut HeaderMap) -> bool {
    headers.get(ENCODING) == Some(&GZIP) && headers.remove(ENCODING).is_some()
}

pub(super) fn compressed(mut response: Response<Body>) -> Response<Body> {
    if response.body().is_end_stream() {
        return response;
    }
    response.headers_mut().insert(ENCODING, GZIP);
    response.map(|body| Body::new(CompressedBody { body, held: BytesMut::new(), passing: 0 }))
}

/// Whether the response may be compressed. A client that sends gzip without `grpc-accept-encoding`
/// accepts gzip.
pub(super) fn accepts_gzip(headers: &HeaderMap) -> bool {
    let Some(accepted) = headers.get(ACCEPT_ENCODING) else { return true };
    accepted.as_bytes().split(|byte| *byte == b',').any(|item| item.trim_ascii() == b"gzip")
}

/// Decompresses a message and adds gRPC's header. Stops once the result exceeds `bytes_max`.
pub(super) fn decompress(compressed: &[u8], bytes_max: usize) -> Result<Bytes, Status> {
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

/// Compresses the messages of a response, except large ones and those beyond the [`Budget`].
struct CompressedBody {
    body: Body,
    held: BytesMut,
    /// Remaining bytes of a message that is passed on uncompressed.
    passing: usize,
}

impl CompressedBody {
    /// The next bytes that can be sent.
    fn next(&mut self) -> Option<Bytes> {
        if self.passing > 0 {
            let bytes = self.passing.min(self.held.len());
            self.passing -= bytes;
            return (bytes > 0).then(|| self.held.split_to(bytes).freeze());
        }

        let length = length(&self.held)?;
        let now = Instant::now();
        if length > ANSWER_BYTES_MAX || BUDGET.get().is_spent(now) {
            self.passing = FRAME_HEADER_BYTES + length;
            return self.next();
        }
        if self.held.len() < FRAME_HEADER_BYTES + length {
            return None;
        }

        let message = self.held.split_to(FRAME_HEADER_BYTES + length);
        if length == 0 {
            return Some(message.freeze());
        }
        let compressed = compress(&message[FRAME_HEADER_BYTES..]);
        BUDGET.set(BUDGET.get().after(now, now.elapsed()));
        Some(compressed)
    }
}

/// Compresses a message and adds gRPC's header.
fn compress(message: &[u8]) -> Bytes {
    let compressed = gzip(message);
    let length = u32::try_from(compressed.len()).expect("only short messages are compressed");
    [&[1][..], &length.to_be_bytes(), &compressed].concat().into()
}

pub(crate) fn gzip(data: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let written = encoder.write_all(data).and_then(|()| encoder.finish());
    written.expect("a vector takes all that is written to it")
}

impl HttpBody for CompressedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(data) = self.next() {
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
