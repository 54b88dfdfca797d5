//! TLS settings that are in memory.

use std::fmt;

use crate::{Connector, Error, TlsSettings, rustls};

/// TLS settings from in-memory PEM data or a rustls configuration, for
/// [`Config::with_tls`](crate::Config::with_tls). By default, the client trusts the system's CAs and presents no
/// certificate. For certificate files that get rotated, use [`Config::tls`](crate::Config::tls).
#[derive(Clone, Default)]
#[must_use]
pub struct Tls {
    ca: Option<Vec<u8>>,
    identity: Option<[Vec<u8>; 2]>,
    rustls: Option<rustls::ClientConfig>,
    server_name: Option<String>,
}

impl Tls {
    /// Uses `config` for handshakes. Its ALPN protocols are replaced with `h2`.
    pub fn from_rustls(config: rustls::ClientConfig) -> Tls {
        Tls { rustls: Some(config), ..Tls::default() }
    }

    /// Trusts only the CAs in this bundle.
    pub fn ca_pem(self, bundle: impl AsRef<[u8]>) -> Tls {
        Tls { ca: Some(bundle.as_ref().to_vec()), ..self }
    }

    /// Presents this client certificate. The PEM data may include intermediate certificates after
    /// it.
    pub fn identity_pem(self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Tls {
        Tls { identity: Some([certificate.as_ref().to_vec(), key.as_ref().to_vec()]), ..self }
    }

    /// Expects this name in server certificates, instead of the endpoint's host.
    pub fn server_name(self, name: impl Into<String>) -> Tls {
        Tls { server_name: Some(name.into()), ..self }
    }

    pub(crate) fn connector(self, mut settings: TlsSettings) -> Result<Connector, Error> {
        settings.server_name = self.server_name.or(settings.server_name);
        let own = self.identity.as_ref().map(|[certificate, key]| (&certificate[..], &key[..]));
        match self.rustls {
            Some(_) if self.ca.is_some() || own.is_some() => {
                let message =
                    "PEM certificates cannot be combined with a rustls configuration; use one or \
                     the other";
                return Err(Error::Tls { message: message.into(), cause: None });
            }
            Some(config) => Connector::from_rustls(&settings, &["h2"], config),
            None => Connector::from_pem(&settings, &["h2"], self.ca.as_deref(), own),
        }
        .map_err(Error::from)
    }
}

/// Shows no key.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}
