//! One endpoint and its connections.

mod health;

pub(super) use health::Attempt;

use std::sync::Arc;
use std::time::Duration;

use drystone_net::Progress;
use http::Uri;
use http::uri::Scheme;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;

use super::observed::ObservedStream;
use crate::config::WINDOW_BYTES_MAX;
use crate::error::{Cause, Failure};
use crate::{Config, Dial, Endpoint, FlowControl, Timeouts};
use drystone_types::text::with_sources;
use health::Health;

pub(super) type Sender = http2::SendRequest<Body>;

/// The most streams on a connection for streams. Proxies often allow 100.
const STREAMS_MAX: usize = 64;
/// How long a new stream of renewals waits for their connection. With a TTL of 2 s, it has 1.3 s.
const RENEWAL_CONNECTION_WAIT_MAX: Duration = Duration::from_millis(1_100);

/// A stream's place on its connection, which is free again when this is dropped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot(Arc<()>);

impl Slot {
    /// The streams of the connection, which holds a clone itself.
    fn taken(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// Which of the two lasting connections to an endpoint is meant. A request waits until the earlier ones
/// of its connection are sent, and a renewal must not wait for uploads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    Calls,
    Renewals,
}

/// One endpoint and the connections to it.
#[derive(Debug)]
pub(crate) struct Node {
    health: Health,
    pub(super) endpoint: Endpoint,
    dial: Arc<dyn Dial>,
    pub(super) timeouts: Timeouts,
    windows: FlowControl,
    /// Whether requests have the scheme `https`, by which servers recognise secure ones.
    secure: bool,
    calls: Connection,
    renewals: Connection,
    /// Is cancelled once renewals need a connection of their own.
    uploaded: CancellationToken,
    /// Why the endpoint failed since its last response. A new connection does not clear it, because
    /// the server may still refuse that.
    last_error: Arc<Mutex<Option<Failure>>>,
    /// Lasts until the first connection has received something, or has ended.
    silence: CancellationToken,
    /// The connections for streams, and the lock for adding one.
    for_streams: Mutex<Vec<(Sender, Slot)>>,
    adding: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Connection {
    state: Mutex<State>,
    /// Held while connecting, so that many concurrent calls open only one connection.
    connecting: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    live: Option<Sender>,
    failures: u32,
    retry_at: Option<Instant>,
}

/// Shortest and longest delay before an endpoint that failed is tried again in the background.
const DOWN_MIN: Duration = Duration::from_millis(50);
const DOWN_MAX: Duration = Duration::from_secs(2);

impl Node {
    pub(super) fn new(endpoint: Endpoint, config: &Config, dial: Arc<dyn Dial>) -> Arc<Node> {
        Arc::new(Node {
            secure: endpoint.is_secure(config.tls.is_some()),
            endpoint,
            dial,
            timeouts: config.timeouts,
            windows: config.windows,
            calls: Connection::default(),
            renewals: Connection::default(),
            uploaded: CancellationToken::new(),
            last_error: Arc::default(),
            silence: CancellationToken::new(),
            for_streams: Mutex::default(),
            adding: tokio::sync::Mutex::default(),
            health: Health::default(),
        })
    }

    fn connection(&self, lane: Lane) -> &Connection {
        match lane {
            Lane::Calls => &self.calls,
            Lane::Renewals => &self.renewals,
        }
    }

    pub(super) fn connect_in_background(self: &Arc<Self>, lane: Lane) {
        if self.connection(lane).connecting.try_lock().is_ok() {
            let node = self.clone();
            tokio::spawn(async move { node.connect(lane).await.map(drop) });
        }
    }

    /// Opens the connection for renewals as soon as it is needed, so that it is ready for the next one.
    pub(crate) async fn prepare_for_renewals(self: Arc<Self>) {
        self.uploaded.cancelled().await;
        self.connect_in_background(Lane::Renewals);
    }

