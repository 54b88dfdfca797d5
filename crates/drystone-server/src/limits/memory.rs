//! Limits on the memory that calls take: for each connection, and for all together.
//!
//! A call is counted from its headers until the client has read the whole response. Each call also
//! has a fixed cost, since a client may open calls without sending anything on them. Of a response,
//! the bytes count that the transport holds and those that are ready to follow. Unread bytes of
//! requests are limited by HTTP/2's flow control. Of streaming requests (watch, keep-alive) only
//! the headers count: they are read one message at a time.
//!
//! A connection may use a quarter of the memory that is still free. So something is always left for
//! new connections, however many take all they can. New calls may use only half of that share; the
//! other half is for responses, so that work is not done for responses that are then refused.
//!
//! etcd has no such limits. Calls that are refused before any work was done fail with
//! [`EtcdError::Busy`], after which clients retry. A response that the client has begun to read is
//! never cut off.

use crate::limits::connection::ConnectionInfo;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use http::{Request, Response};
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

/// Memory that the calls of one connection may take.
const CONNECTION_BYTES_MAX: usize = 128 << 20;
/// Memory that all calls together may take.
const ALL_BYTES_MAX: usize = 512 << 20;
/// One connection may use the free memory divided by this.
const SHARE: usize = 4;
/// Fixed cost of a call beside its headers: its future, its stream and their buffers.
const CALL_BYTES: usize = 2 << 10;
/// Cost of a header beside its name and value (RFC 9113, 6.5.2).
const HEADER_OVERHEAD_BYTES: usize = 32;
/// The error if a response is refused after the work was done. With this code etcd's Go client
/// retries reads but not writes.
const UNREAD_RESPONSES: &str = "too many responses wait for clients to read them";
/// Calls with streaming requests.
const STREAMS: [&str; 4] = [
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    // The same calls as JSON.
    "/v3/watch",
    "/v3/lease/keepalive",
];

/// An amount of memory that calls reserve and release.
#[derive(Debug)]
pub(crate) struct Budget {
    bytes_max: usize,
    /// May exceed `bytes_max`, since responses that have begun are not cut off.
    used: AtomicUsize,
}

impl Budget {
    fn of(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { bytes_max, used: AtomicUsize::new(0) })
    }

    /// The budget of a new connection.
    pub(crate) fn of_connection() -> Arc<Self> {
        Self::of(CONNECTION_BYTES_MAX)
    }

    /// Takes bytes if no more than `used_max` are in use afterwards.
    fn take(&self, bytes: usize, used_max: usize) -> bool {
        let reserve = |used: usize| used.checked_add(bytes).filter(|used| *used <= used_max);
        self.used.fetch_update(Ordering::AcqRel, Ordering::Acquire, reserve).is_ok()
    }

    fn force_take(&self, bytes: usize) {
        self.used.fetch_add(bytes, Ordering::AcqRel);
    }

    fn used(&self) -> usize {
        self.used.load(Ordering::Acquire)
    }

    fn left(&self) -> usize {
        self.bytes_max.saturating_sub(self.used())
    }

    /// The share of a connection: less the more all connections use.
    fn share(&self, all: &Self) -> usize {
        self.bytes_max.min(all.left() / SHARE)
    }

    fn release(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Ordering::AcqRel);
    }
}

/// The memory that one call has reserved. It is released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    bytes: AtomicUsize,
    connection: Option<Arc<Budget>>,
    all: Arc<Budget>,
}

impl Reservation {
    /// Reserves the cost of a new call, from the first half of the connection's share.
    fn begin(&self, bytes: usize) -> bool {
        self.take(bytes, 2)
    }

    fn reserve(&self, bytes: usize) -> bool {
        self.take(bytes, 1)
    }

    /// Reserves bytes if the connection then uses no more than its share divided by `part`.
    fn take(&self, bytes: usize, part: usize) -> bool {
        if !self.all.take(bytes, self.all.bytes_max) {
            return false;
        }
        // The bytes are taken from `all` already, so the share has shrunk by them.
        if let Some(connection) = &self.connection
            && !connection.take(bytes, connection.share(&self.all) / part)
        {
            self.all.release(bytes);
            return false;
        }
        self.bytes.fetch_add(bytes, Ordering::AcqRel);
        true
    }

    /// Reserves memory for a response whose work is done. A response larger than any share is
    /// allowed too while half of all memory is free: otherwise no client could ever read it.
    fn answer(&self, bytes: usize) -> bool {
        if self.reserve(bytes) {
            return true;
        }
        let connection = self.connection.as_deref();
        let is_free = self.all.used() <= self.all.bytes_max / 2
            && connection.is_none_or(|connection| !is_crowded(connection, &self.all));
        if is_free {
            self.force_reserve(bytes);
        }
        is_free
    }

    /// Reserves memory for a response that is one message.
    ///
    /// # Errors
    /// With `may_refuse`, if there is none left.
    pub(crate) fn hold_message(&self, bytes: usize, may_refuse: bool) -> Result<(), Status> {
        match bytes.saturating_sub(CALL_BYTES) {
            0 => {}
            bytes if !may_refuse => self.force_reserve(bytes),
            bytes if self.answer(bytes) => {}
            _ => return Err(Status::unavailable(UNREAD_RESPONSES)),
        }
        Ok(())
    }

    fn force_reserve(&self, bytes: usize) {
        self.all.force_take(bytes);
        if let Some(connection) = &self.connection {
            connection.force_take(bytes);
        }
        self.bytes.fetch_add(bytes, Ordering::AcqRel);
    }

