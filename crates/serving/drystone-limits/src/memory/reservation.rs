//! The memory of one connection or call.

use super::ledger::{Id, Refused, SMALL_BYTES_MAX};
use super::{Demand, Kind, Memory, Payer};
use crate::admission::network;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use futures::FutureExt as _;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::mem::DropGuard;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Waker;
use std::time::Duration;

/// What an idle connection was measured to take: its task and its tables.
const CONNECTION_BYTES: usize = 9 << 10;
/// Its TLS session.
const TLS_BYTES: usize = 7 << 10;
/// The two buffers that hyper keeps for each HTTP/1 connection.
const HTTP1_BYTES: usize = 16 << 10;
/// How often a watcher that is waiting for memory tries again.
const RETRY: Duration = Duration::from_millis(50);
/// The part of each buffer that a call's fixed cost covers. So an open stream can always receive and send a short
/// message, such as a renewal, and does not touch the ledger for it.
pub(super) const PREPAID_BYTES: usize = 1 << 10;

/// See the module. Its memory is released on drop.
#[derive(Debug)]
pub struct Reservation {
    pub memory: Arc<Memory>,
    pub(super) id: Id,
    pub demand: Demand,
    /// That of [`Payer::Anonymous`].
    refusal: Option<EtcdError>,
    is_identified: AtomicBool,
    /// A single request. It only grows.
    request: AtomicUsize,
    /// The sum of the buffers for a stream of requests.
    pub(super) buffered: AtomicUsize,
    pub(super) response: Mutex<Response>,
    pub(super) upload: Mutex<Upload>,
    /// What a connection has set aside for data that is in flight.
    credit: AtomicUsize,
    connection: Option<Arc<Self>>,
}

/// How far a request has come, for a transport that can hold it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upload {
    /// A long upload that has memory for all of its length.
    Admitted,
    Waiting,
    /// It needs no memory in advance: it is short, of unknown length, or a stream of requests.
    Open,
    /// It has not begun, or is complete.
    Idle,
}

/// A response is charged for what was expected, or for what is in memory if that is more. The memory of its request
/// counts toward that.
#[derive(Debug, Default)]
pub(super) struct Response {
    pub(super) expected: usize,
    /// What the transport has taken from the body.
    pub(super) sending: usize,
    /// The body, while it waits for the transport to let go of that.
    pub(super) paused: Option<Waker>,
    charged: usize,
}

impl Memory {
    /// The reservation of a new connection, or `None` if there is no room. It counts with TLS until
    /// [`Reservation::settle`]. A Unix socket has no `address`.
    pub fn connect(self: &Arc<Self>, address: Option<SocketAddr>) -> Option<Arc<Reservation>> {
        let (name, network) = match address {
            Some(address) => (address.to_string(), network(address.ip()).to_string()),
            None => ("a Unix socket".to_owned(), "Unix sockets".to_owned()),
        };
        let connection = self.open(&name);
        self.with(|ledger| ledger.assign_to_address(connection.id, network.into()));
        connection.try_add(Kind::Connection, CONNECTION_BYTES + TLS_BYTES).ok().map(|()| connection)
    }

    /// An empty reservation that is its own holder.
    pub fn open(self: &Arc<Self>, name: &str) -> Arc<Reservation> {
        let id = self.with(|ledger| ledger.open_connection(name.into()));
        let demand = Demand::of("", &Default::default());
        Reservation::new(self.clone(), id, demand, &Payer::Connection, None)
    }
}

