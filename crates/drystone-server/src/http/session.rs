//! HTTP on one connection, with all limits set explicitly.

use super::answers::not_grpc;
use super::browsers::{Browsers, Entry};
use super::gateway::{JsonGateway, gateway};
use super::http2::{self, Router};
use super::mux;
use super::socket::Upgraded;
use super::web::{self, is_web};
use crate::limits::connection::{
    CLOSE_MAX, Connection, ConnectionInfo, FIRST_BYTES_MAX, FirstBytes, Guarded, close,
};
use crate::limits::metered::Metered;
use crate::services::Services;
use crate::services::stack::{Grpc, grpc};
use crate::services::unary::UnaryService;
use futures::future::{BoxFuture, Either, FutureExt as _, ready};
use http::{HeaderMap, HeaderValue, Method, Request, Response, Version, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::body::Body;
use tower::ServiceExt as _;
use tower::util::Oneshot;

/// Timeout for preparing a connection, such as its TLS handshake (etcd: 10 s).
const OPENING_MAX: Duration = Duration::from_secs(10);
/// Buffer size for HTTP/1, and so the maximum size of a request's headers.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// Timeout for the headers of an HTTP/1 request, and so for idle connections (etcd: 5 min for the
/// headers).
const HEAD_MAX: Duration = Duration::from_secs(300);
/// gRPC's content type.
const GRPC: &str = "application/grpc";
/// Maximum number of headers of an HTTP/1 request.
const HEADER_LINES_MAX: usize = 100;

/// What a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// gRPC and HTTP for clients.
    All,
    /// Only gRPC.
    Grpc,
    /// Only HTTP for clients.
    Http,
    /// Health checks and metrics.
    Probes,
}

impl Traffic {
    /// The name in etcd's log.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::All => "grpc+http",
            Self::Grpc => "grpc",
            Self::Http => "http",
            Self::Probes => "probes",
        }
    }

    /// Whether this version of HTTP is served. On plaintext connections HTTP/2 is only for gRPC.
    fn takes(self, is_http2: bool, is_secure: bool) -> bool {
        match self {
            Self::All => true,
            Self::Grpc => is_http2,
            Self::Http | Self::Probes => is_secure || !is_http2,
        }
    }
}

/// Serves HTTP connections of one listener. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Endpoint {
    services: Arc<Services>,
    grpc: Grpc,
    /// The same services as JSON, if enabled.
    gateway: Option<JsonGateway>,
    browsers: Arc<Browsers>,
    traffic: Traffic,
}

impl Endpoint {
    pub(crate) fn new(services: Arc<Services>, traffic: Traffic) -> Self {
        let browsers = Arc::new(Browsers::new(&services.cluster.config));
        let grpc = grpc(&services);
        let takes_json = matches!(traffic, Traffic::All | Traffic::Http);
        let gateway = gateway(&services, &grpc).filter(|_| takes_json);
        Self { grpc, gateway, services, browsers, traffic }
    }

    /// Serves all requests but those for which [`Endpoint::is_grpc_alone`].
    async fn answer(self, info: ConnectionInfo, mut request: Request<Body>) -> Response<Body> {
        if self.traffic == Traffic::Probes {
            return mux::for_probes(self.services, request).await;
        }
        let is_grpc = self.is_grpc(&info, &request);
        let origin = match self.browsers.admit(&self.services.cluster, &info.peer, &mut request) {
            Entry::Allowed(origin) => origin,
            Entry::Answered(answer) => return *answer,
        };
        let mut answer = if is_grpc {
            let Ok(answer) = self.grpc.oneshot(request).await;
            answer
        } else if self.is_web(&request) {
            web::answer(self.grpc, request).await
        } else {
            mux::for_clients(self.services, self.gateway, request).await
        };
        self.browsers.add_cors_headers(&mut answer, origin);
        answer
    }

