//! Limits on the memory that calls take: for each connection, for each tenant, and for all together.
//!
//! A call is counted from its headers until the client has read the whole response. Each call also
//! has a fixed cost, since a client may open calls without sending anything on them. Of a response,
//! the bytes count that the transport holds and those that are ready to follow. Of streaming requests
//! (watch, keep-alive) only the headers count here. Their current message is a [`Charge`], like everything
//! else that a client makes the member hold. Requests and charges together have a ceiling (`memory/ceiling.rs`).
//!
//! A connection may use a quarter of the memory that is still free. So something is always left for
//! new connections, however many take all they can. Responses get only a part of that share, large
//! ones less than small ones: a read waits for it before any work is done, while the connection goes
//! on taking calls.
//!
//! A tenant may open any number of connections, so it has a share too. That applies only while more than
//! half of the memory is in use.
//!
//! A client may leave a stream unread until a unary call is answered. So a unary call never waits for
//! the streams of its own connection, or behind one that waits.
//!
//! Requests wait at the client: HTTP/2's flow control holds them back well below the share
//! (the server's `http/http2/backpressure.rs`). One that arrives beyond it fails with [`EtcdError::Busy`], after
//! which clients retry. A response that the client has begun to read is never cut off here.

mod bodies;
mod ceiling;

pub use ceiling::Charge;

use crate::account::SMALL_BYTES_MAX;
use crate::connection::{ConnectionInfo, ConnectionMemory, Queue, TenantPart};
use bodies::{CountedBody, CountedRequest, buffered_bytes};
use ceiling::{Ceiling, Priority};
use drystone_api::errors::EtcdError;
use http::{Request, Response};
use http_body::Body as _;
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

/// Memory that all calls together may take.
const ALL_BYTES_MAX: usize = 512 << 20;
/// One connection may use the memory that it leaves free, divided by this.
const SHARE: usize = 3;
/// The same for its responses, when a small one or a large one is added.
const SMALL_SHARE: usize = 6;
const LARGE_SHARE: usize = 8;
/// The same for a tenant's requests or responses of one size class. The last one may exceed it.
const TENANT_SHARE: usize = 6;
/// A client that holds the soft limit divided by this is a cause of a shortage, not its victim.
const HEAVY_SHARE: usize = 16;
/// Large responses leave all memory divided by this to requests and small responses.
const SPARED: usize = 8;
/// Promises leave all memory divided by this to other connections.
const UNPROMISED: usize = 32;
/// How often a read that waits looks for memory that other connections have released.
const RECHECK: Duration = Duration::from_millis(50);
/// Fixed cost of a call beside its headers: its future, its stream and their buffers.
const CALL_BYTES: usize = 2 << 10;
/// Cost of a header beside its name and value (RFC 9113, 6.5.2).
const HEADER_OVERHEAD_BYTES: usize = 32;
/// The error for a response that is much larger than was expected, and has no room. With this code
/// etcd's Go client retries reads but not writes.
const UNREAD_RESPONSES: &str = "too many responses are waiting for clients to read them";
/// Calls with streaming requests.
pub const REQUEST_STREAMS: [&str; 6] = [
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    // The same calls as JSON.
    "/v3/watch",
    "/v3/lease/keepalive",
    "/v3beta/watch",
    "/v3beta/lease/keepalive",
];

/// Calls with streaming responses that can hold much memory.
const RESPONSE_STREAMS: [&str; 4] = [
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.Maintenance/Snapshot",
    "/v3electionpb.Election/Observe",
];

/// The memory of all calls.
#[derive(Debug)]
struct Budget {
    bytes_max: usize,
    /// The limit for uploads and large responses, which can wait. It is lower under a memory limit.
    /// Refusing at it would let a few unread responses lock all clients out.
    soft_max: usize,
    /// May exceed `bytes_max`, since responses that have begun are not cut off, and since threads
    /// may find room at the same time.
    used: AtomicUsize,
    /// The part of `used` that responses hold.
    responses: AtomicUsize,
    ceiling: Ceiling,
    /// Set when a client that holds little has found no room.
    has_shortage: AtomicBool,
}

impl Budget {
    #[cfg(test)]
    fn of(bytes_max: usize) -> Arc<Self> {
        Self::new(bytes_max, bytes_max)
    }

