//! The server side.

use crate::bundle::Bundle;
use crate::certificate::Certificate;
use crate::key_exchange::P521;
use crate::materials::{LoadedFiles, Side, TlsFiles};
use crate::refusal::{explain, is_refused_remotely};
use crate::san::{Matcher, Resolver, SystemResolver};
use crate::shared_check::SharedCheck;
use crate::verify::ClientVerifier;
use crate::{Error, Expiry, HANDSHAKE_MAX, Rejected, Revocable, Settings, san};
use rustls::ServerConfig;
use rustls::crypto::{CryptoProvider, SupportedKxGroup as _};
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// The supported protocols, in order of preference.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// With rustls's 64 KiB, each write is just too large for one of the kernel's packets, and leaves a tiny second one.
const UNSENT_BYTES_MAX: usize = (64 << 10) - 256;

/// Performs the server's handshake on accepted streams. Clones share their state.
#[derive(Clone)]
pub struct Acceptor {
    shared: Arc<Shared>,
}

struct Shared {
    materials: Arc<TlsFiles>,
    names: Matcher,
    built: SharedCheck<(LoadedFiles, Configs)>,
}

#[derive(Clone)]
struct Configs {
    /// For clients that offer a supported protocol, or none at all.
    usual: Arc<ServerConfig>,
    /// For clients that only offer others: no protocol is selected, as in Go, so they use HTTP/1.1.
    silent: Arc<ServerConfig>,
}

/// Information about the client from the handshake.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandshakeInfo {
    /// Whether HTTP/2 was negotiated; HTTP/1.1 otherwise.
    pub http2: bool,
    /// The server name that it requested.
    pub server_name: Option<String>,
    /// Whether it sent a certificate, which then was verified.
    pub verified: bool,
    /// The common name in its verified certificate. `None` also when that is empty.
    pub common_name: Option<String>,
}

/// An established connection.
#[derive(Debug)]
pub struct Accepted<S> {
    /// The decrypted stream.
    pub stream: Revocable<TlsStream<S>>,
    /// The client.
    pub far_end: HandshakeInfo,
}