    /// The connection for renewals, if it is open. Otherwise opens it in the background, if it is needed.
    pub(crate) fn renewal_connection(self: &Arc<Self>) -> Option<Sender> {
        let live = self.live(Lane::Renewals);
        if live.is_none() && self.uploaded.is_cancelled() {
            self.connect_in_background(Lane::Renewals);
        }
        live
    }

    /// Like [`Node::renewal_connection`], but waits briefly for the first attempt to open it. A server at
    /// its limit may leave each one unanswered.
    pub(super) async fn connect_for_renewals(self: &Arc<Self>) -> Option<Sender> {
        let live = self.renewal_connection();
        let has_failed = self.renewals.state.lock().failures > 0;
        if live.is_some() || has_failed || !self.uploaded.is_cancelled() {
            return live;
        }

        // In a task, so that the attempt outlasts the wait.
        let node = self.clone();
        let attempt = tokio::spawn(async move { node.connect(Lane::Renewals).await });
        tokio::time::timeout(RENEWAL_CONNECTION_WAIT_MAX, attempt).await.ok()?.ok()?.ok()
    }

    pub(super) fn live(&self, lane: Lane) -> Option<Sender> {
        let mut state = self.connection(lane).state.lock();
        state.live.take_if(|sender| sender.is_closed());
        state.live.clone()
    }

    /// Records that a connection has failed a request, and forgets it if it is closed.
    pub(super) fn request_failed(&self, lane: Lane) {
        self.live(lane);
        // A server at its limit closes new connections. Renewals then use the one that it has accepted.
        if lane == Lane::Renewals {
            self.renewals.state.lock().retry_at = Some(Instant::now() + DOWN_MAX);
        }
    }

    /// Makes later calls connect again. Running calls go on.
    pub(crate) fn forget_connections(&self) {
        self.calls.state.lock().live = None;
        self.renewals.state.lock().live = None;
        self.for_streams.lock().clear();
    }

    /// A connection for streams that has room; `None` if none can be opened.
    pub(super) async fn stream_slot(&self) -> Option<(Sender, Slot)> {
        let find = async {
            let _one_at_a_time = self.adding.lock().await;
            if let Some(free) = self.free_slot() {
                return Ok(free);
            }
            // The windows of the streams limit the memory. They must not fill that of the connection.
            let stream_bytes = self.windows.stream_bytes.min(WINDOW_BYTES_MAX >> 9);
            let windows = FlowControl { stream_bytes, connection_bytes: WINDOW_BYTES_MAX };
            let new = (self.open(windows, &self.silence).await?, Slot::default());
            self.for_streams.lock().push(new.clone());
            Ok::<_, Failure>(new)
        };
        let found = drystone_net::timeout(self.timeouts.connect, find).await;
        found.ok().and_then(Result::ok).or_else(|| {
            self.suspect();
            None
        })
    }

    /// Also closes all unused connections but one.
    fn free_slot(&self) -> Option<(Sender, Slot)> {
        let mut all = self.for_streams.lock();
        let mut spare = true;
        all.retain(|(sender, slot)| {
            !sender.is_closed() && (slot.taken() > 0 || std::mem::take(&mut spare))
        });
        all.iter().find(|(_, slot)| slot.taken() < STREAMS_MAX).cloned()
    }

    pub(super) fn allow_reconnect(&self) {
        self.calls.state.lock().retry_at = None;
    }

    pub(super) fn is_down(&self, lane: Lane) -> bool {
        self.connection(lane).state.lock().retry_at.is_some_and(|at| Instant::now() < at)
    }

    pub(super) fn last_error(&self) -> Option<Failure> {
        let Failure { message, cause } = self.last_error.lock().clone()?;
        Some(Failure { message: format!("{}: {message}", self.endpoint), cause })
    }

    pub(super) fn answered(&self) {
        *self.last_error.lock() = None;
    }

