//! One endpoint and its connection.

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
use crate::{Config, Dial, Endpoint, Timeouts, Windows};
use drystone_types::text::with_sources;
use health::Health;

pub(super) type Sender = http2::SendRequest<Body>;

/// The most streams on a connection for streams. Proxies often allow 100.
const STREAMS_MAX: usize = 64;

/// A stream's place on its connection, which is free again when this is dropped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot(Arc<()>);

impl Slot {
    /// The streams of the connection, which holds a clone itself.
    fn taken(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// One endpoint and the connection to it, if there is one.
#[derive(Debug)]
pub(crate) struct Node {
    health: Health,
    pub(super) endpoint: Endpoint,
    dial: Arc<dyn Dial>,
    pub(super) timeouts: Timeouts,
    windows: Windows,
    /// Whether requests have the scheme `https`, by which servers recognise secure ones.
    secure: bool,
    state: Mutex<State>,
    /// Why the endpoint failed since its last response. A new connection does not clear it, because
    /// the server may still refuse that.
    last_error: Arc<Mutex<Option<String>>>,
    /// Lasts until the first connection has received something, or has ended.
    silence: CancellationToken,
    /// Held while connecting, so that many concurrent calls open only one connection.
    connecting: tokio::sync::Mutex<()>,
    /// The connections for streams, and the lock for adding one.
    for_streams: Mutex<Vec<(Sender, Slot)>>,
    adding: tokio::sync::Mutex<()>,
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
            state: Mutex::default(),
            last_error: Arc::default(),
            silence: CancellationToken::new(),
            connecting: tokio::sync::Mutex::default(),
            for_streams: Mutex::default(),
            adding: tokio::sync::Mutex::default(),
            health: Health::default(),
        })
    }

    pub(super) fn connect_in_background(self: &Arc<Self>) {
        if self.connecting.try_lock().is_ok() {
            let node = self.clone();
            tokio::spawn(async move { node.connect().await.map(drop) });
        }
    }

    pub(super) fn live(&self) -> Option<Sender> {
        let mut state = self.state.lock();
        if state.live.as_ref().is_some_and(Sender::is_closed) {
            state.live = None;
        }
        state.live.clone()
    }

    pub(super) fn forget_closed(&self) {
        self.live();
    }

    /// Makes later calls connect again. Running calls go on.
    pub(crate) fn forget_connections(&self) {
        self.state.lock().live = None;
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
            let windows = Windows { stream_bytes, connection_bytes: WINDOW_BYTES_MAX };
            let new = (self.open(windows).await?, Slot::default());
            self.for_streams.lock().push(new.clone());
            Ok::<_, String>(new)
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
        self.state.lock().retry_at = None;
    }

    pub(super) fn is_down(&self) -> bool {
        self.state.lock().retry_at.is_some_and(|at| Instant::now() < at)
    }

    pub(super) fn last_error(&self) -> Option<String> {
        self.last_error.lock().as_ref().map(|error| format!("{}: {error}", self.endpoint))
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
        // An earlier error, such as an alert, tells more than the end of a request.
        self.last_error.lock().get_or_insert_with(|| with_sources(&cause));
        let mut status = Status::unavailable(format!("{}", self.endpoint));
        status.set_source(Arc::new(cause));
        status
    }

    pub(super) async fn connect(&self) -> Result<Sender, ()> {
        let _one_at_a_time = self.connecting.lock().await;
        if let Some(sender) = self.live() {
            return Ok(sender);
        }
        if self.is_down() {
            return Err(());
        }
        let opened = drystone_net::timeout(self.timeouts.connect, self.open(self.windows)).await;
        let mut state = self.state.lock();
        match opened.unwrap_or_else(|_| Err("connecting took too long".to_owned())) {
            Ok(sender) => {
                *state = State { live: Some(sender.clone()), ..State::default() };
                Ok(sender)
            }
            Err(message) => {
                let wait = DOWN_MIN.saturating_mul(1 << state.failures.min(16)).min(DOWN_MAX);
                state.failures = state.failures.saturating_add(1);
                state.retry_at = Some(Instant::now() + wait);
                tracing::debug!(endpoint = %self.endpoint, %message, "cannot connect");
                *self.last_error.lock() = Some(message);
                Err(())
            }
        }
    }

    /// Connects, and waits for the server's first bytes.
    pub(super) async fn responds(&self) -> bool {
        self.connect().await.is_ok()
            && tokio::time::timeout(self.timeouts.connect, self.silence.cancelled()).await.is_ok()
    }

    async fn open(&self, windows: Windows) -> Result<Sender, String> {
        let stream = self.dial.dial(&self.endpoint).await.map_err(|e| e.to_string())?;
        let silence = Some(self.silence.clone().drop_guard());
        let stream = ObservedStream { stream, last_error: self.last_error.clone(), silence };
        let (stream, progress) = Progress::track(stream);

        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(progress.stall_timer())
            .initial_stream_window_size(windows.stream_bytes)
            .initial_connection_window_size(windows.connection_bytes)
            .keep_alive_interval(self.timeouts.keepalive_interval_checked())
            .keep_alive_timeout(self.timeouts.keepalive_answer)
            .handshake::<_, Body>(TokioIo::new(stream))
            .await
            .map_err(|e| e.to_string())?;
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