    /// Whether the request is gRPC-web, and that is enabled.
    fn is_web(&self, request: &Request<Body>) -> bool {
        self.services.cluster.config.grpc_web && is_web(request)
    }

    fn is_grpc(&self, info: &ConnectionInfo, request: &Request<Body>) -> bool {
        match self.traffic {
            _ if request.version() != Version::HTTP_2 || self.is_web(request) => false,
            Traffic::All => !info.peer.is_secure || is_named_grpc(request),
            Traffic::Grpc => true,
            Traffic::Http | Traffic::Probes => false,
        }
    }

    /// Whether the request can only be gRPC, so that no HTTP rules apply.
    fn is_grpc_alone(&self, info: &ConnectionInfo, request: &Request<Body>) -> bool {
        let is_shared = self.traffic == Traffic::All && info.peer.is_secure;
        !is_shared && self.is_grpc(info, request)
    }

    /// Counts a connection that the server closed or refused.
    pub(crate) fn ended(&self, reason: &'static str) {
        self.services.cluster.metrics.connection_ended(reason).increment(1);
    }

    fn http1(&self) -> http1::Builder {
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            // As Go writes headers.
            .title_case_headers(true)
            .header_read_timeout(HEAD_MAX)
            .max_headers(HEADER_LINES_MAX)
            .max_buf_size(HEAD_BYTES_MAX);
        builder
    }

    /// How long a write may be blocked without any data from the client: by then it has not
    /// answered a ping.
    fn silence_max(&self) -> Option<Duration> {
        http2::keepalive(&self.services.cluster.config)
            .map(|(interval, timeout)| interval + timeout)
    }
}

/// Whether a request has gRPC's content type.
fn is_named_grpc(request: &Request<Body>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(GRPC.as_bytes()))
}

/// Serves one connection: waits until it may start, detects the protocol, and handles its requests.
///
/// # Errors
/// Why the server had to close the connection, as a label for metrics.
pub(crate) async fn serve_connection<C: Connection>(
    endpoint: Endpoint,
    connection: C,
    begin: Instant,
    mut stop: watch::Receiver<bool>,
) -> Result<(), &'static str> {
    let address = connection.address();
    let opening = async {
        sleep_until(begin).await;
        open(connection).await
    };
    let opened = tokio::select! {
        opened = opening => opened,
        // There are no requests on it yet.
        _ = stop.wait_for(|stop| *stop) => return Ok(()),
    };
    let (stream, first, info) = match opened {
        Ok(opened) => opened,
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
        Err(error) => {
            tracing::debug!(?address, %error, "rejected connection on client endpoint");
            let late = error.kind() == io::ErrorKind::TimedOut;
            return Err(if late { "slow" } else { "opening" });
        }
    };
    if !endpoint.traffic.takes(first.is_http2(), info.peer.is_secure) {
        let traffic = endpoint.traffic.name();
        tracing::debug!(
            ?address,
            traffic,
            "rejected connection: protocol not supported by this listener"
        );
        return Ok(());
    }
    let guarded = Guarded::new(stream, first, endpoint.silence_max());
    let upgraded = Upgraded::default();
    let service = Calls { endpoint: endpoint.clone(), info, upgraded: upgraded.clone() };
    let mut stop_later = stop.clone();
    let stopped = async move {
        let _ = stop.wait_for(|stop| *stop).await;
    };
    let mut stopped = pin!(stopped);
    if first.is_http2() {
        let limits = (
            &endpoint.services.cluster.config,
            endpoint.services.memory_limit.uploads(&service.info),
        );
        let unary = UnaryService::new(endpoint.services.clone(), service.info.clone());
        let (socket, router) = (Metered::new(guarded, first.count()), Router::new(service, unary));
        return match http2::serve(socket, router, limits, stopped).await {
            Ok(()) => Ok(()),
            Err(http2::Error::Io(error)) => failed(address, &error, Some(&error)),
            Err(error) => failed(address, &error, None),
        };
    }
    let io = TokioIo::new(guarded);
    let mut served = pin!(endpoint.http1().serve_connection(io, service).with_upgrades());
    let outcome = tokio::select! {
        outcome = &mut served => outcome,
        () = &mut stopped => {
            served.as_mut().graceful_shutdown();
            served.await
        }
    };
    if let Err(error) = outcome {
        return failed(address, &error, error.source().and_then(|source| source.downcast_ref()));
    }
    if let Some(served) = upgraded.take() {
        tokio::select! {
            () = served => {}
            _ = stop_later.wait_for(|stop| *stop) => {}
        }
    }
    Ok(())
}

