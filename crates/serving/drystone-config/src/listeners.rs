//! The certificates that a configuration names for its listeners.

use crate::config::Config;
use crate::urls::is_secure;
use anyhow::Context as _;
use drystone_tls::{Acceptor, Expiry, Settings};
use std::time::SystemTime;

/// The TLS settings of the listeners.
#[derive(Clone, Debug, Default)]
pub struct Listeners {
    /// For clients; `None` if no client URL uses TLS.
    pub client: Option<ClientTls>,
    /// For health checks and metrics. Client certificates must match the remote address, as in
    /// etcd, which checks that here but not for clients.
    pub probes: Option<ClientTls>,
    /// For other members.
    pub peer: Option<Acceptor>,
}

/// TLS for clients.
#[derive(Clone, Debug)]
pub struct ClientTls {
    /// Makes the handshakes.
    pub acceptor: Acceptor,
    /// Whether the common name of a client certificate is a user.
    pub names_users: bool,
}

impl Listeners {
    /// Reads the certificates of all listeners with TLS.
    ///
    /// # Errors
    /// An invalid certificate or key.
    pub fn open(config: &Config) -> anyhow::Result<Self> {
        let any_secure = |urls: &[String]| urls.iter().any(|url| is_secure(url));
        let tls = |settings: &Settings| {
            let acceptor = Acceptor::new(settings).context("cannot set up client TLS")?;
            anyhow::Ok(ClientTls { acceptor, names_users: settings.client_cert_auth })
        };
        let for_clients = [&config.listen_client_urls, &config.listen_client_http_urls];
        let client = for_clients.into_iter().any(|urls| any_secure(urls));
        let client = client.then(|| tls(&config.tls.client));
        let probes = any_secure(&config.listen_metrics_urls)
            .then(|| tls(&Settings { check_remote_address: true, ..config.tls.client.clone() }));
        let peer = any_secure(&config.listen_peer_urls)
            .then(|| Acceptor::new(&config.tls.peer).context("cannot set up peer TLS"));
        let client = client.transpose()?;
        let probes = probes.transpose()?;
        Ok(Self { client, probes, peer: peer.transpose()? })
    }

    /// When the certificates in use expire, each with the listeners that use it: `client` or
    /// `peer`. Blocks on files.
    pub fn expiries(&self) -> Vec<(&'static str, Expiry)> {
        // Clients and health checks use the same files.
        let client = self.client.as_ref().or(self.probes.as_ref());
        let client = client.map(|tls| tls.acceptor.expiries()).unwrap_or_default();
        let peer = self.peer.as_ref().map(Acceptor::expiries).unwrap_or_default();
        let client = client.into_iter().map(|expiry| ("client", expiry));
        client.chain(peer.into_iter().map(|expiry| ("peer", expiry))).collect()
    }
}

/// When the configured certificates expire, each with its purpose. Generated ones are not included.
///
/// # Errors
/// A certificate or a key cannot be used.
pub fn certificates(config: &Config) -> anyhow::Result<Vec<(String, SystemTime)>> {
    let mut config = config.clone();
    if config.tls.client_auto && config.tls.client.pair.is_none() {
        config.listen_client_urls.clear();
        config.listen_client_http_urls.clear();
        config.listen_metrics_urls.clear();
    }
    if config.tls.peer_auto && config.tls.peer.pair.is_none() {
        config.listen_peer_urls.clear();
    }
    let expiries = Listeners::open(&config)?.expiries().into_iter();
    let named = |(side, expiry): (&str, Expiry)| {
        (format!("{side} {}", expiry.of.replace('_', " ")), expiry.at)
    };
    Ok(expiries.map(named).collect())
}
