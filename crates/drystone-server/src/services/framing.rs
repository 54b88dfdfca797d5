//! Splits the body of a request into gRPC messages, and charges the memory of each before it is decoded.

use crate::services::request_cost;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::LeaseKeepAliveRequest;
use drystone_api::frames::{Frames, HEADER_BYTES, framed, length};
use drystone_api::methods::{Form, Lease, Method};
use drystone_limits::memory::Reservation;
use futures::future::{Either, Ready, ready};
use http::{Request, Response};
use http_body::Frame;
use prost::Message;
use std::convert::Infallible;
use std::fmt::Display;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::Service;

/// A longer lease renewal contains unknown fields.
const RENEWAL_BYTES_MAX: usize = 64;

/// Go's error for a message that is too long.
pub(crate) fn too_large(length: impl Display, bytes_max: impl Display) -> Status {
    Status::resource_exhausted(drystone_go::grpc::too_large(length, bytes_max))
}

/// Whether a stream's request had no memory. The client must get this error, so that it opens a new stream.
pub(crate) fn is_refusal(error: &Status) -> bool {
    matches!(error.code(), Code::Unavailable | Code::Unauthenticated)
        || error.message() == EtcdError::UserEmpty.message()
}

/// Decodes the first message of a request.
///
/// # Errors
/// It is incomplete, invalid, compressed, or longer than `bytes_max`.
pub(crate) fn decode<M: Message + Default>(body: &Bytes, bytes_max: usize) -> Result<M, Status> {
    let length = length(body).ok_or_else(|| Status::internal("Missing request message."))?;
    if body[0] != 0 {
        return Err(Status::unimplemented("compressed requests are not supported"));
    }
    if length > bytes_max {
        return Err(too_large(length, bytes_max));
    }
    if body.len() - HEADER_BYTES < length {
        return Err(Status::internal("Unexpected EOF decoding stream."));
    }
    M::decode(body.slice(HEADER_BYTES..HEADER_BYTES + length))
        .map_err(|error| Status::internal(error.to_string()))
}

/// Gives a service each message as one frame, once it is complete and its memory is reserved. A message that is too
/// long or cut off is passed on as the last frame, so that the service reports the error.
#[derive(Clone, Debug)]
pub(crate) struct WholeMessages<S> {
    pub(crate) inner: S,
    pub(crate) bytes_max: usize,
    pub(crate) txn_ops_max: usize,
}

impl<S> Service<Request<Body>> for WholeMessages<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, Ready<Result<Response<Body>, Infallible>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // An unknown method is refused without reading its request.
        let Some(method) = Method::of_path(request.uri().path()) else {
            return Either::Left(self.inner.call(request));
        };
        let memory = request.extensions().get::<Arc<Reservation>>();
        let memory = memory.expect("the memory limit wraps this layer").clone();
        if let Err(error) = memory.keep_for_call(request_cost::of_call(method)) {
            return Either::Right(ready(Ok(Status::from(error).into_http())));
        }

        let Self { bytes_max, txn_ops_max, .. } = *self;
        Either::Left(self.inner.call(request.map(|body| {
            let frames = Frames::default();
            let body = Some(body);
            let passed_bytes = 0;
            Body::new(Messages {
                body,
                frames,
                method,
                memory,
                passed_bytes,
                bytes_max,
                txn_ops_max,
            })
        })))
    }
}

struct Messages {
    /// `None` after the last frame.
    body: Option<Body>,
    frames: Frames,
    method: Method,
    memory: Arc<Reservation>,
    /// The charge for the messages that the service still holds.
    passed_bytes: usize,
    bytes_max: usize,
    txn_ops_max: usize,
}

impl Messages {
    fn is_stream(&self) -> bool {
        self.method.form() == Form::BidiStream
    }

    /// The received bytes of a single request are counted already.
    fn charge(&self) -> Result<(), Status> {
        let counted = if self.is_stream() { 0 } else { self.frames.pending_bytes() };
        Ok(self.memory.set_buffered(self.passed_bytes + self.frames.allocated_bytes() - counted)?)
    }