/// Logs the error of a connection. Returns the reason if it was the server that closed it.
fn failed(
    address: Option<SocketAddr>,
    error: &dyn Error,
    io: Option<&io::Error>,
) -> Result<(), &'static str> {
    tracing::debug!(?address, %error, "a connection failed");
    match io.map(io::Error::kind) {
        None => Err("http"),
        Some(io::ErrorKind::QuotaExceeded) => Err("flood"),
        Some(io::ErrorKind::TimedOut) => Err("stuck"),
        Some(_) => Ok(()),
    }
}

/// Prepares a connection for HTTP, with timeouts.
pub(super) async fn open<C: Connection>(
    connection: C,
) -> io::Result<(C::Stream, FirstBytes, ConnectionInfo)> {
    let late = |what: &'static str| move |_| io::Error::new(io::ErrorKind::TimedOut, what);
    let opened = timeout(OPENING_MAX, connection.open()).await;
    let (mut stream, peer) = opened.map_err(late("the handshake took too long"))??;
    let first = timeout(FIRST_BYTES_MAX, FirstBytes::read(&mut stream)).await;
    let first = first.map_err(late("the client sent nothing"))??;
    if first.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if !first.may_be_http() {
        let _ = timeout(CLOSE_MAX, close(&mut stream)).await;
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the protocol is not HTTP"));
    }
    Ok((stream, first, ConnectionInfo::new(peer)))
}

/// The service for the requests of one connection.
pub(crate) struct Calls {
    endpoint: Endpoint,
    info: ConnectionInfo,
    upgraded: Upgraded,
}

type Answer = Result<Response<Body>, Infallible>;
type Answering = Either<Oneshot<Grpc, Request<Body>>, BoxFuture<'static, Answer>>;

impl hyper::service::Service<Request<Incoming>> for Calls {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answering;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        self.serve(request.map(Body::new))
    }
}

impl Calls {
    /// The headers of the response, if the request is gRPC and no rule for browsers concerns it.
    pub(super) fn grpc_response_headers(&self, request: &Request<Body>) -> Option<HeaderMap> {
        let Self { endpoint, info, .. } = self;
        let is_grpc = endpoint.is_grpc(info, request) && is_named_grpc(request);
        if !is_grpc
            || request.method() != Method::POST
            || request.headers().contains_key(header::ORIGIN)
        {
            return None;
        }
        let mut response = Response::new(Body::empty());
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(GRPC));
        if !endpoint.is_grpc_alone(info, request) {
            endpoint.browsers.add_cors_headers(&mut response, endpoint.browsers.origin(request));
        }
        Some(response.into_parts().0.headers)
    }

    pub(super) fn serve(&self, mut request: Request<Body>) -> Answering {
        request.extensions_mut().insert(self.info.clone());
        if self.endpoint.is_grpc_alone(&self.info, &request) {
            if !is_named_grpc(&request) {
                return Either::Right(ready(Ok(not_grpc(&request))).boxed());
            }
            Either::Left(self.endpoint.grpc.clone().oneshot(request))
        } else {
            request.extensions_mut().insert(self.upgraded.clone());
            let answer = self.endpoint.clone().answer(self.info.clone(), request);
            Either::Right(answer.map(Ok).boxed())
        }
    }
}
