//! Reports to the ledger how requests and responses move.

use super::ledger::SMALL_BYTES_MAX;
use super::reservation::{Owner, PREPAID_BYTES};
use super::{Charge, Direction, Kind, Reservation, Upload};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::frames;
use futures::future::{BoxFuture, OptionFuture};
use http::{Request, Response, Version};
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::io;
use std::mem::DropGuard;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker, ready};
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

/// A transfer advances in steps of this size, so that a trickle cannot hold memory forever.
const STEP_BYTES: usize = 8 << 10;

/// The progress of a call or a connection in one direction.
#[derive(Debug)]
pub struct Transfer {
    pub call: Arc<Reservation>,
    direction: Direction,
    is_blocked: bool,
    moved_bytes: usize,
}

impl Transfer {
    pub fn new(call: Arc<Reservation>, direction: Direction) -> Self {
        Self { call, direction, is_blocked: false, moved_bytes: 0 }
    }

    /// Counts bytes that have come from the client, or have gone to it.
    pub fn moved(&mut self, bytes: usize) {
        self.moved_bytes += if self.is_blocked { bytes } else { 0 };
        if self.moved_bytes >= STEP_BYTES {
            self.moved_bytes = 0;
            self.call.memory.with(|ledger| ledger.advance(self.call.id, Instant::now()));
        }
    }

    /// Notes that the rest is waiting for the client. True if the transfer has stalled and must end.
    pub fn must_end(&mut self, cx: &Context<'_>) -> bool {
        self.is_blocked = true;
        let now = Instant::now();
        self.call.memory.with(|ledger| ledger.block(self.call.id, self.direction, cx.waker(), now))
    }

    /// Notes that nothing is waiting for the client.
    pub fn rest(&mut self) {
        if std::mem::take(&mut self.is_blocked) {
            self.call.memory.with(|ledger| ledger.unblock(self.call.id, self.direction));
        }
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.rest();
    }
}

/// The output that a connection could not write.
#[derive(Debug)]
pub struct Backlog {
    pub transfer: Transfer,
    buffers: Charge,
}

impl Backlog {
    pub fn new(connection: &Arc<Reservation>) -> Self {
        let transfer = Transfer::new(connection.clone(), Direction::Download);
        Self { transfer, buffers: connection.charge(Kind::Buffer) }
    }

    /// Counts the connection's buffers. Fails if it has stalled and must be closed.
    #[inline]
    pub fn update(&mut self, cx: &Context<'_>, is_blocked: bool, bytes: usize) -> io::Result<()> {
        self.buffers.set(bytes);
        if !is_blocked {
            self.transfer.rest();
        } else if self.transfer.must_end(cx) {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "its memory is needed by others"));
        }
        Ok(())
    }
}

/// Makes a request wait until all of it has room, and fail if it stalls while others need its memory. It counts as
/// at most `length_max`, since a longer one is refused. `login` may identify the caller first.
pub fn counted_request(
    request: Request<Body>,
    call: Arc<Reservation>,
    length_max: usize,
    login: Option<BoxFuture<'static, ()>>,
) -> Request<Body> {
    if call.demand.has_request_stream {
        *call.upload.lock() = Upload::Open;
    }
    let is_http2 = request.version() == Version::HTTP_2;
    let transfer = Transfer::new(call, Direction::Upload);
    let admission = None;
    request.map(|body| {
        Body::new(CountedRequest {
            body,
            prefix: Vec::new(),
            length_max,
            login,
            admission,
            is_http2,
            transfer,
        })
    })
}

struct CountedRequest {
    body: Body,
    /// The first bytes, which may come one at a time.
    prefix: Vec<u8>,
    length_max: usize,
    login: Option<BoxFuture<'static, ()>>,
    admission: Option<BoxFuture<'static, Result<Upload, EtcdError>>>,
    /// HTTP/2 holds a waiting upload back with its window. What still arrives must be read, or it would block the
    /// other calls of its connection.
    is_http2: bool,
    transfer: Transfer,
}