impl Reservation {
    fn new(
        memory: Arc<Memory>,
        id: Id,
        demand: Demand,
        payer: &Payer,
        connection: Option<Arc<Self>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            memory,
            id,
            demand,
            refusal: if let Payer::Anonymous(refusal) = payer { Some(*refusal) } else { None },
            is_identified: matches!(payer, Payer::User(_)).into(),
            request: 0.into(),
            buffered: 0.into(),
            response: Mutex::default(),
            upload: Mutex::new(Upload::Idle),
            credit: 0.into(),
            connection,
        })
    }

    /// Charges a connection from [`Memory::connect`] for the protocols that it turned out to use.
    pub fn settle(&self, is_secure: bool, is_http2: bool) -> Result<(), EtcdError> {
        if !is_secure {
            self.replace(Kind::Connection, TLS_BYTES, 0);
        }
        if is_http2 { Ok(()) } else { self.try_add(Kind::Connection, HTTP1_BYTES) }
    }

    /// Makes a connection count for its user instead of its address. False if the user has its share already, so that
    /// the connection must not stay open.
    #[must_use]
    pub fn assign_to(&self, user: &Arc<str>) -> bool {
        self.memory.with(|ledger| ledger.assign_to_user(self.id, user))
    }

    /// Opens a call on this connection. It holds nothing until [`Self::begin`].
    pub fn call(self: &Arc<Self>, payer: &Payer, demand: Demand) -> Arc<Self> {
        let id = self.memory.with(|ledger| ledger.open_call(self.id, payer));
        Self::new(self.memory.clone(), id, demand, payer, Some(self.clone()))
    }

    /// Charges for the call itself, and for what it already has of its request.
    pub fn begin(&self, body_bytes: usize) -> Result<(), EtcdError> {
        self.try_add(self.demand.kind, self.demand.head_bytes + body_bytes)
    }

    /// For a download that has its own rule for slow clients, and cannot be resumed. It counts as stalled much later.
    pub fn allow_pauses(&self) {
        self.memory.with(|ledger| ledger.allow_pauses(self.id));
    }

    pub fn upload(&self) -> Upload {
        *self.upload.lock()
    }

    /// Sets aside so many bytes for data that the client sends before it learns that its uploads must wait.
    pub fn set_credit(&self, bytes: usize) {
        let old = self.credit.load(Ordering::Acquire);
        if bytes > old && self.try_add(Kind::Call, bytes - old).is_err() {
            return;
        }
        self.credit.store(bytes, Ordering::Release);
        self.replace(Kind::Call, old.max(bytes), bytes);
    }

    pub fn is_identified(&self) -> bool {
        self.is_identified.load(Ordering::Acquire)
    }

    /// Moves the call to a user that this member did not know when the call began.
    pub fn identify(&self, user: &str) {
        if !self.is_identified.swap(true, Ordering::AcqRel) {
            self.memory.with(|ledger| ledger.identify(self.id, &user.into()));
        }
    }

    fn refusal(&self) -> EtcdError {
        // Clients do not log in when a stream fails, but they open it again after this error.
        let is_retried = self.is_identified() || self.demand.has_request_stream;
        self.refusal.filter(|_| !is_retried).unwrap_or(EtcdError::Busy)
    }

    fn try_add(&self, kind: Kind, bytes: usize) -> Result<(), EtcdError> {
        self.memory.with(|ledger| ledger.try_add(self.id, kind, bytes)).or(Err(self.refusal()))
    }

    /// Records a change without asking.
    #[inline]
    fn replace(&self, kind: Kind, old: usize, new: usize) {
        if new > old {
            self.memory.with(|ledger| ledger.add(self.id, kind, new - old));
        } else if new < old {
            self.memory.with(|ledger| ledger.release(self.id, kind, old - new));
        }
    }

    async fn wait_for(&self, kind: Kind, bytes: usize) -> Result<(), EtcdError> {
        let ticket = self.memory.with(|ledger| ledger.add_or_wait(self.id, kind, bytes));
        let Some(ticket) = ticket.or(Err(self.refusal()))? else { return Ok(()) };

        // A call that is canceled leaves the line.
        let waiting = DropGuard::new(ticket, |ticket| {
            self.memory.with(|ledger| ledger.cancel(self.id, ticket, kind, bytes));
        });
        poll_fn(|cx| self.memory.with(|ledger| ledger.poll_served(ticket, cx.waker()))).await;
        DropGuard::dismiss(waiting);
        Ok(())
    }

    /// Charges the call for buffers and tasks that last as long as it does.
    pub fn keep_for_call(&self, bytes: usize) -> Result<(), EtcdError> {
        // The gateway calls its service after the upload, which must not be lost for a few more bytes.
        let kind = self.demand.kind;
        self.try_add(if kind == Kind::Call { Kind::InFlight } else { kind }, bytes)
    }

    /// An empty charge for something that has its own lifetime.
    pub fn charge(self: &Arc<Self>, kind: Kind) -> Charge {
        Charge { call: self.clone(), kind, bytes: 0, is_buffer: false }
    }

    /// An empty charge for one layer's view of the request.
    pub fn buffer(self: &Arc<Self>) -> Charge {
        let kind = if self.demand.is_watch { Kind::Input } else { self.demand.kind };
        Charge { call: self.clone(), kind, bytes: 0, is_buffer: true }
    }

    /// Waits until there is room for the whole of an upload.
    pub(super) async fn admit(&self, length: usize) -> Result<Upload, EtcdError> {
        // The eighth is for decoding, so that a usual request needs nothing more once it is admitted.
        let bytes = self.demand.of_message(length) + length / 8;
        let more = self.uncovered(bytes);
        if more > 0 {
            // A lock's request lasts as long as the lock is contended, so nobody may wait behind it.
            match self.demand.kind {
                Kind::Call => self.wait_for(Kind::Call, more).await?,
                kind => self.try_add(kind, more)?,
            }
            // More of it may have arrived during the wait.
            let needed = self.uncovered(bytes);
            self.request.fetch_add(needed, Ordering::AcqRel);
            self.replace(self.demand.kind, more, needed);
        }

        // Anonymous callers must get no credit, which their cap would not cover.
        let is_long = length > SMALL_BYTES_MAX && (self.refusal.is_none() || self.is_identified());
        Ok(if is_long { Upload::Admitted } else { Upload::Open })
    }

    /// The part of a request or a response that the call's fixed cost and its request do not pay for.
    fn uncovered(&self, bytes: usize) -> usize {
        bytes.saturating_sub(PREPAID_BYTES + self.request.load(Ordering::Acquire))
    }

    /// Makes sure that the request is charged at least this much. All layers hold the same bytes in turn.
    pub fn cover_request(&self, bytes: usize) -> Result<(), EtcdError> {
        let more @ 1.. = self.uncovered(bytes) else { return Ok(()) };
        let connection = self.connection.as_deref().unwrap_or(self);
        let is_in_flight = matches!(self.upload(), Upload::Idle | Upload::Waiting);

        if !is_in_flight || self.demand.kind != Kind::Call {
            self.try_add(self.demand.kind, more)?;
        } else if let Some(rest) = connection.credit.load(Ordering::Acquire).checked_sub(more) {
            self.replace(Kind::Call, 0, more);
            connection.set_credit(rest);
        } else {
            self.try_add(Kind::InFlight, more)?;
        }
        self.request.fetch_add(more, Ordering::AcqRel);
        Ok(())
    }

    /// The charge for a response of this length, and what of it is not charged yet.
    fn missing(&self, length: usize) -> (usize, usize) {
        let bytes = self.demand.of_message(length);
        (bytes, self.uncovered(bytes).saturating_sub(self.response.lock().charged))
    }

    /// Reserves memory for a response that is not made yet, if that needs no waiting.
    pub fn try_expect(&self, length: usize) -> bool {
        length <= PREPAID_BYTES || self.expect(length).now_or_never() == Some(Ok(()))
    }

    /// Waits until there is room for a response that is not made yet. It replaces what was expected before.
    pub async fn expect(&self, length: usize) -> Result<(), EtcdError> {
        // An estimate may be far too high, and must not take all memory from other clients.
        let (bytes, more) = self.missing(length.min(self.memory.limit / 4));
        if more > 0 {
            self.wait_for(Kind::Response, more).await?;
        }
        self.update_response(more, |response| response.expected = bytes);
        Ok(())
    }

    /// Releases what was expected, for a call that continues.
    pub fn expect_nothing(&self) {
        self.update_response(0, |response| response.expected = 0);
    }

    /// Charges for a response that is made, in place of what was expected.
    pub fn answer(&self, length: usize, kind: Kind) -> Result<(), EtcdError> {
        if length <= PREPAID_BYTES {
            return Ok(());
        }

        let (bytes, more) = self.missing(length);
        // Reading again would cost more than the error of a reasonable estimate.
        let more = if more <= bytes / 2 { 0 } else { more };
        if more > 0 {
            self.try_add(kind, more)?;
        }
        // A call that continues would return its overdraft with the first byte that it releases.
        let kept = if self.demand.kind == Kind::Call { 0 } else { self.response.lock().expected };
        self.update_response(more, |response| response.expected = bytes.max(kept));
        Ok(())
    }

    /// Changes the response, for which `granted` more bytes are in the ledger already.
    pub(super) fn update_response(&self, granted: usize, change: impl FnOnce(&mut Response)) {
        let mut response = self.response.lock();
        change(&mut response);
        let bytes = self.uncovered(response.expected.max(response.sending));
        let old = std::mem::replace(&mut response.charged, bytes);
        self.replace(Kind::Response, old + granted, bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.with(|ledger| ledger.close(self.id));
    }
}