    #[cfg(test)]
    fn new(bytes_max: usize, soft_max: usize) -> Arc<Self> {
        Self::under(Ceiling::none(), bytes_max, soft_max)
    }

    fn under(ceiling: Ceiling, bytes_max: usize, soft_max: usize) -> Arc<Self> {
        Arc::new(Self {
            bytes_max,
            soft_max,
            used: AtomicUsize::new(0),
            responses: AtomicUsize::new(0),
            ceiling,
            has_shortage: AtomicBool::new(false),
        })
    }

    /// The memory of requests, and that of responses.
    fn usage(&self) -> (usize, usize) {
        let responses = self.responses.load(Ordering::Acquire);
        (self.used().saturating_sub(responses), responses)
    }

    fn used(&self) -> usize {
        self.used.load(Ordering::Acquire)
    }

    fn left(&self) -> usize {
        self.bytes_max.saturating_sub(self.used())
    }
}

/// The memory of one connection, for the flow control of its requests.
#[derive(Debug)]
pub struct Uploads {
    all: Arc<Budget>,
    connection: Arc<ConnectionMemory>,
}

impl Uploads {
    /// What is free of the first quarter of all memory. The rest is for responses, and for the data
    /// that many connections have under way when they are told to wait.
    pub fn spare_bytes(&self) -> usize {
        (self.all.soft_max / 4).saturating_sub(self.all.used())
    }

    /// Lets the connection's requests grow by so many bytes, whatever becomes of its share.
    pub fn promise(&self, bytes: Option<usize>) {
        let requests = self.connection.requests.load(Ordering::Acquire);
        self.connection.promised.store(bytes.map_or(0, |more| requests + more), Ordering::Release);
    }
}

/// The memory that one call has reserved. It is released on drop.
#[derive(Debug)]
pub struct Reservation {
    request: AtomicUsize,
    /// See [`Reservation::set_buffered`].
    buffered: AtomicUsize,
    /// See [`Reservation::keep_for_call`].
    kept: AtomicUsize,
    response: AtomicUsize,
    /// What the response holds at least, until the call ends.
    expected: AtomicUsize,
    /// Whether the response is a stream.
    is_stream: bool,
    connection: Arc<ConnectionMemory>,
    all: Arc<Budget>,
}

impl Reservation {
    /// Reserves the cost of a new call; `None` if the connection has used up its share.
    fn begin(
        all: &Arc<Budget>,
        connection: Arc<ConnectionMemory>,
        bytes: usize,
        is_stream: bool,
    ) -> Option<Arc<Self>> {
        let [request, buffered, kept, response, expected] = [0; 5].map(AtomicUsize::new);
        let all = all.clone();
        let reservation =
            Self { request, buffered, kept, response, expected, is_stream, connection, all };
        reservation.add_request(bytes).then(|| Arc::new(reservation))
    }

    /// Whether the connection may take `bytes` more. Its responses count up to `responses_max`.
    fn is_within_share(&self, bytes: usize, responses_max: usize) -> bool {
        let responses = self.connection.responses.load(Ordering::Acquire).min(responses_max);
        let used = self.connection.requests.load(Ordering::Acquire) + responses;
        used.saturating_add(bytes) <= self.all.left().saturating_sub(bytes) / SHARE
    }

    /// Reserves a part of the request, if the connection's share allows it.
    fn add_request(&self, bytes: usize) -> bool {
        // One response that exceeds the share must not make the other calls fail.
        let has_room = self.all.is_guaranteed(&self.connection, bytes)
            || (self.is_within_share(bytes, self.all.left() / SMALL_SHARE)
                || self.is_promised(bytes))
                && self.all.fits(&self.connection, bytes, Priority::Request);
        if !has_room
            || self.connection.tenant.as_ref().is_some_and(|it| !self.charge_request(it, bytes))
        {
            self.note_shortage();
            return false;
        }

        for counter in [&self.request, &self.connection.requests, &self.all.used] {
            counter.fetch_add(bytes, Ordering::AcqRel);
        }
        self.all.move_held(&self.connection, 0, bytes);
        true
    }