    pub(super) fn uri(&self, given: &Uri) -> Uri {
        let mut parts = http::uri::Parts::default();
        let scheme = if self.secure { Scheme::HTTPS } else { Scheme::HTTP };
        parts.scheme = Some(scheme);
        parts.authority = Some(self.endpoint.authority().clone());
        parts.path_and_query = given.path_and_query().cloned();
        Uri::from_parts(parts).unwrap_or_else(|_| given.clone())
    }

    pub(super) fn lost(&self, cause: hyper::Error) -> Status {
        let message = with_sources(&cause);
        let cause: Cause = Arc::new(cause);
        // An earlier error, such as an alert, tells more than the end of a request.
        self.last_error.lock().get_or_insert(Failure { message, cause: Some(cause.clone()) });

        let mut status = Status::unavailable(format!("{}", self.endpoint));
        status.set_source(cause);
        status
    }

    pub(super) async fn connect(&self, lane: Lane) -> Result<Sender, ()> {
        let connection = self.connection(lane);
        let _one_at_a_time = connection.connecting.lock().await;
        if let Some(sender) = self.live(lane) {
            return Ok(sender);
        }
        if self.is_down(lane) {
            return Err(());
        }
        let opening = async {
            if lane == Lane::Calls {
                return self.open(self.windows, &self.silence).await;
            }
            // The system accepts connections also for a server that takes no more. Renewals must not
            // leave a connection that works for such a one.
            let silence = CancellationToken::new();
            let sender = self.open(self.windows, &silence).await?;
            silence.cancelled().await;
            Ok(sender)
        };
        let opened = drystone_net::timeout(self.timeouts.connect, opening).await;
        let mut state = connection.state.lock();
        match opened.unwrap_or_else(|_| Err(Failure::text("connecting took too long"))) {
            Ok(sender) => {
                // A member at its limit closes new connections at once. Renewals can do without this one.
                let retry_at = (lane == Lane::Renewals).then(|| Instant::now() + DOWN_MAX);
                *state = State { live: Some(sender.clone()), retry_at, ..State::default() };
                Ok(sender)
            }
            Err(failure) => {
                let wait = DOWN_MIN.saturating_mul(1 << state.failures.min(16)).min(DOWN_MAX);
                state.failures = state.failures.saturating_add(1);
                state.retry_at = Some(Instant::now() + wait);
                tracing::debug!(endpoint = %self.endpoint, message = %failure.message, "cannot connect");
                *self.last_error.lock() = Some(failure);
                Err(())
            }
        }
    }

    /// Connects, and waits for the server's first bytes.
    pub(super) async fn responds(&self) -> bool {
        self.connect(Lane::Calls).await.is_ok()
            && tokio::time::timeout(self.timeouts.connect, self.silence.cancelled()).await.is_ok()
    }

    /// Cancels `silence` when the connection has received something, or has ended.
    async fn open(
        &self,
        windows: FlowControl,
        silence: &CancellationToken,
    ) -> Result<Sender, Failure> {
        let stream = self.dial.dial(&self.endpoint).await.map_err(Failure::new)?;
        let stream = ObservedStream {
            stream,
            last_error: self.last_error.clone(),
            silence: Some(silence.clone().drop_guard()),
            uploaded_bytes: 0,
            uploaded: self.uploaded.clone(),
        };
        let (stream, progress) = Progress::track(stream);

        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(progress.stall_timer())
            .initial_stream_window_size(windows.stream_bytes)
            .initial_connection_window_size(windows.connection_bytes)
            .keep_alive_interval(self.timeouts.keepalive_interval_checked())
            .keep_alive_timeout(self.timeouts.keepalive_answer)
            .handshake::<_, Body>(TokioIo::new(stream))
            .await
            .map_err(Failure::new)?;
        let endpoint = self.endpoint.clone();
        // Ends when the server closes the connection, or when the last sender is dropped.
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%endpoint, %error, "connection ended");
            }
        });
        Ok(sender)
    }
}
