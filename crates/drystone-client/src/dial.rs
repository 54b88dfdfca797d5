//! Opens connections: with the system's sockets or another implementation, and with TLS where an
//! endpoint requires it.

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

use drystone_tls::Connector;
use drystone_types::address::Address;

use crate::endpoint::Target;
use crate::{Config, Endpoint, Error};

/// A byte stream to a server.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A connection that is being established.
pub type Dialing = Pin<Box<dyn Future<Output = io::Result<Box<dyn Stream>>> + Send>>;

/// Opens connections to servers. [`SystemDialer`] uses the system's sockets; tests use a simulated
/// network.
pub trait Dial: fmt::Debug + Send + Sync + 'static {
    /// Connects. The caller limits the time, and drops the future to cancel.
    ///
    /// # Errors
    /// Why there is no connection; the text is shown to the user.
    fn dial(&self, endpoint: &Endpoint) -> Dialing;
}

/// TCP and Unix sockets of the system, without TLS: endpoints that require it are refused.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemDialer;

impl Dial for SystemDialer {
    fn dial(&self, endpoint: &Endpoint) -> Dialing {
        if endpoint.is_secure(false) {
            let refused = format!("{endpoint} requires TLS, which this dialler does not support");
            return Box::pin(async { Err(io::Error::new(io::ErrorKind::Unsupported, refused)) });
        }
        Box::pin(connect(endpoint.target().clone()))
    }
}

async fn connect(target: Target) -> io::Result<Box<dyn Stream>> {
    let stream: Box<dyn Stream> = match target {
        Target::Tcp(address) => {
            let address = Address::parse(&address).map_err(io::Error::other)?;
            let stream = TcpStream::connect((address.host(), address.port())).await?;
            stream.set_nodelay(true)?;
            Box::new(stream)
        }
        Target::Unix(path) => Box::new(UnixStream::connect(path).await?),
    };
    Ok(stream)
}

/// Connections of the system, with a TLS handshake where the endpoint or the configuration requires
/// one.
#[derive(Debug)]
pub(crate) struct SecureDialer {
    connector: Connector,
    /// Whether endpoints without a scheme use TLS too.
    by_default: bool,
}

impl SecureDialer {
    /// Reads the files in the configuration.
    pub(crate) fn new(config: &Config) -> Result<SecureDialer, Error> {
        let settings = config.tls.clone().unwrap_or_default();
        let connector = Connector::new(&settings, &["h2"])
            .map_err(|error| Error::Tls { message: drystone_types::text::with_sources(&error) })?;
        Ok(SecureDialer::with(config, connector))
    }

    pub(crate) fn with(config: &Config, connector: Connector) -> SecureDialer {
        SecureDialer { connector, by_default: config.tls.is_some() }
    }
}

impl Dial for SecureDialer {
    fn dial(&self, endpoint: &Endpoint) -> Dialing {
        let connecting = connect(endpoint.target().clone());
        if !endpoint.is_secure(self.by_default) {
            return Box::pin(connecting);
        }
        let (connector, authority) = (self.connector.clone(), endpoint.authority().clone());
        Box::pin(async move {
            let host = Address::parse(authority.as_str()).map_or(authority.host(), Address::host);
            let stream: Box<dyn Stream> =
                Box::new(connector.connect(connecting.await?, host).await?);
            Ok(stream)
        })
    }
}
