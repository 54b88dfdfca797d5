//! Connections: one HTTP/2 connection per endpoint, opened on first use; calls are distributed over
//! them. Renewals and streams have further connections.
//!
//! This replaces tonic's own channel for one reason: it always knows whether a request has been
//! sent, so that a write is never sent twice.

mod node;
mod observed;

pub(crate) use node::{Lane, Node, Slot};

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use http::{Request, Response};
use hyper::body::Incoming;
use parking_lot::RwLock;
use tonic::Status;
use tonic::body::Body;

use crate::error::{Failure, NotSent};
use crate::{Config, Dial, Endpoint, Error};
#[cfg(feature = "tls")]
use crate::{Connector, dial::secure::SecureDialer};
use node::{Attempt, Sender};

/// How long an endpoint may be silent before the next one is tried too (RFC 8305, section 5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// A gRPC service over the endpoints of one cluster: pass it to any generated client of
/// `drystone-api` to make calls that [`Client`](crate::Client) has no method for.
///
/// Each request goes to the next connected endpoint. If none is connected, it goes to the first
/// endpoint that connects within [`Timeouts::connect`](crate::Timeouts::connect). Members that
/// failed a request are tried last until they pass a health check. Cloning is cheap, and clones
/// share the connections. Once a request has been passed to a connection, it is never resent.
#[derive(Clone, Debug)]
pub struct Transport {
    shared: Arc<Shared>,
    purpose: Purpose,
    /// Is set when a request is passed to a connection.
    sent: Option<Arc<AtomicBool>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Calls,
    Renewals,
    Logins,
    Streams,
}

#[derive(Debug)]
struct Shared {
    config: Config,
    dial: Arc<dyn Dial>,
    /// Never empty.
    nodes: RwLock<Arc<[Arc<Node>]>>,
    next: AtomicUsize,
}

impl Transport {
    /// Creates the service without connecting. Reads the files in [`Config::tls`].
    pub fn new(config: &Config) -> Result<Transport, Error> {
        Transport::over(config, crate::dial::of(config)?)
    }

    /// Like [`Transport::new`], but uses `connector` for handshakes. The connector must offer the
    /// `h2` protocol.
    #[cfg(feature = "tls")]
    pub fn with_connector(config: &Config, connector: Connector) -> Result<Transport, Error> {
        Transport::over(config, Arc::new(SecureDialer::with(config, connector)))
    }

    /// Like [`Transport::new`], but opens connections with `dial`, which is also responsible for
    /// TLS.
    pub fn over(config: &Config, dial: Arc<dyn Dial>) -> Result<Transport, Error> {
        let shared = Shared {
            config: config.clone().clamped(),
            dial,
            nodes: RwLock::default(),
            next: AtomicUsize::new(0),
        };
        let transport = Transport { shared: Arc::new(shared), purpose: Purpose::Calls, sent: None };
        transport.set_endpoints(config.endpoints.clone())?;
        Ok(transport)
    }

    /// Replaces the endpoints. Connections to the remaining endpoints stay open, and requests in
    /// flight continue.
    ///
    /// # Errors
    /// Returns [`Error::NoEndpoints`] if the list is empty, and [`Error::Tls`] if an endpoint would
    /// receive credentials without the configured TLS. The endpoints are then unchanged.
    pub fn set_endpoints(&self, endpoints: Vec<Endpoint>) -> Result<(), Error> {
        if endpoints.is_empty() {
            return Err(Error::NoEndpoints);
        }
        let Shared { config, dial, nodes, .. } = &*self.shared;
        endpoints.iter().try_for_each(|endpoint| config.check_credentials_for(endpoint))?;

        let mut nodes = nodes.write();
        let node = |endpoint: Endpoint| {
            let known = nodes.iter().find(|node| node.endpoint == endpoint).cloned();
            known.unwrap_or_else(|| Node::new(endpoint, config, dial.clone()))
        };
        *nodes = endpoints.into_iter().map(node).collect();
        Ok(())
    }

    /// The current endpoints.
    pub fn endpoint_list(&self) -> Vec<Endpoint> {
        self.shared.nodes.read().iter().map(|node| node.endpoint.clone()).collect()
    }

    /// Opens a connection to one endpoint if none is open. Requests do this automatically.
    pub async fn connect(&self) -> Result<(), Error> {
        self.acquire(0).await.map(drop).map_err(Failure::into_unreachable)
    }

    /// Directs the first requests to the first endpoint that responds, if any. Without this, they
    /// may go to a hung server and wait until their deadline.
    pub async fn skip_silent_endpoints(&self) {
        let nodes = self.shared.nodes.read().clone();
        let mut attempts = FuturesUnordered::new();
        let mut begun = 0;
        let first = loop {
            if let Some(node) = nodes.get(begun) {
                attempts.push(async move { node.responds().await.then_some(begun) });
                begun += 1;
            }
            match tokio::time::timeout(ATTEMPT_DELAY, attempts.next()).await {
                Ok(Some(Some(first))) => break first,
                Ok(None) => return,
                Ok(Some(None)) | Err(_) => {}
            }
        };
        (0..begun).filter(|&at| at != first).for_each(|at| nodes[at].suspect());
        self.shared.next.store(first, Ordering::Relaxed);
    }

    /// The last error from each endpoint, if every endpoint has failed since it last responded. Use
    /// it to explain an [`Error::Deadline`] from a request that could not connect.
    pub fn connection_errors(&self) -> Option<Vec<String>> {
        Some(self.failures()?.into_iter().map(|failure| failure.message).collect())
    }

    pub(crate) fn failures(&self) -> Option<Vec<Failure>> {
        self.shared.nodes.read().iter().map(|node| node.last_error()).collect()
    }

