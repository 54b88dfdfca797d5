//! HTTP on one connection, with all limits set explicitly.

use super::endpoint::{Calls, Endpoint, Traffic};
use super::http2::{self, Router};
use super::socket::Upgraded;
use super::tenants::ConnectionTenants;
use crate::services::unary::UnaryService;
use drystone_go::half_close::HalfClosable;
use drystone_limits::admission::Admission;
use drystone_limits::connection::{
    CLOSE_MAX, Connection, ConnectionInfo, FIRST_BYTES_MAX, FirstBytes, Guarded, close,
};
use drystone_limits::memory::Reservation;
use drystone_net::Progress;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

/// Timeout for preparing a connection, such as its TLS handshake (etcd: 10 s).
const OPENING_MAX: Duration = Duration::from_secs(10);
/// Buffer size for HTTP/1, and so the maximum size of a request's headers.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// Timeout for the headers of an HTTP/1 request, from its first byte (etcd: 5 min).
const HEAD_MAX: Duration = Duration::from_secs(300);
/// Maximum number of headers of an HTTP/1 request.
const HEADER_LINES_MAX: usize = 100;

/// Why the server had to close a connection, as a label for metrics.
type Ended = Result<(), &'static str>;

/// Serves one connection: waits until it may start, detects the protocol, and handles its requests.
pub(crate) fn serve_connection<C: Connection>(
    endpoint: Endpoint,
    connection: C,
    memory: Arc<Reservation>,
    admission: Arc<Admission>,
    begin: Instant,
    stop: watch::Receiver<bool>,
) -> impl Future<Output = Ended> {
    // Each stage is boxed, so that an idle connection does not keep the memory of its handshake.
    let starting = Box::pin(start(endpoint, connection, memory, admission, begin, stop));
    async {
        match starting.await? {
            Some(serving) => serving.await,
            None => Ok(()),
        }
    }
}

/// Returns what handles the requests, unless the connection has ended.
async fn start<C: Connection>(
    endpoint: Endpoint,
    connection: C,
    memory: Arc<Reservation>,
    admission: Arc<Admission>,
    begin: Instant,
    mut stop: watch::Receiver<bool>,
) -> Result<Option<BoxFuture<'static, Ended>>, &'static str> {
    let address = connection.address();
    let opening = async {
        sleep_until(begin).await;
        open(connection).await
    };
    let opened = tokio::select! {
        opened = opening => opened,
        // There are no requests on it yet.
        _ = stop.wait_for(|stop| *stop) => return Ok(None),
    };
    let (stream, first, info) = match opened {
        Ok(opened) => opened,
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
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
        return Ok(None);
    }
    if endpoint.traffic != Traffic::Probes {
        memory.settle(info.peer.is_secure, first.is_http2()).or(Err("memory"))?;
    }

    let guarded = Guarded::new(stream, first, silence_max(&endpoint));
    let guarded = guarded.counted(&memory, info.peer.is_secure);
    let services = endpoint.services.clone();
    let tenants =
        Arc::new(ConnectionTenants::new(services, admission, info.clone(), memory.clone()));
    let service =
        Calls { endpoint: endpoint.clone(), info, memory, tenants, upgraded: Upgraded::default() };
    if !first.is_http2() {
        return Ok(Some(serve_http1::<C>(guarded, service, address, stop).boxed()));
    }
    let config = &endpoint.services.cluster.config;
    let unary = UnaryService::new(endpoint.services.clone(), service.info.clone());
    let serving = http2::serve(guarded, Router::new(service, unary), config, stopped(stop));
    let ended = move |outcome| match outcome {
        Ok(()) => Ok(()),
        Err(http2::Error::Io(error)) => failed(address, &error, Some(&error)),
        Err(error) => failed(address, &error, None),
    };
    let serving = serving.map(ended).boxed();

    // An embedder's runtime with one thread may have sockets that work only there, such as simulated ones.
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return Ok(Some(serving));
    }
    Ok(Some(drystone_peer::shared_connection(serving).boxed()))
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

/// HTTP/1 can cancel a request only by closing its connection.
async fn serve_http1<C: Connection>(
    guarded: Guarded<C::Stream>,
    service: Calls,
    address: Option<SocketAddr>,
    stop: watch::Receiver<bool>,
) -> Ended {
    let tenants = service.tenants.clone();
    let serving = async {
        let upgraded = service.upgraded.clone();
        let (stream, progress) = Progress::track(guarded);
        let io = TokioIo::new(HalfClosable::new(stream));
        let mut served = pin!(http1(&progress).serve_connection(io, service).with_upgrades());
        let outcome = tokio::select! {
            outcome = &mut served => outcome,
            () = tenants.until(ConnectionTenants::is_draining) => {
                served.as_mut().graceful_shutdown();
                served.await
            }
            () = stopped(stop.clone()) => {
                served.as_mut().graceful_shutdown();
                served.await
            }
        };
        if let Err(error) = outcome {
            return failed(
                address,
                &error,
                error.source().and_then(|source| source.downcast_ref()),
            );
        }
        if let Some(served) = upgraded.take() {
            tokio::select! {
                () = served => {}
                () = stopped(stop) => {}
            }
        }
        Ok(())
    };

    tokio::select! {
        ended = serving => ended,
        () = tenants.until(ConnectionTenants::is_current_canceled) => Ok(()),
    }
}

/// Logs the error of a connection. Returns the reason if it was the server that closed it.
fn failed(address: Option<SocketAddr>, error: &dyn Error, io: Option<&io::Error>) -> Ended {
    tracing::debug!(?address, %error, "connection failed");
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
    let (mut stream, peer) = opened.map_err(late("the handshake timed out"))??;
    let first = timeout(FIRST_BYTES_MAX, FirstBytes::read(&mut stream)).await;
    let first = first.map_err(late("timed out waiting for the client to send data"))??;
    if first.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if !first.may_be_http() {
        let _ = timeout(CLOSE_MAX, close(&mut stream)).await;
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the protocol is not HTTP"));
    }
    Ok((stream, first, ConnectionInfo::new(peer)))
}

fn http1(progress: &Progress) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .timer(progress.request_timer())
        // As Go writes headers.
        .title_case_headers(true)
        .header_read_timeout(HEAD_MAX)
        .max_headers(HEADER_LINES_MAX)
        .max_buf_size(HEAD_BYTES_MAX);
    builder
}

/// How long a write may be blocked without any data from the client: by then it has not
/// answered a ping.
fn silence_max(endpoint: &Endpoint) -> Option<Duration> {
    http2::keepalive(&endpoint.services.cluster.config)
        .map(|(interval, timeout)| interval + timeout)
}