    /// Sets the memory that the reader of the request holds beside the counted bytes: the current message of a
    /// stream, spare capacity, and what decoding adds.
    pub fn set_buffered(&self, bytes: usize) -> Result<(), EtcdError> {
        let bytes = bytes.saturating_sub(ceiling::PREPAID_BYTES);
        let before = self.buffered.load(Ordering::Acquire);
        self.all.recharge(&self.connection, before, bytes, Priority::Request)?;
        self.buffered.store(bytes, Ordering::Release);
        Ok(())
    }

    /// The most that [`Self::set_buffered`] accepts on an otherwise idle member.
    pub fn buffered_max(&self) -> usize {
        self.all.ceiling.request_max()
    }

    /// Charges the caller for buffers and tasks that last as long as the call.
    pub fn keep_for_call(&self, bytes: usize) -> Result<(), EtcdError> {
        self.all
            .recharge(&self.connection, 0, bytes, Priority::Request)
            .or(Err(EtcdError::Busy))?;
        self.kept.fetch_add(bytes, Ordering::AcqRel);
        Ok(())
    }

    /// Charges the caller for state that has its own lifetime, such as a watcher.
    pub fn keep(&self, bytes: usize) -> Result<Charge, EtcdError> {
        let mut charge = Charge::new(self.all.clone(), self.connection.clone(), Priority::State);
        charge.resize(bytes).map(|()| charge).or(Err(EtcdError::Busy))
    }

    /// Charges a part of the request to the tenant, if its share allows it. Promises do not count here, since
    /// each of its connections gets one.
    fn charge_request(&self, tenant: &TenantPart, bytes: usize) -> bool {
        let own = self.request.load(Ordering::Acquire);
        let others = tenant.account.requests.in_class_of(own + bytes).saturating_sub(own);
        let has_room = self.all.used() <= self.all.bytes_max / 2
            || others <= self.all.left() / TENANT_SHARE
            || tenant.account.is_alone();
        if has_room {
            tenant.resize_request(own, own + bytes);
            tenant.note_progress();
        }
        has_room
    }

    #[cold]
    fn note_shortage(&self) {
        let tenant = self.connection.tenant.as_ref();
        let held = tenant.map_or_else(|| self.connection.bytes(), |it| it.account.bytes());
        if held < self.all.soft_max / HEAVY_SHARE {
            self.all.has_shortage.store(true, Ordering::Release);
        }
    }

    fn is_promised(&self, bytes: usize) -> bool {
        let whole = self.connection.tenant.as_ref().map_or(&self.connection, |it| &it.whole);
        let ConnectionMemory { requests, promised, .. } = &**whole;
        requests.load(Ordering::Acquire) + bytes <= promised.load(Ordering::Acquire)
            && self.all.left() >= bytes + self.all.bytes_max / UNPROMISED
    }

    /// Whether the response may grow to `bytes`.
    fn has_room(&self, bytes: usize) -> bool {
        let own = self.response.load(Ordering::Acquire);
        let more = bytes.saturating_sub(CALL_BYTES + own);
        if more == 0 {
            return true;
        }
        let Budget { bytes_max, soft_max, .. } = *self.all;
        let is_small = bytes <= SMALL_BYTES_MAX;
        let (all, spared, share) = match is_small {
            true => (bytes_max.min(self.all.ceiling.responses_max()), 0, SMALL_SHARE),
            false => (soft_max, soft_max / SPARED, LARGE_SHARE),
        };
        let ignored =
            if self.is_stream { 0 } else { self.connection.streams.load(Ordering::Acquire) };
        let responses = self.connection.responses.load(Ordering::Acquire).saturating_sub(ignored);
        let others = responses.saturating_sub(own);
        if let Some(account) = self.connection.account().filter(|it| it.anonymous.is_some()) {
            return is_small && others == 0
                || account.bytes() + more <= self.all.ceiling.anonymous_max();
        }

        // Under a memory limit, requests may take more than `all`, and must not stop all reads then.
        let (all_requests, all_responses) = self.all.usage();
        let all_requests = if all < bytes_max { all_requests.min(all / 4) } else { all_requests };
        let used = (all_requests + all_responses).saturating_sub(ignored);
        let left = all.saturating_sub(used + spared);
        if let Some(tenant) = &self.connection.tenant
            && used > all / 2
        {
            let held = tenant.account.responses.in_class_of(own + more);
            if held.saturating_sub(own + ignored) > left / TENANT_SHARE {
                return false;
            }
        }

        if is_small && others == 0 {
            return true;
        }
        let share_bytes = left / share;
        if others == 0 || (more > share_bytes && others <= share_bytes / 2) {
            // One response may exceed the connection's share, or no client could ever read it.
            return more <= left / 2 || used <= all / 2;
        }
        responses.saturating_add(more) <= share_bytes && self.is_within_share(more, responses)
    }