impl CountedRequest {
    /// Asks for the memory of an upload as soon as its length is known.
    fn begin(&mut self, first: &[u8]) {
        let call = self.transfer.call.clone();
        let rest = self.body.size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
        let mut length = rest.map(|rest| rest.saturating_add(first.len()));
        if length.is_none() && call.demand.is_framed {
            self.prefix.extend(first.iter().take(frames::HEADER_BYTES));
            let Some(prefixed) = frames::length(&self.prefix) else { return };
            length = Some(prefixed);
        }
        let Some(length) = length.map(|length| length.min(self.length_max)) else {
            *call.upload.lock() = Upload::Open;
            return;
        };

        *call.upload.lock() = Upload::Waiting;
        // A short request fits whoever its caller is, and its service decides whether it needs the login.
        let login = if length > SMALL_BYTES_MAX { self.login.take() } else { None };
        self.admission = Some(Box::pin(async move {
            OptionFuture::from(login).await;
            call.admit(length).await
        }));
    }

    fn poll_admission(&mut self, context: &mut Context<'_>) -> Poll<Result<(), EtcdError>> {
        if let Some(admission) = &mut self.admission {
            let outcome = ready!(admission.as_mut().poll(context));
            self.admission = None;
            *self.transfer.call.upload.lock() = outcome?;
        }
        Poll::Ready(Ok(()))
    }
}

impl HttpBody for CountedRequest {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.poll_admission(context)?.is_pending() && !self.is_http2 {
            return Poll::Pending;
        }

        let frame = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &frame
            && self.transfer.call.upload() == Upload::Idle
        {
            self.begin(frame.data_ref().map_or(&[], |data| data));
            let _ = self.poll_admission(context)?;
        } else if let Poll::Ready(None) = frame {
            self.admission = None;
        }

        let has_ended = self.body.is_end_stream();
        let transfer = &mut self.transfer;
        // A stream of requests may be silent for days, but not in the middle of a large message.
        let is_unfinished = !transfer.call.demand.has_request_stream
            || transfer.call.buffered.load(Ordering::Acquire) > SMALL_BYTES_MAX;
        match &frame {
            // After the last frame, the request waits for the member, and the body may not be polled again.
            Poll::Ready(Some(Ok(frame))) if !has_ended => {
                transfer.moved(frame.data_ref().map_or(0, Bytes::len));
            }
            Poll::Pending if is_unfinished => {
                if transfer.must_end(context) {
                    return Poll::Ready(Some(Err(EtcdError::Busy.into())));
                }
            }
            _ => transfer.rest(),
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Counts a response until the transport has let go of its last byte. While memory is short, the transport gets one
/// frame at a time: hyper would queue 64 KiB for a client that is not reading.
pub fn counted_response(response: Response<Body>, call: Arc<Reservation>) -> Response<Body> {
    // A body that is made while it is sent keeps what was expected.
    if let Ok(ready @ 1..) = usize::try_from(response.body().size_hint().lower()) {
        call.update_response(0, |response| response.expected = ready);
    }
    response.map(|body| Body::new(CountedResponse { body, call, frames_in_turn: 0 }))
}

struct CountedResponse {
    body: Body,
    call: Arc<Reservation>,
    /// Converted frames since the stream last let other tasks run.
    frames_in_turn: usize,
}

/// Converting a frame is slow, and one request body can ask for thousands. Tokio's own budget would let each of many
/// such streams keep a worker for so long that other clients' renewals are late.
const CONVERTED_FRAMES_PER_TURN: usize = 4;

impl HttpBody for CountedResponse {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { body, call, frames_in_turn } = self.get_mut();
        let frames = std::mem::take(frames_in_turn);
        if frames == CONVERTED_FRAMES_PER_TURN {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }

        if call.memory.is_short()
            && let response = &mut *call.response.lock()
            && response.sending > 0
        {
            response.paused = Some(context.waker().clone());
            return Poll::Pending;
        }

        let frame = ready!(Pin::new(body).poll_frame(context));
        *frames_in_turn = frames + usize::from(call.demand.is_converted);

        let count = |data: Bytes| {
            // Plain gRPC sends one frame at a time. A shared event was counted when it was encoded.
            let is_paid = data.len() <= PREPAID_BYTES || call.demand.is_watch && !data.is_unique();
            if is_paid && !call.demand.is_converted {
                return data;
            }

            let bytes = data.len();
            call.update_response(0, |response| response.sending += bytes);
            let sending = DropGuard::new(call.clone(), move |call| {
                call.update_response(0, |response| {
                    response.sending -= bytes;
                    response.paused.take().into_iter().for_each(Waker::wake);
                });
            });
            Bytes::from_owner(Owner { data, _guard: sending })
        };
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(count))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
