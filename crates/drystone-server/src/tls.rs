//! TLS of the listeners and of connections to other members.

mod clients;
mod listen;
mod peers;

pub(crate) use clients::accepted;
pub(crate) use listen::{BoundSocket, ListenAddress, bind};
pub(crate) use peers::{dialer, listening};

use anyhow::Context;
use drystone_config::{Config, is_secure, split_host_port};
use drystone_tls::{Rejected, self_signed};
use std::net::SocketAddr;

/// Creates the certificates for `--auto-tls` and `--peer-auto-tls` unless they exist, and logs
/// warnings about unused certificates. Blocks on files.
///
/// # Errors
/// A certificate cannot be created or written.
pub(crate) fn prepare(config: &mut Config) -> anyhow::Result<()> {
    let years = config.tls.self_signed_years;
    let fixtures = config.data_dir.join("fixtures");
    let hosts = |urls: &[String]| -> Vec<String> {
        let mut hosts: Vec<String> = urls.iter().filter_map(|url| host(url)).collect();
        hosts.dedup();
        hosts
    };
    let tls = &mut config.tls;
    if tls.client_auto && tls.client.pair.is_some() {
        tracing::warn!("ignoring client auto TLS since certs given");
    } else if tls.client_auto {
        let made = self_signed(&fixtures.join("client"), &hosts(&config.listen_client_urls), years);
        tls.client.pair = Some(announce(made.context("--auto-tls")?));
    }
    if tls.peer_auto && tls.peer.pair.is_some() {
        tracing::warn!("ignoring peer auto TLS since certs given");
    } else if tls.peer_auto {
        let made = self_signed(&fixtures.join("peer"), &hosts(&config.listen_peer_urls), years);
        tls.peer.pair = Some(announce(made.context("--peer-auto-tls")?));
        // Self-signed certificates cannot be verified: connections are encrypted but not
        // authenticated.
        tls.peer.skip_verify = true;
    }
    warn_of_clear_urls(config);
    Ok(())
}

fn announce(made: drystone_tls::SelfSigned) -> drystone_tls::Pair {
    if let Some(until) = made.made_until {
        let path = made.pair.cert.display().to_string();
        tracing::warn!(path, until, "automatically generate certificates");
    }
    made.pair
}

/// As in etcd only the scheme of a URL enables TLS, not a certificate.
fn warn_of_clear_urls(config: &Config) {
    for url in config.listen_peer_urls.iter().filter(|url| !is_secure(url)) {
        if config.tls.peer.pair.is_some() {
            tracing::warn!(
                "peer-url" = url,
                "scheme is HTTP while key and cert files are present; ignoring key and cert files"
            );
        }
        if config.tls.peer.client_cert_auth {
            tracing::warn!(
                "peer-url" = url,
                "scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert \
                 auth for this URL"
            );
        }
    }
    for url in config.listen_client_urls.iter().filter(|url| !is_secure(url)) {
        if config.tls.client.pair.is_some() {
            tracing::warn!(
                "client-url" = url,
                "scheme is http or unix while key and cert files are present; ignoring key and \
                 cert files"
            );
        }
        if config.tls.client.client_cert_auth {
            tracing::warn!(
                "client-url" = url,
                "scheme is http or unix while --client-cert-auth is enabled; ignoring client cert \
                 auth for this URL"
            );
        }
    }
}

/// The host of a URL, without the brackets of an IPv6 address.
fn host(url: &str) -> Option<String> {
    let (_, authority) = url.split_once("://")?;
    let (host, _) = split_host_port(authority)?;
    Some(host.to_owned())
}

/// Logs a rejected connection, at debug level if the client closed it.
fn log_rejected(endpoint: &str, remote: Option<SocketAddr>, why: &Rejected) {
    let remote = remote.map(|remote| remote.to_string()).unwrap_or_default();
    let (server_name, ips, names) = match why {
        Rejected::Closed => {
            tracing::debug!("remote-addr" = remote, endpoint, "rejected connection: EOF");
            return;
        }
        Rejected::Handshake { server_name, .. } => (server_name.clone(), vec![], vec![]),
        Rejected::Address { ip_addresses, dns_names, .. } => {
            (None, ip_addresses.clone(), dns_names.clone())
        }
        _ => (None, vec![], vec![]),
    };
    let server_name = server_name.unwrap_or_default();
    let error = drystone_types::text::with_sources(why);
    tracing::warn!(
        "remote-addr" = remote,
        "server-name" = server_name,
        "ip-addresses" = ?ips,
        "dns-names" = ?names,
        error,
        "rejected connection on {endpoint} endpoint"
    );
}

/// The error for a rejected connection that was logged already.
fn already_logged() -> std::io::Error {
    std::io::ErrorKind::UnexpectedEof.into()
}