    /// How many endpoints there are.
    pub fn endpoints(&self) -> usize {
        self.shared.nodes.read().len()
    }

    /// For responses that are read at the caller's pace. Unread ones would use up the window and the
    /// streams of a connection, so they get other connections. Keep the response's [`Slot`].
    pub(crate) fn for_streams(self) -> Transport {
        Transport { purpose: Purpose::Streams, ..self }
    }

    /// For lease renewals, and small requests that they wait for. Once 32 KiB have been sent to an
    /// endpoint, they use a second connection to it, so that they do not queue behind other requests.
    /// If the endpoint accepts no further connection, they use the first. Connections that leave them
    /// unanswered are replaced.
    #[must_use]
    pub fn for_renewals(self) -> Transport {
        Transport { purpose: Purpose::Renewals, ..self }
    }

    /// For logins. A renewal may be waiting for the new token, so they use the connection for renewals
    /// if it is open.
    #[must_use]
    pub fn for_logins(self) -> Transport {
        Transport { purpose: Purpose::Logins, ..self }
    }

    /// Lets the next call try the endpoints that have failed recently, too.
    pub(crate) fn allow_reconnects(&self) {
        self.shared.nodes.read().iter().for_each(|node| node.allow_reconnect());
    }

    pub(crate) fn recording(self, sent: Arc<AtomicBool>) -> Transport {
        Transport { sent: Some(sent), ..self }
    }

    pub(crate) fn config(&self) -> &Config {
        &self.shared.config
    }

    pub(crate) fn dial(&self) -> Arc<dyn Dial> {
        self.shared.dial.clone()
    }

    /// A connection for a call, starting with endpoint number `turn`, or why there is none.
    async fn acquire(&self, turn: usize) -> Result<(Arc<Node>, Sender), Failure> {
        let nodes = self.shared.nodes.read().clone();
        let in_turn = nodes.iter().cycle().skip(turn % nodes.len()).take(nodes.len());
        let (healthy, suspected): (Vec<_>, Vec<_>) =
            in_turn.partition(|node| nodes.len() == 1 || node.check_health());
        let mut still_connecting = Vec::new();
        for group in [healthy, suspected] {
            let any_live = group.iter().any(|node| node.live(Lane::Calls).is_some());
            for node in group {
                if let Some(sender) = node.live(Lane::Calls) {
                    return Ok((node.clone(), sender));
                }
                if node.is_down(Lane::Calls) {
                    continue;
                }
                if any_live {
                    node.connect_in_background(Lane::Calls);
                    continue;
                }
                // Only a slow lookup outlasts this wait. It must not hold up the other endpoints, and must
                // not start over with every call that gives up.
                node.connect_in_background(Lane::Calls);
                let wait = node.timeouts.connect + ATTEMPT_DELAY;
                match tokio::time::timeout(wait, node.connect(Lane::Calls)).await {
                    Ok(Ok(sender)) => return Ok((node.clone(), sender)),
                    Ok(Err(())) => {}
                    Err(_) => still_connecting.push(node.clone()),
                }
            }
        }

        let finish =
            |node: Arc<Node>| async move { node.connect(Lane::Calls).await.map(|it| (node, it)) };
        let attempts = still_connecting.into_iter().map(finish).collect();
        let connected = drystone_net::race(attempts, Duration::ZERO).await.and_then(Result::ok);
        let first = &nodes[turn % nodes.len()];
        connected.ok_or_else(|| first.last_error().unwrap_or_else(|| Failure::text("")))
    }

    async fn send(self, turn: usize, request: Request<Body>) -> Result<Response<Incoming>, Status> {
        let mut request = request;
        // A connection that turns out to be closed returns the request; this can happen once for
        // each.
        for attempt in 0..=self.endpoints() {
            let (node, mut sender) =
                self.acquire(turn.wrapping_add(attempt)).await.map_err(NotSent::status)?;
            let mut slot = None;
            if self.purpose == Purpose::Streams {
                let Some(free) = node.stream_slot().await else { continue };
                (sender, slot) = (free.0, Some(free.1));
            }

            let for_renewals = match self.purpose {
                Purpose::Renewals => node.connect_for_renewals().await,
                Purpose::Logins => node.live(Lane::Renewals),
                Purpose::Calls | Purpose::Streams => None,
            };
            let lane = if for_renewals.is_some() { Lane::Renewals } else { Lane::Calls };
            let mut sender = for_renewals.unwrap_or(sender);

            if let Some(sent) = &self.sent {
                sent.store(true, Ordering::Relaxed);
            }
            *request.uri_mut() = node.uri(request.uri());
            let attempt = Attempt::begin(&node, self.purpose == Purpose::Renewals);
            let answer = sender.try_send_request(request).await;
            attempt.end(answer.as_ref().ok().map(Response::headers));
            match answer {
                Ok(mut response) => {
                    node.answered();
                    response.extensions_mut().insert(node);
                    response.extensions_mut().insert(lane);
                    if let Some(slot) = slot {
                        response.extensions_mut().insert(slot);
                    }
                    return Ok(response);
                }
                Err(mut refused) => {
                    node.request_failed(lane);
                    match refused.take_message() {
                        Some(unsent) => request = unsent,
                        None => return Err(node.lost(refused.into_error())),
                    }
                }
            }
        }
        Err(NotSent::status(Failure::text("every connection closed before the request was sent")))
    }
}

impl tower::Service<Request<Body>> for Transport {
    type Response = Response<Incoming>;
    type Error = Status;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Incoming>, Status>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let turn = self.shared.next.fetch_add(1, Ordering::Relaxed);
        Box::pin(self.clone().send(turn, request))
    }
}
