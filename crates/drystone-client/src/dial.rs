//! Opens connections: with the system's sockets or another implementation, and with TLS where an
//! endpoint requires it.

#[cfg(feature = "tls")]
pub(crate) mod secure;

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use drystone_net::address::Address;

use crate::endpoint::Target;
use crate::{Config, Endpoint, Error};

/// A byte stream to a server.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

/// A connection that is being established.
pub type Dialing = Pin<Box<dyn Future<Output = io::Result<Box<dyn Connection>>> + Send>>;

/// Opens connections to servers. [`SystemDialer`] uses the system's sockets; tests use a simulated
/// network.
pub trait Dial: fmt::Debug + Send + Sync + 'static {
    /// Connects. The caller limits the time, and drops the future to cancel.
    ///
    /// # Errors
    /// Why there is no connection; the text is shown to the user.
    fn dial(&self, endpoint: &Endpoint) -> Dialing;
}

/// Uses the system's TCP and Unix sockets, without TLS. Endpoints that require TLS are rejected.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemDialer;

impl Dial for SystemDialer {
    fn dial(&self, endpoint: &Endpoint) -> Dialing {
        if endpoint.is_secure(false) {
            let refused = format!("{endpoint} requires TLS, which this dialer does not support");
            return Box::pin(async { Err(io::Error::new(io::ErrorKind::Unsupported, refused)) });
        }
        Box::pin(connect(endpoint.target().clone()))
    }
}

/// Opens a connection to `host:port`.
type ConnectTcp = fn(String) -> Pin<Box<dyn Future<Output = io::Result<TcpStream>> + Send>>;

static CONNECT_TCP: OnceLock<ConnectTcp> = OnceLock::new();

/// Overrides how every client in this process opens TCP connections. Only the first call has an
/// effect.
#[doc(hidden)]
pub fn set_tcp_connector(connect: ConnectTcp) {
    let _ = CONNECT_TCP.set(connect);
}

async fn connect_tcp(address: String) -> io::Result<TcpStream> {
    if let Some(connect) = CONNECT_TCP.get() {
        return connect(address).await;
    }
    let address = Address::parse(&address).map_err(io::Error::other)?;
    drystone_net::connect(address.host(), address.port()).await
}

pub(crate) async fn connect(target: Target) -> io::Result<Box<dyn Connection>> {
    let stream: Box<dyn Connection> = match target {
        Target::Tcp(address) => Box::new(connect_tcp(address).await?),
        #[cfg(unix)]
        Target::Unix(path) => Box::new(tokio::net::UnixStream::connect(path).await?),
        #[cfg(not(unix))]
        Target::Unix(_) => {
            return Err(io::Error::other(
                "this system does not support Unix sockets; use host:port",
            ));
        }
    };
    Ok(stream)
}

/// The system's sockets, with the files of [`Config::tls`].
#[cfg(feature = "tls")]
pub(crate) fn of(config: &Config) -> Result<Arc<dyn Dial>, Error> {
    Ok(Arc::new(secure::SecureDialer::new(config)?))
}

#[cfg(not(feature = "tls"))]
pub(crate) fn of(config: &Config) -> Result<Arc<dyn Dial>, Error> {
    match config.endpoints.iter().find(|endpoint| endpoint.is_secure(false)) {
        Some(endpoint) => Err(Error::Tls {
            message: format!("{endpoint} requires the `tls` feature of drystone-client"),
            cause: None,
        }),
        None => Ok(Arc::new(SystemDialer)),
    }
}
