//! Connections with TLS.

use std::sync::Arc;

use drystone_net::address::Address;
use drystone_tls::Connector;
use drystone_types::text::with_sources;

use super::{Connection, Dial, Dialing, connect};
use crate::{Config, Endpoint, Error};

impl From<drystone_tls::Error> for Error {
    fn from(error: drystone_tls::Error) -> Error {
        Error::Tls { message: with_sources(&error), cause: Some(Arc::new(error)) }
    }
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
        let connector = match config.in_memory_tls.clone() {
            Some(tls) => tls.connector(settings)?,
            None => Connector::new(&settings, &["h2"])?,
        };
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
        let connector = self.connector.clone();
        let authority = endpoint.authority().clone();
        Box::pin(async move {
            let host = Address::parse(authority.as_str()).map_or(authority.host(), Address::host);
            let stream: Box<dyn Connection> =
                Box::new(connector.connect(connecting.await?, host).await?);
            Ok(stream)
        })
    }
}
