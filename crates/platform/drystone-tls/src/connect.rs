//! The client side.

use crate::bundle::Bundle;
use crate::materials::{LoadedFiles, Side, TlsFiles};
use crate::pair;
use crate::refusal::explain;
use crate::shared_check::SharedCheck;
use crate::verify::ServerVerifier;
use crate::{Error, Expiry, HANDSHAKE_MAX, Pair, Revocable, Settings};
use drystone_types::text::with_sources;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use std::fmt;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Performs the client's handshake on new connections. Clones share their state.
#[derive(Clone)]
pub struct Connector {
    shared: Arc<Shared>,
    own_check: Option<Arc<OwnCheck>>,
    /// Replaces the files.
    fixed: Option<Arc<ClientConfig>>,
}

/// Says why a certificate, in DER, must not be presented.
type OwnCheck = dyn Fn(&[u8]) -> Result<(), String> + Send + Sync;

struct Shared {
    materials: Arc<TlsFiles>,
    protocols: Vec<Vec<u8>>,
    built: SharedCheck<(LoadedFiles, Arc<ClientConfig>)>,
}

impl Connector {
    /// Checks the settings and reads the files. `protocols` are offered to the server, such as
    /// `h2`; without any the server assumes HTTP/1.1.
    ///
    /// # Errors
    /// When a setting or a file is invalid.
    pub fn new(settings: &Settings, protocols: &[&str]) -> Result<Self, Error> {
        let materials = Arc::new(TlsFiles::open(settings, Side::Dials)?);
        let protocols = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        let shared = Arc::new(Shared { materials, protocols, built: SharedCheck::new() });
        Ok(Self { shared, own_check: None, fixed: None })
    }

    /// [`Connector::new`] with PEM texts in place of files: the trusted CAs, and the own certificate with
    /// its key. What is `None` comes from `settings`, whose files are read only now.
    ///
    /// # Errors
    /// When a setting, a text or a file is invalid.
    pub fn from_pem(
        settings: &Settings,
        protocols: &[&str],
        trusted: Option<&[u8]>,
        own: Option<(&[u8], &[u8])>,
    ) -> Result<Self, Error> {
        let connector = Self::new(settings, protocols)?;
        let mut found = connector.shared.materials.load(trusted.is_none())?;
        if let Some(pem) = trusted {
            found.trusted = Some(Arc::new(Bundle::of("the CA PEM data".as_ref(), pem)?));
        }
        if let Some((cert, key)) = own {
            let names =
                Pair { cert: "the certificate PEM data".into(), key: "the key PEM data".into() };
            found.pair = Some(Arc::new(pair::shown(&names, cert, key)?));
        }
        Ok(Self { fixed: Some(Arc::new(config(&connector.shared, &found)?)), ..connector })
    }

    /// Handshakes as `config` says. Of `settings` only the server's name counts.
    ///
    /// # Errors
    /// Those of [`Connector::new`].
    pub fn from_rustls(
        settings: &Settings,
        protocols: &[&str],
        mut config: ClientConfig,
    ) -> Result<Self, Error> {
        let connector = Self::new(settings, protocols)?;
        config.alpn_protocols.clone_from(&connector.shared.protocols);
        Ok(Self { fixed: Some(Arc::new(config)), ..connector })
    }

    /// Has `check` look at the own certificate, in DER: now, and before each handshake, since the
    /// file may have been replaced. A certificate that it refuses is never presented.
    ///
    /// # Errors
    /// [`Error::Refused`] with the text of `check`.
    pub fn checking_own_certificate(
        self,
        check: impl Fn(&[u8]) -> Result<(), String> + Send + Sync + 'static,
    ) -> Result<Self, Error> {
        let connector = Self { own_check: Some(Arc::new(check)), ..self };
        connector.check_own(&connector.shared.materials.load_without_revoked(false)?)?;
        Ok(connector)
    }

    fn check_own(&self, found: &LoadedFiles) -> Result<(), Error> {
        let own = found.pair.as_ref().and_then(|pair| pair.key.cert.first());
        let (Some(check), Some(own)) = (&self.own_check, own) else { return Ok(()) };
        check(own).map_err(|reason| Error::Refused { reason })
    }

    /// Performs the handshake, within [`HANDSHAKE_MAX`]. `host` is the server's host in its URL: a
    /// name, or an address without brackets; [`Settings::server_name`] overrides it. The connection is
    /// closed when the server's certificate is revoked.
    ///
    /// # Errors
    /// When the handshake fails or the server's certificate is refused. The text is for people.
    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        host: &str,
    ) -> io::Result<Revocable<TlsStream<S>>> {
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out");
        let stream =
            timeout(HANDSHAKE_MAX, self.shake_hands(stream, host)).await.map_err(late)??;

        let TlsFiles { settings, revoked, .. } = &*self.shared.materials;
        // A handshake that does not verify the server ignores the list too.
        let list = if settings.skip_verify { None } else { revoked.as_ref() };
        Revocable::new(stream, list, |stream| stream.get_ref().1.peer_certificates())
    }

    /// The expiry times of the certificates used for dialling. Blocks on file I/O.
    #[must_use]
    pub fn expiries(&self) -> Vec<Expiry> {
        self.shared.materials.expiries()
    }

    async fn shake_hands<S>(&self, stream: S, host: &str) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = self.shared.materials.settings.server_name.as_deref().unwrap_or(host);
        let name = ServerName::try_from(host.to_owned()).map_err(|error| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("{host:?}: {error}"))
        })?;
        let config = self.config().await.map_err(|error| io::Error::other(with_sources(&error)))?;
        let connected = TlsConnector::from(config).connect(name, stream).await;
        connected.map_err(|error| io::Error::new(error.kind(), explain(&error)))
    }

    /// The configuration for the current files.
    async fn config(&self) -> Result<Arc<ClientConfig>, Error> {
        if let Some(fixed) = &self.fixed {
            return Ok(fixed.clone());
        }

        let shared = self.shared.clone();
        let check = move |last: Option<&(LoadedFiles, Arc<ClientConfig>)>| {
            let found = shared.materials.load(!shared.materials.settings.skip_verify)?;
            let config = match last.filter(|(files, _)| files.same(&found)) {
                Some((_, config)) => config.clone(),
                None => Arc::new(config(&shared, &found)?),
            };
            Ok((found, config))
        };
        let (found, config) = self.shared.built.run(check).await?;
        self.check_own(&found)?;
        Ok(config)
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").field("materials", &self.shared.materials).finish()
    }
}

fn config(shared: &Shared, found: &LoadedFiles) -> Result<ClientConfig, Error> {
    let Shared { materials, protocols, .. } = shared;
    let provider = materials.chosen.provider.clone();
    let refused = |error: String| Error::Refused { reason: error };
    let trusted = if materials.settings.skip_verify {
        None
    } else {
        let trusted = found.trusted.clone().filter(|trusted| !trusted.certs.is_empty());
        Some(trusted.ok_or(Error::NoAuthorities)?)
    };
    let verifier = ServerVerifier { trusted, rules: materials.rules(found) };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&materials.chosen.versions)
        .map_err(|error| refused(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match &found.pair {
        Some(pair) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair.key.clone())))
        }
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    config.alpn_protocols.clone_from(protocols);
    Ok(config)
}