/// Memory that counts for a call until this is dropped.
#[derive(Debug)]
pub struct Charge {
    call: Arc<Reservation>,
    kind: Kind,
    bytes: usize,
    is_buffer: bool,
}

impl Charge {
    /// Fails only if it grows, and is unchanged then.
    #[inline]
    pub fn resize(&mut self, bytes: usize) -> Result<(), EtcdError> {
        if self.is_buffer && !self.call.demand.has_request_stream {
            return self.call.cover_request(bytes);
        }

        let bytes = bytes.saturating_sub(if self.is_buffer { PREPAID_BYTES } else { 0 });
        if bytes > self.bytes {
            self.call.try_add(self.kind, bytes - self.bytes)?;
        } else {
            self.call.replace(self.kind, self.bytes, bytes);
        }
        if self.is_buffer {
            self.call.buffered.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::AcqRel);
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Grows, and waits while the shortage is due to requests and responses, which end. It takes no place in their
    /// line, where it would stay forever if lasting memory grew meanwhile.
    pub async fn grow_when_free(&mut self, bytes: usize) -> Result<(), EtcdError> {
        assert!(!self.is_buffer, "a buffer cannot wait");
        let Self { call, kind, .. } = self;
        while let Err(refused) = call.memory.with(|ledger| ledger.try_add(call.id, *kind, bytes)) {
            if refused != Refused::Busy {
                return Err(call.refusal());
            }
            tokio::time::sleep(RETRY).await;
        }
        self.bytes += bytes;
        Ok(())
    }

    /// Grows a refused pin on the large overdraft, if the stream can get it. That ends when `last_event` is dropped.
    pub fn oversize(&mut self, bytes: usize, last_event: &mut Bytes) -> Result<(), EtcdError> {
        let mut oversized = self.call.charge(Kind::Oversized);
        oversized.resize(bytes - self.bytes)?;
        self.set(bytes);
        *last_event = oversized.owning(last_event.clone());
        Ok(())
    }

    /// [`Self::resize`] for memory that is already in use.
    pub fn set(&mut self, bytes: usize) {
        assert!(!self.is_buffer, "a buffer can be refused");
        self.call.replace(self.kind, std::mem::replace(&mut self.bytes, bytes), bytes);
    }

    /// [`Self::set`] for a new charge.
    #[must_use]
    pub fn of(mut self, bytes: usize) -> Self {
        self.set(bytes);
        self
    }

    /// Bytes that keep this charge for as long as they exist.
    pub fn owning(self, data: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        Bytes::from_owner(Owner { data, _guard: self })
    }

    pub fn memory(&self) -> &Memory {
        &self.call.memory
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0).expect("only growth is refused");
    }
}

/// Data that keeps its `guard` until the last reference to it is dropped.
pub(super) struct Owner<D, G> {
    pub(super) data: D,
    pub(super) _guard: G,
}

impl<D: AsRef<[u8]>, G> AsRef<[u8]> for Owner<D, G> {
    fn as_ref(&self) -> &[u8] {
        self.data.as_ref()
    }
}