    fn admit(&mut self, message: Bytes) -> Result<Bytes, Status> {
        // tonic would keep a buffer of this size for as long as the stream is open.
        if self.method == Method::Lease(Lease::LeaseKeepAlive) && message.len() > RENEWAL_BYTES_MAX
        {
            let renewal: LeaseKeepAliveRequest = decode(&message, self.bytes_max)?;
            return Ok(framed(&renewal.encode_to_vec()));
        }

        self.passed_bytes += request_cost::of_message(
            self.method,
            &message[HEADER_BYTES..],
            self.txn_ops_max,
            &self.memory,
        )?;
        if self.is_stream() {
            self.passed_bytes += message.len();
        }
        self.charge().map(|()| message)
    }

    fn poll_message(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        // A service asks for the next message of a stream when it has finished with the last one.
        if self.is_stream() {
            self.passed_bytes = 0;
        }

        while let Ok(message) = self.frames.take(self.bytes_max) {
            if let Some(message) = message {
                return Poll::Ready(self.admit(message).map(Some));
            }
            self.charge()?;
            let Some(body) = &mut self.body else { break };
            let frame = ready!(http_body::Body::poll_frame(Pin::new(body), context)?);
            let Some(Ok(data)) = frame.map(Frame::into_data) else { break };
            self.frames.push(data);
        }

        self.body = None;
        let rest = std::mem::take(&mut self.frames).take_partial();
        Poll::Ready(Ok(Some(rest).filter(|rest| !rest.is_empty())))
    }
}

impl http_body::Body for Messages {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let message = ready!(self.poll_message(context));
        if message.is_err() {
            // The call may stay open, if its client does not read the error.
            (self.body, self.frames) = (None, Frames::default());
        }
        Poll::Ready(message.transpose().map(|message| message.map(Frame::data)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::methods::{KV, Watch};
    use drystone_limits::connection::{ConnectionInfo, PeerIdentity};
    use drystone_limits::memory::MemoryLimitLayer;
    use futures::{FutureExt as _, StreamExt as _, stream};
    use http_body_util::{BodyExt as _, StreamBody};

    fn messages(layer: &MemoryLimitLayer, method: Method, body: Body, max: usize) -> Messages {
        Messages {
            body: Some(body),
            frames: Frames::default(),
            method,
            memory: layer.reserve(&ConnectionInfo::new(PeerIdentity::default()), 0).unwrap(),
            passed_bytes: 0,
            bytes_max: max,
            txn_ops_max: 128,
        }
    }

    #[tokio::test]
    async fn a_message_is_passed_on_when_it_is_complete_too_long_or_cut_off() {
        let cases: [(&[&[u8]], &[usize]); 4] = [
            (&[b"\0\0\0", b"\0\x03a", b"bc", b"more"], &[8, 4]),
            (&[b"\0\0\0\0\x04", b"ab", b"cd"], &[5]),
            (&[b"\0\0\0\0\x03", b"a"], &[6]),
            (&[], &[]),
        ];
        for (frames, expected) in cases {
            let frames = frames.iter().map(|it| Ok::<_, Status>(Frame::data(Bytes::from(*it))));
            let body = Body::new(StreamBody::new(stream::iter(Vec::from_iter(frames))));
            let mut body = messages(&MemoryLimitLayer::default(), Method::KV(KV::Put), body, 3);
            let mut lengths = Vec::new();
            while let Some(frame) = body.frame().await {
                lengths.push(frame.unwrap().into_data().unwrap().len());
            }
            assert_eq!(lengths, expected);
        }
    }

    #[test]
    fn a_stream_is_charged_for_its_current_message_only() {
        let layer = MemoryLimitLayer::default();
        // An unknown field of 160,000 bytes.
        let message = framed(&[&[0x7a, 0x80, 0xe2, 0x09][..], &vec![0; 160_000]].concat());
        let frames = [message.clone(), message.clone()].map(|it| Ok::<_, Status>(Frame::data(it)));
        let body = Body::new(StreamBody::new(stream::iter(frames).chain(stream::pending())));
        let mut body = messages(&layer, Method::Watch(Watch::Watch), body, 1 << 20);

        // The connection's guarantee and the call's prepaid buffer do not count.
        let charged = message.len() - (49 << 10);
        for expected in [charged, charged, 0] {
            assert_eq!(body.frame().now_or_never().is_some(), expected > 0);
            assert_eq!(layer.client_bytes().0, expected);
        }
    }
}