    fn queue(&self) -> &Queue {
        if self.is_stream { &self.connection.stream_queue } else { &self.connection.unary_queue }
    }

    /// Reserves memory for a response that is not made yet, if it need not wait.
    pub fn try_expect(&self, bytes: usize) -> bool {
        // Large responses take turns; small ones pass them.
        let is_next = bytes <= SMALL_BYTES_MAX || self.queue().turn.try_lock().is_ok();
        is_next && self.expect_if_room(bytes)
    }

    /// Reserves memory for a response that is not made yet. Waits until clients have read others.
    pub async fn expect(&self, bytes: usize) {
        if self.try_expect(bytes) {
            return;
        }
        let _first = self.queue().turn.lock().await;
        while !self.expect_if_room(bytes) {
            self.note_shortage();
            let _ = tokio::time::timeout(RECHECK, self.queue().released.notified()).await;
        }
    }

    /// Replaces what was expected, for a response that turns out to be sent in pages. It waits only if
    /// nothing was reserved yet: calls that hold memory must not wait for each other.
    #[doc(hidden)]
    pub async fn expect_instead(&self, bytes: usize) {
        if self.expected.load(Ordering::Acquire) == 0 {
            self.expect(bytes).await;
        }
        self.expected.store(bytes, Ordering::Release);
        self.hold(0);
    }

    fn expect_if_room(&self, bytes: usize) -> bool {
        if bytes <= CALL_BYTES {
            return true;
        }
        // An estimate may be far too high, and must not take all memory from other clients.
        let bytes = bytes.min(self.all.soft_max / (SHARE + 1));
        let has_room = self.has_room(bytes);
        if has_room {
            self.expected.fetch_max(bytes, Ordering::AcqRel);
            self.hold(0);
        }
        has_room
    }

    /// Counts a response that is made, in place of what was expected. False if it has no room.
    pub fn answer(&self, bytes: usize) -> bool {
        let expected = self.expected.swap(0, Ordering::AcqRel);
        let has_room = bytes / 2 <= expected
            || self.has_room(bytes)
            || self.is_within_share(bytes, usize::MAX)
                && self.all.fits_response(&self.connection, bytes);
        self.hold(if has_room { bytes } else { 0 });
        if !has_room {
            self.note_shortage();
        }
        has_room
    }

    /// Sets the bytes of the response that are in memory. The call's fixed cost covers a short one.
    pub fn hold(&self, bytes: usize) {
        if let Some(tenant) = &self.connection.tenant
            && bytes > 0
        {
            tenant.note_progress();
        }

        let held = bytes.max(self.expected.load(Ordering::Acquire)).saturating_sub(CALL_BYTES);
        if held == self.response.load(Ordering::Acquire) {
            return;
        }
        let before = self.response.swap(held, Ordering::AcqRel);
        for counter in [&self.connection.responses, &self.all.used, &self.all.responses] {
            counter.fetch_add(held.wrapping_sub(before), Ordering::AcqRel);
        }
        if let Some(tenant) = &self.connection.tenant {
            tenant.account.responses.resize(before, held);
        }
        if self.is_stream {
            self.connection.streams.fetch_add(held.wrapping_sub(before), Ordering::AcqRel);
        }
        if held < before {
            self.connection.unary_queue.released.notify_one();
            self.connection.stream_queue.released.notify_one();
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        *self.expected.get_mut() = 0;
        self.hold(0);
        let charged = *self.buffered.get_mut() + *self.kept.get_mut();
        self.all.move_charge(&self.connection, charged, 0);

        let request = *self.request.get_mut();
        self.all.move_held(&self.connection, request, 0);
        if let Some(tenant) = &self.connection.tenant {
            tenant.resize_request(request, 0);
        }
        for counter in [&self.connection.requests, &self.all.used] {
            counter.fetch_sub(request, Ordering::AcqRel);
        }
    }
}

/// Counts the memory of calls, and gives each its [`Reservation`] among its extensions.
#[derive(Clone, Debug)]
pub struct MemoryLimitLayer {
    all: Arc<Budget>,
}

impl Default for MemoryLimitLayer {
    /// One limit that all listeners of a server share.
    fn default() -> Self {
        let ceiling = Ceiling::of(drystone_config::hard_memory_limit());
        Self { all: Budget::under(ceiling, ALL_BYTES_MAX, drystone_config::scaled(ALL_BYTES_MAX)) }
    }
}

impl MemoryLimitLayer {
    /// The memory that calls take, and the limit.
    pub fn bytes(&self) -> (usize, usize) {
        (self.all.used(), self.all.bytes_max)
    }

