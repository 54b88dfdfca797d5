//! One endpoint and its connection.

use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use http::uri::Scheme;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;

use super::health::Health;
use super::observed::ObservedStream;
use crate::dial::with_sources;
use crate::{Config, Dial, Endpoint, Timeouts, Windows};

pub(super) type Sender = http2::SendRequest<Body>;

/// One endpoint and the connection to it, if there is one.
#[derive(Debug)]
pub(crate) struct Node {
    pub(super) health: Health,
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
        let opened = tokio::time::timeout(self.timeouts.connect, self.open()).await;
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

    async fn open(&self) -> Result<Sender, String> {
        let stream = self.dial.dial(&self.endpoint).await.map_err(|e| e.to_string())?;
        let silence = Some(self.silence.clone().drop_guard());
        self.handshake(ObservedStream { stream, last_error: self.last_error.clone(), silence })
            .await
    }

    async fn handshake(&self, stream: ObservedStream) -> Result<Sender, String> {
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(self.windows.stream_bytes)
            .initial_connection_window_size(self.windows.connection_bytes)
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
