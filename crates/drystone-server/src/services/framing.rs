//! Splits the body of a request into gRPC messages, and charges the memory of each before it is decoded.

use crate::member::cluster::Cluster;
use crate::services::{gzip, request_cost};
use bytes::Bytes;
use drystone_api::etcdserverpb::LeaseKeepAliveRequest;
use drystone_api::frames::{Frames, HEADER_BYTES, TooLong, framed, length};
use drystone_api::methods::{Form, Lease, Method};
use drystone_limits::memory::{Charge, Reservation};
use drystone_observability::calls::Record;
use http::Request;
use http_body::Frame;
use prost::Message;
use std::fmt::Display;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;

/// A longer lease renewal contains unknown fields.
const RENEWAL_BYTES_MAX: usize = 64;

/// Go's error for a message that is too long.
fn too_large(length: impl Display, bytes_max: impl Display) -> Status {
    Status::resource_exhausted(drystone_go::grpc::too_large(length, bytes_max))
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

/// Gives a service each message as one frame, once it is complete and decompressed, and its memory is reserved. A
/// message that is cut off is passed on as the last frame, so that the service reports the error.
pub(super) struct Messages {
    /// `None` after the last frame.
    body: Option<Body>,
    frames: Frames,
    method: Method,
    is_gzip: bool,
    call: Arc<Reservation>,
    memory: Charge,
    /// The charge for the messages that the service still holds.
    passed_bytes: usize,
    record: Option<Arc<Record>>,
    bytes_max: usize,
    txn_ops_max: usize,
}

impl Messages {
    /// Also charges for the call's buffers and tasks.
    pub(super) fn of(
        request: Request<Body>,
        method: Method,
        is_gzip: bool,
        cluster: &Cluster,
    ) -> Result<Request<Body>, Status> {
        let call = request.extensions().get::<Arc<Reservation>>().cloned();
        let call = call.expect("the transport reserves memory for each call");
        call.keep_for_call(request_cost::of_call(method))?;

        let record = request.extensions().get().cloned();
        Ok(request.map(|body| {
            Body::new(Self {
                body: Some(body),
                frames: Frames::default(),
                method,
                is_gzip,
                memory: call.buffer(),
                call,
                passed_bytes: 0,
                record,
                bytes_max: cluster.message_bytes_max(),
                txn_ops_max: cluster.config.max_txn_ops,
            })
        }))
    }

    fn is_stream(&self) -> bool {
        self.method.form() == Form::BidiStream
    }

    fn charge(&mut self) -> Result<(), Status> {
        // Admission has reserved a single request's final size, which its buffer never exceeds.
        let held = if self.is_stream() {
            self.frames.allocated_bytes()
        } else {
            self.frames.pending_bytes()
        };
        Ok(self.memory.resize(self.passed_bytes + held)?)
    }

    fn admit(&mut self, mut message: Bytes) -> Result<Bytes, Status> {
        if self.is_gzip && message[0] != 0 {
            message = gzip::decompress(&message[HEADER_BYTES..], self.bytes_max)?;
        }
        self.record.as_ref().inspect(|record| record.received(&message));

        // tonic would keep a buffer of this size for as long as the stream is open.
        if self.method == Method::Lease(Lease::LeaseKeepAlive) && message.len() > RENEWAL_BYTES_MAX
        {
            let renewal: LeaseKeepAliveRequest = decode(&message, self.bytes_max)?;
            return Ok(framed(&renewal.encode_to_vec()));
        }

        let content = &message[HEADER_BYTES..];
        self.passed_bytes += message.len()
            + request_cost::of_message(
                self.method,
                content,
                self.txn_ops_max,
                self.call.memory.limit(),
            )?;
        self.charge().map(|()| message)
    }

    fn poll_message(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        // A service asks for the next message of a stream when it has finished with the last one.
        if self.is_stream() {
            self.passed_bytes = 0;
        }

        loop {
            let message = self.frames.take(self.bytes_max);
            if let Some(message) = message.map_err(|TooLong(it)| too_large(it, self.bytes_max))? {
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
pub(super) mod tests;
