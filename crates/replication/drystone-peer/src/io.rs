//! Establishing connections.

use crate::{PeerUrl, Scheme};
use drystone_net::address::{Address, unescape_zone};
use futures::future::BoxFuture;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixStream};

/// A byte stream to or from a peer.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Opens connections to peers. The server provides an implementation with TLS; [`TcpDialer`]
/// supports plain URLs.
pub trait Dial: Send + Sync + 'static {
    /// Connects, including the handshake. The caller limits the time and drops the future to
    /// cancel. A handshake that has its own timeout belongs in `drystone_net::untimed`.
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>>;
}

/// An accepted connection after its handshake.
pub struct AcceptedStream {
    /// The stream, decrypted.
    pub stream: Box<dyn Stream>,
    /// Whether the peer was authenticated by a verified certificate.
    pub is_proven: bool,
}

impl AcceptedStream {
    /// A connection of an unauthenticated peer.
    #[must_use]
    pub fn unauthenticated(stream: impl Stream + 'static) -> Self {
        Self { stream: Box::new(stream), is_proven: false }
    }
}

impl std::fmt::Debug for AcceptedStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AcceptedStream").field("is_proven", &self.is_proven).finish_non_exhaustive()
    }
}

/// An accepted connection whose handshake is in progress. It is awaited in its own task, so that a
/// slow one does not delay others.
pub type PendingStream = BoxFuture<'static, io::Result<AcceptedStream>>;

/// Accepts connections of peers. The server provides an implementation with TLS; a [`TcpListener`]
/// accepts plain ones.
pub trait Listen: Send + 'static {
    /// Waits for the next connection. Dropping the future loses none.
    ///
    /// When a connection could not be accepted, most often because there are no file descriptors
    /// left; the next call may succeed.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<PendingStream>>;
}

impl<L: Listen + ?Sized> Listen for Box<L> {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<PendingStream>> {
        (**self).accept()
    }
}

impl Listen for TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<PendingStream>> {
        Box::pin(async move {
            let (stream, _) = drystone_net::accept(self).await?;
            drystone_net::limit_unsent(&stream);
            let opening: PendingStream =
                Box::pin(async move { Ok(AcceptedStream::unauthenticated(stream)) });
            Ok(opening)
        })
    }
}

/// Plain TCP and Unix sockets.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpDialer;

impl Dial for TcpDialer {
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            match url.scheme() {
                Scheme::Http | Scheme::Unix => connect(&url).await,
                Scheme::Https | Scheme::Unixs => Err(io::Error::new(
                    io::ErrorKind::Unsupported,
                    format!("cannot connect to {url}: TLS is not configured"),
                )),
            }
        })
    }
}

/// Connects to the socket of a URL, without a TLS handshake.
///
/// # Errors
/// Why there is no connection.
pub async fn connect(url: &PeerUrl) -> io::Result<Box<dyn Stream>> {
    if matches!(url.scheme(), Scheme::Unix | Scheme::Unixs) {
        return Ok(Box::new(UnixStream::connect(url.authority()).await?));
    }

    let authority = unescape_zone(url.authority());
    let address = Address::parse(&authority).map_err(io::Error::other)?;
    // A lease can be shorter than the wait for a dead name server.
    let found = drystone_net::look_up_or_recall(address.host(), address.port()).await?;
    let stream = drystone_net::connect_any(found).await?;
    // Otherwise the kernel keeps retransmitting a request that has timed out, and delivers it after a partition.
    let _ = stream.set_zero_linger();
    Ok(Box::new(stream))
}
