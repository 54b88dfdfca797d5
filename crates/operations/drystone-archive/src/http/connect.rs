//! Makes connections: direct or through a proxy, with or without TLS.

use drystone_go::proxy::{Proxies, Proxy, host, is_metadata_service, port};
use drystone_net::timeout;
use drystone_types::text::with_sources;
use futures::future::BoxFuture;
use http::Uri;
use http::uri::Scheme;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tower::{BoxError, Service};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A metadata service answers at once, or this is not a machine in a cloud.
const METADATA_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// For all steps together: connection, tunnel and handshakes.
const SETUP_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone)]
pub(super) struct Connector {
    pub(super) tls: drystone_tls::Connector,
    pub(super) proxies: Arc<Proxies>,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let connected = timeout(SETUP_TIMEOUT, connector.connect(uri)).await;
            Ok(TokioIo::new(connected.map_err(|_| "timed out while connecting")??))
        })
    }
}

impl Connector {
    async fn connect(self, uri: Uri) -> Result<Stream, BoxError> {
        let Some(proxy) = self.proxies.find(&uri).cloned() else {
            return Ok(Stream { io: dial(self.tls, uri).await?, is_to_proxy: false });
        };
        let name = proxy.uri.clone();
        let connected = through(self.tls, proxy, uri).await.map_err(|error| with_sources(&*error));
        Ok(connected.map_err(|reason| format!("through the proxy {name}: {reason}"))?)
    }
}

async fn dial(tls: drystone_tls::Connector, uri: Uri) -> Result<Box<dyn Io>, BoxError> {
    let limit = if is_metadata_service(&uri) { METADATA_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
    let connecting = timeout(limit, drystone_net::connect(host(&uri), port(&uri)));
    let stream =
        connecting.await.flatten().map_err(|error| format!("tcp connect error: {error}"))?;
    if uri.scheme() == Some(&Scheme::HTTPS) {
        Ok(Box::new(tls.connect(stream, host(&uri)).await?))
    } else {
        Ok(Box::new(stream))
    }
}

async fn through(tls: drystone_tls::Connector, proxy: Proxy, uri: Uri) -> Result<Stream, BoxError> {
    if uri.scheme() != Some(&Scheme::HTTPS) {
        return Ok(Stream { io: dial(tls, proxy.uri).await?, is_to_proxy: true });
    }
    let proxy_tls = tls.clone();
    let to_proxy = tower::service_fn(move |uri| -> BoxFuture<'static, Result<_, BoxError>> {
        let tls = proxy_tls.clone();
        Box::pin(async move { dial(tls, uri).await.map(TokioIo::new) })
    });
    let mut tunnel = Tunnel::new(proxy.uri, to_proxy);
    if let Some(authorization) = proxy.authorization {
        tunnel = tunnel.with_auth(authorization);
    }
    let connecting = tunnel.call(uri.clone());
    let stream = connecting.await?.into_inner();
    Ok(Stream { io: Box::new(tls.connect(stream, host(&uri)).await?), is_to_proxy: false })
}

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

pub(super) struct Stream {
    io: Box<dyn Io>,
    /// Requests to a proxy name the whole URL.
    is_to_proxy: bool,
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_to_proxy)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

impl AsyncWrite for Stream {
    drystone_net::forward_writes!(io, |_, _, _, outcome: Poll<io::Result<usize>>| outcome);
}