    fn release(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::AcqRel);
        if let Some(connection) = &self.connection {
            connection.release(bytes);
        }
        self.all.release(bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let bytes = *self.bytes.get_mut();
        if let Some(connection) = &self.connection {
            connection.release(bytes);
        }
        self.all.release(bytes);
    }
}

/// Refuses requests and responses for which there is no memory left.
#[derive(Clone, Debug)]
pub(crate) struct MemoryLimitLayer {
    all: Arc<Budget>,
}

impl MemoryLimitLayer {
    /// One limit that all listeners of a server share.
    pub(crate) fn new() -> Self {
        Self { all: Budget::of(ALL_BYTES_MAX) }
    }

    /// The memory that calls take, and the limit.
    pub(crate) fn bytes(&self) -> (usize, usize) {
        (self.all.used(), self.all.bytes_max)
    }

    /// Reserves the memory of a call whose request is complete; `None` if there is too little.
    pub(crate) fn reserve(&self, connection: &ConnectionInfo, bytes: usize) -> Option<Reservation> {
        let connection = Some(connection.calls.clone());
        let reservation =
            Reservation { bytes: AtomicUsize::new(0), connection, all: self.all.clone() };
        reservation.begin(bytes).then_some(reservation)
    }

    /// Whether new calls of a connection would be refused.
    pub(crate) fn is_crowded(&self, connection: &Budget) -> bool {
        is_crowded(connection, &self.all)
    }
}

fn is_crowded(connection: &Budget, all: &Budget) -> bool {
    connection.used() > connection.share(all) / 2
}

impl<S> Layer<S> for MemoryLimitLayer {
    type Service = MemoryLimit<S>;

    fn layer(&self, inner: S) -> MemoryLimit<S> {
        MemoryLimit { inner, all: self.all.clone() }
    }
}

/// See [`MemoryLimitLayer`].
#[derive(Clone, Debug)]
pub(crate) struct MemoryLimit<S> {
    inner: S,
    all: Arc<Budget>,
}

type Answer = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

impl<S> Service<Request<Body>> for MemoryLimit<S>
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
        let connection = request.extensions().get::<ConnectionInfo>();
        let reservation = Arc::new(Reservation {
            bytes: AtomicUsize::new(0),
            connection: connection.map(|connection| connection.calls.clone()),
            all: self.all.clone(),
        });
        if !reservation.begin(head_bytes(&request)) {
            let refusal = Status::from(EtcdError::Busy).into_http();
            return Box::pin(std::future::ready(Ok(refusal)));
        }
        // A stream of requests may last for days: its messages are not added up.
        let request = if STREAMS.contains(&request.uri().path()) {
            request
        } else {
            let reservation = reservation.clone();
            request.map(|body| Body::new(CountedRequest { body, reservation }))
        };
        let answer = self.inner.call(request);
        Box::pin(async move {
            let Ok(answer) = answer.await;
            Ok(counted_response(answer, reservation))
        })
    }
}

/// Counts a response until the client has read it, or refuses it.
pub(crate) fn counted_response(
    answer: Response<Body>,
    reservation: Arc<Reservation>,
) -> Response<Body> {
    if answer.body().is_end_stream() {
        return answer;
    }
    let (parts, body) = answer.into_parts();
    let held = buffered_bytes(&body).saturating_sub(CALL_BYTES);
    if held > 0 && !reservation.answer(held) {
        return Status::unavailable(UNREAD_RESPONSES).into_http();
    }
    Response::from_parts(parts, Body::new(CountedBody { body, reservation, held, last: 0 }))
}

/// Bytes of a response that are already in memory.
fn buffered_bytes(body: &Body) -> usize {
    usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX)
}

/// The cost of a call before its body arrives.
pub(crate) fn head_bytes(request: &Request<Body>) -> usize {
    let headers = request.headers().iter();
    let headers: usize = headers
        .map(|(name, value)| name.as_str().len() + value.len() + HEADER_OVERHEAD_BYTES)
        .sum();
    CALL_BYTES + request.uri().path().len() + headers
}

/// The body of a request. Reserves memory for each frame.
struct CountedRequest {
    body: Body,
    reservation: Arc<Reservation>,
}

impl HttpBody for CountedRequest {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
            && !self.reservation.reserve(data.len())
        {
            return Poll::Ready(Some(Err(EtcdError::Busy.into())));
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The body of a response. Counts what the transport holds of it and what is ready to follow.
struct CountedBody {
    body: Body,
    reservation: Arc<Reservation>,
    /// Reserved bytes. A response of up to [`CALL_BYTES`] is covered by the call's fixed cost.
    held: usize,
    /// Size of the previous frame. The transport requests the next frame before it has written the
    /// previous one, so both are in memory.
    last: usize,
}

impl CountedBody {
    /// Sets the reserved bytes. They grow by two frames at most, so this cannot fail.
    fn hold(&mut self, bytes: usize) {
        let held = bytes.saturating_sub(CALL_BYTES);
        if held > self.held {
            self.reservation.force_reserve(held - self.held);
        } else {
            self.reservation.release(self.held - held);
        }
        self.held = held;
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            let before = std::mem::replace(&mut self.last, data.len());
            let bytes = before + data.len();
            let bytes = bytes.saturating_add(buffered_bytes(&self.body));
            self.hold(bytes);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