    /// The memory that counts toward the ceiling, and the ceiling.
    pub fn client_bytes(&self) -> (usize, usize) {
        (self.all.below_ceiling(), self.all.ceiling.bytes)
    }

    /// An empty charge for a buffer with received data.
    pub fn buffer(&self, connection: &ConnectionInfo) -> Charge {
        Charge::new(self.all.clone(), connection.memory.clone(), Priority::Request)
    }

    /// If a client that holds little has lacked memory since this was last asked: the bytes from which
    /// another client counts as a cause.
    pub fn take_shortage(&self) -> Option<usize> {
        let is_short = self.all.has_shortage.swap(false, Ordering::AcqRel)
            && self.all.used() > self.all.soft_max / 2;
        is_short.then_some(self.all.soft_max / HEAVY_SHARE)
    }

    pub fn uploads(&self, connection: &ConnectionInfo) -> Uploads {
        Uploads { all: self.all.clone(), connection: connection.memory.clone() }
    }

    /// Reserves the memory of a unary call whose request is complete; `None` if there is too little.
    pub fn reserve(&self, connection: &ConnectionInfo, bytes: usize) -> Option<Arc<Reservation>> {
        Reservation::begin(&self.all, connection.memory.clone(), bytes, false)
    }
}

impl<S> Layer<S> for MemoryLimitLayer {
    type Service = MemoryLimit<S>;

    fn layer(&self, inner: S) -> MemoryLimit<S> {
        MemoryLimit { inner, all: self.all.clone() }
    }
}

/// See [`MemoryLimitLayer`].
#[derive(Clone, Debug)]
pub struct MemoryLimit<S> {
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

    fn call(&mut self, mut request: Request<Body>) -> Answer {
        let connection = request.extensions().get::<ConnectionInfo>();
        let connection = connection.map(|known| known.memory.clone()).unwrap_or_default();
        let is_stream = RESPONSE_STREAMS.contains(&request.uri().path());
        let Some(reservation) =
            Reservation::begin(&self.all, connection, head_bytes(&request), is_stream)
        else {
            let refusal = Status::from(EtcdError::Busy).into_http();
            return Box::pin(std::future::ready(Ok(refusal)));
        };
        request.extensions_mut().insert(reservation.clone());
        let is_summed = !REQUEST_STREAMS.contains(&request.uri().path());
        let request = request
            .map(|body| Body::new(CountedRequest::new(body, reservation.clone(), is_summed)));
        let answer = self.inner.call(request);
        Box::pin(async move {
            let Ok(answer) = answer.await;
            Ok(counted_response(answer, reservation))
        })
    }
}

/// Counts a response until the client has read it, or refuses it.
pub fn counted_response(answer: Response<Body>, reservation: Arc<Reservation>) -> Response<Body> {
    if answer.body().is_end_stream() {
        return answer;
    }
    let (parts, body) = answer.into_parts();
    // A body that is made while it is sent keeps what was expected.
    let buffered = buffered_bytes(&body);
    if buffered > 0 && !reservation.answer(buffered) {
        return Status::unavailable(UNREAD_RESPONSES).into_http();
    }
    Response::from_parts(parts, Body::new(CountedBody::new(body, reservation)))
}

/// The cost of a call before its body arrives.
pub fn head_bytes(request: &Request<Body>) -> usize {
    let headers = request.headers().iter();
    let headers: usize = headers
        .map(|(name, value)| name.as_str().len() + value.len() + HEADER_OVERHEAD_BYTES)
        .sum();
    CALL_BYTES + request.uri().path().len() + headers
}

#[cfg(test)]
mod tenant_tests;
#[cfg(test)]
mod tests;