impl Acceptor {
    /// Checks the settings and reads the files.
    ///
    /// # Errors
    /// When a setting or a file is invalid.
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        Self::with_names(settings, Arc::new(SystemResolver))
    }

    /// Like [`Acceptor::new`], with `names` instead of the system's resolver for comparing
    /// certificates with addresses.
    ///
    /// # Errors
    /// When a setting or a file is invalid.
    pub fn with_names(settings: &Settings, names: Arc<dyn Resolver>) -> Result<Self, Error> {
        if settings.pair.is_none() {
            return Err(Error::NoPair);
        }
        let materials = Arc::new(TlsFiles::open(settings, Side::Accepts)?);
        // Build everything except the revocation list now, to detect errors early.
        let pair = materials.load_without_revoked(settings.wants_client_certs())?;
        configs(&materials, &pair, materials.chosen.provider.clone())?;
        let names = Matcher::new(names);
        Ok(Self { shared: Arc::new(Shared { materials, names, built: SharedCheck::new() }) })
    }

    /// Performs the handshake, within [`HANDSHAKE_MAX`]. `remote` is the client's IP address, if
    /// there is one. Call this in a separate task for each connection. The connection is closed when its
    /// certificate is revoked.
    ///
    /// # Errors
    /// Why the client was refused.
    pub async fn accept<S>(
        &self,
        stream: S,
        remote: Option<IpAddr>,
    ) -> Result<Accepted<S>, Rejected>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let shaken = timeout(HANDSHAKE_MAX, self.shake_hands(stream, remote)).await;
        shaken.unwrap_or(Err(Rejected::Late))
    }

    /// The expiry times of this listener's certificates. Blocks on file I/O.
    #[must_use]
    pub fn expiries(&self) -> Vec<Expiry> {
        self.shared.materials.expiries()
    }

    async fn shake_hands<S>(
        &self,
        stream: S,
        remote: Option<IpAddr>,
    ) -> Result<Accepted<S>, Rejected>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let started = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await;
        let started = started.map_err(|error| rejected(&error, None))?;
        let hello = started.client_hello();
        let server_name = hello.server_name().map(str::to_owned);
        let is_ours = hello.alpn().is_none_or(|mut known| known.any(|p| PROTOCOLS.contains(&p)));
        let groups = &self.shared.materials.chosen.provider.kx_groups;
        let needs_p521 = hello.named_groups().is_some_and(|offered| {
            offered.contains(&P521.name()) && !groups.iter().any(|it| offered.contains(&it.name()))
        });

        let configs = self.configs(needs_p521).await?;
        let config = if is_ours { configs.usual } else { configs.silent };
        let stream = started.into_stream(config).await;
        let mut stream = stream.map_err(|error| rejected(&error, server_name.clone()))?;
        stream.get_mut().1.set_buffer_limit(Some(UNSENT_BYTES_MAX));

        let (_, connection) = stream.get_ref();
        // A certificate that the client sent was verified, or none was requested.
        let shown = connection.peer_certificates().and_then(|certs| certs.first());
        let leaf = shown
            .map(|der| Certificate::parse(der))
            .transpose()
            .map_err(|reason| Rejected::Handshake { reason, server_name: server_name.clone() })?;
        if let (Some(leaf), Some(remote), true) =
            (&leaf, remote, self.shared.materials.settings.check_remote_address)
        {
            san::check(&leaf.extensions.names, remote, &self.shared.names).await?;
        }

        let far_end = HandshakeInfo {
            http2: connection.alpn_protocol() == Some(PROTOCOLS[0]),
            server_name,
            verified: leaf.is_some(),
            common_name: leaf.and_then(|leaf| leaf.common_name).filter(|name| !name.is_empty()),
        };
        let list = self.shared.materials.revoked.as_ref();
        let stream = Revocable::new(stream, list, |stream| stream.get_ref().1.peer_certificates());
        Ok(Accepted { stream: stream.map_err(|error| rejected(&error, None))?, far_end })
    }

    /// The configurations for the current files.
    async fn configs(&self, needs_p521: bool) -> Result<Configs, Error> {
        let materials = self.shared.materials.clone();
        let check = move |last: Option<&(LoadedFiles, Configs)>| {
            let found = materials.load(materials.settings.wants_client_certs())?;
            let configs = match last.filter(|(files, _)| files.same(&found)) {
                Some((_, configs)) => configs.clone(),
                None => configs(&materials, &found, materials.chosen.provider.clone())?,
            };
            Ok((found, configs))
        };
        let (found, usual) = self.shared.built.run(check).await?;
        if !needs_p521 {
            return Ok(usual);
        }

        // rustls would prefer this slow curve to X25519, so only a client that has nothing else gets it.
        let materials = &self.shared.materials;
        let provider = (*materials.chosen.provider).clone();
        configs(materials, &found, Arc::new(CryptoProvider { kx_groups: vec![&P521], ..provider }))
    }
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acceptor").field("materials", &self.shared.materials).finish()
    }
}

fn configs(
    materials: &TlsFiles,
    found: &LoadedFiles,
    provider: Arc<CryptoProvider>,
) -> Result<Configs, Error> {
    let refused = |reason: String| Error::Refused { reason };
    let builder = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&materials.chosen.versions)
        .map_err(|error| refused(error.to_string()))?;
    let builder = if materials.settings.wants_client_certs() {
        let trusted = found.trusted.clone().ok_or(Error::NoAuthorities)?;
        let verifier = verifier(materials, found, trusted)?;
        builder.with_client_cert_verifier(Arc::new(verifier))
    } else {
        builder.with_no_client_auth()
    };
    let pair = found.pair.as_ref().ok_or(Error::NoPair)?;
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(pair.key.clone())));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    let silent = Arc::new(config.clone());
    config.alpn_protocols = PROTOCOLS.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Configs { usual: Arc::new(config), silent })
}

fn verifier(
    materials: &TlsFiles,
    found: &LoadedFiles,
    trusted: Arc<Bundle>,
) -> Result<ClientVerifier, Error> {
    if trusted.certs.is_empty() {
        return Err(Error::NoAuthorities);
    }
    if let Some(revoked) = &found.revoked {
        revoked.question(&trusted);
    }
    Ok(ClientVerifier::new(trusted, materials.rules(found)))
}

fn rejected(error: &io::Error, server_name: Option<String>) -> Rejected {
    match error.kind() {
        io::ErrorKind::UnexpectedEof
        | io::ErrorKind::ConnectionReset
        | io::ErrorKind::BrokenPipe => Rejected::Closed,
        // Go's clients send one alert for all causes, and monitoring tools search for its text.
        _ if is_refused_remotely(error) => {
            let reason = format!("{} (remote error: tls: bad certificate)", explain(error));
            Rejected::Handshake { reason, server_name }
        }
        _ => Rejected::Handshake { reason: explain(error), server_name },
    }
}
