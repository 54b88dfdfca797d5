//! Accepts connections and serves gRPC and HTTP on them.

use super::batch::Batched;
use super::pages::Pages;
use super::router::Router;
use super::upstream::Share;
use drystone_go::grpc::respell_status;
use drystone_go::origin::{self, Origin};
use drystone_http2::FramedBody;
use drystone_net::Progress;
use drystone_tls::{Accepted, Acceptor};
use http::{Method, Request, Response, Version, header};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tonic::body::Body;
use tower::ServiceExt as _;

/// Timeout for the headers of an HTTP/1 request, from its first byte.
const HEAD_MAX: Duration = Duration::from_secs(30);
/// How long open calls may go on when the proxy stops. Watches do not end by themselves.
const STOP_MAX: Duration = Duration::from_secs(2);
/// Limits the unread requests of a call.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// h2 closes a connection that has one short unread frame for each 512 bytes of this window, and hyper
/// has no other setting for that. With a few MiB, so does a client that cancels 5,000 watches at once.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
/// Limits the responses that a call queues in h2, which takes several times as much memory for short ones.
const SEND_BUFFER_BYTES: usize = 128 << 10;
/// Calls that a client has cancelled before the proxy looked at them. More close the connection. With
/// h2's default of 20, so do the calls of one cancelled context.
const EARLY_RESETS_MAX: usize = 32_768;

/// Settings of HTTP/2.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Http2 {
    pub(crate) streams_max: u32,
    pub(crate) keepalive_interval: Duration,
    pub(crate) keepalive_timeout: Duration,
}

/// What connections are served with. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    /// Missing on the listener for metrics.
    pub(crate) router: Option<Router>,
    pub(crate) pages: Pages,
    pub(crate) tls: Option<Acceptor>,
    pub(crate) http2: Http2,
    /// Connections of all listeners.
    pub(crate) room: Arc<Semaphore>,
}

/// Serves until `stop` becomes true, and then until open calls have ended.
pub(crate) async fn serve(
    listener: TcpListener,
    service: Service,
    mut stop: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    let stopping = stop.clone();
    loop {
        let (stream, room) = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            Some(_) = connections.join_next() => continue,
            accepted = crate::listen::accept(&listener, &service.room) => accepted,
        };
        let service = service.clone();
        let stopping = stopping.clone();
        connections.spawn(async move {
            service.open(stream, stopping).await;
            drop(room);
        });
    }
    drop(listener);
    let ended = async { while connections.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(STOP_MAX, ended).await;
}

impl Service {
    async fn open(self, stream: TcpStream, stop: watch::Receiver<bool>) {
        let client = Origin { address: stream.peer_addr().ok(), ..Origin::default() };
        let Some(tls) = self.tls.clone() else { return self.serve(stream, client, stop).await };

        let remote = client.address.map(|address| address.ip());
        match tls.accept(stream, remote).await {
            Ok(Accepted { stream, far_end }) => {
                let common_name = far_end.common_name.map(Into::into);
                self.serve(stream, Origin { common_name, ..client }, stop).await;
            }
            Err(error) => {
                tracing::debug!(?remote, %error, "rejected connection on client endpoint");
            }
        }
    }

    async fn serve<S>(self, stream: S, client: Origin, mut stop: watch::Receiver<bool>)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let keepalive = self.http2.keepalive_interval;
        let (stream, progress) = Progress::track(stream);
        let mut builder = Builder::new(TokioExecutor::new());
        // A probe may close its sending half. No request of HTTP/1 runs for long here.
        builder
            .http1()
            .half_close(true)
            .timer(progress.request_timer())
            .header_read_timeout(HEAD_MAX);
        builder
            .http2()
            .auto_date_header(false)
            .timer(progress.stall_timer())
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_send_buf_size(SEND_BUFFER_BYTES)
            .max_concurrent_streams(self.http2.streams_max)
            .max_pending_accept_reset_streams(EARLY_RESETS_MAX)
            .keep_alive_interval((!keepalive.is_zero()).then_some(keepalive))
            .keep_alive_timeout(self.http2.keepalive_timeout);

        let client = client.to_header();
        let share = Share::default();
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(share.clone());
            request.headers_mut().insert(origin::HEADER, client.clone());
            self.clone().answer(request)
        });

        let serve = |stream| async move {
            let mut serving = pin!(builder.serve_connection(TokioIo::new(stream), service));
            let stopped = async move { drop(stop.wait_for(|stop| *stop).await) };
            tokio::select! {
                ended = serving.as_mut() => ended,
                () = stopped => {
                    serving.as_mut().graceful_shutdown();
                    serving.await
                }
            }
        };
        let ended = Batched::drive(stream, serve).await;
        if let Err(error) = ended.unwrap_or_else(|error| Err(error.into())) {
            tracing::debug!(%error, "a connection failed");
        }
    }

    async fn answer(self, request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let kind = request.headers().get(header::CONTENT_TYPE);
        let subtype = kind.and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
        let is_grpc = matches!(subtype, Some([] | [b'+' | b';', ..]))
            && request.version() == Version::HTTP_2
            && request.method() == Method::POST;
        match self.router {
            Some(router) if is_grpc => {
                router.oneshot(request.map(Body::new)).await.map(as_go_sends_it)
            }
            _ => Ok(self.pages.answer(&request).await),
        }
    }
}

/// Gives a response the spelling of grpc-go's status, and the boundaries of its frames.
fn as_go_sends_it(mut response: Response<Body>) -> Response<Body> {
    respell_status(response.headers_mut());
    if response.body().is_end_stream() {
        return response;
    }
    response.map(|body| {
        Body::new(FramedBody::new(body).map_frame(|mut frame| {
            frame.trailers_mut().map(respell_status);
            frame
        }))
    })
}
