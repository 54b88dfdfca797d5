//! TLS settings.

use super::file::CLIENT_ALLOWED_CN;
use super::values::Values;
use super::{UsageError, is_secure};
use drystone_tls::{Error, Pair, Settings};
use std::net::SocketAddr;
use std::path::PathBuf;

/// TLS for clients and peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsConfig {
    /// For clients.
    pub client: Settings,
    /// For peers, in both directions.
    pub peer: Settings,
    /// Whether to generate a self-signed certificate for clients if none is configured.
    pub client_auto: bool,
    /// Whether to generate one for peers if none is configured.
    pub peer_auto: bool,
    /// Validity of generated certificates in years.
    pub self_signed_years: u64,
}

/// Reads the TLS flags and checks them against the listen URLs.
///
/// # Errors
/// The first error, with etcd's text.
pub(super) fn tls(values: &Values) -> Result<TlsConfig, UsageError> {
    let skips = values.bool("peer-skip-client-san-verification");
    let mut config = TlsConfig {
        client: settings(values, "", "client-").map_err(refused)?,
        peer: settings(values, "peer-", "peer-").map_err(refused)?,
        client_auto: values.bool("auto-tls"),
        peer_auto: values.bool("peer-auto-tls"),
        self_signed_years: match values.uint("self-signed-cert-validity") {
            // As in etcd: 0 means the default in a file, and is a value on the command line.
            0 if values.is_from_file() => 1,
            years => years,
        },
    };
    config.peer.check_remote_address = !skips;
    config.client.allowed_cns.clone_from(&values.client_allowed_cns);
    config.peer.allowed_cns = values.list("peer-cert-allowed-cn");
    let domain = values.text("discovery-srv");
    if !domain.is_empty() && config.peer.trusted_ca.is_none() {
        // As in etcd: peers need a certificate for the domain. etcd checks this only at the first
        // start.
        config.peer.server_name = Some(domain.to_owned());
    }
    config.client.check().map_err(refused)?;
    config.peer.check().map_err(refused)?;
    check_listeners(values, &config)?;
    check_restrictions(values, &config)?;
    Ok(config)
}

/// The settings for clients or for peers. Most of their flags begin with `prefix`, which is empty
/// for clients. Two begin with `side`.
fn settings(values: &Values, prefix: &str, side: &str) -> Result<Settings, Error> {
    let text = |name: &str| values.text(&format!("{prefix}{name}"));
    let path = |text: &str| (!text.is_empty()).then(|| PathBuf::from(text));
    let version_max = values.text("tls-max-version");
    Ok(Settings {
        pair: Pair::of(text("cert-file"), text("key-file"))?,
        client_pair: Pair::for_dialling(text("client-cert-file"), text("client-key-file"))?,
        trusted_ca: path(text("trusted-ca-file")),
        client_cert_auth: values.bool(&format!("{prefix}client-cert-auth")),
        allowed_hostnames: values.list(&format!("{side}cert-allowed-hostname")),
        crl: path(values.text(&format!("{side}crl-file"))),
        version_min: match values.text("tls-min-version") {
            // An empty value in a file means the default.
            "" => drystone_tls::Version::Tls12,
            version => version.parse()?,
        },
        version_max: (!version_max.is_empty()).then(|| version_max.parse()).transpose()?,
        suites: values.list("cipher-suites"),
        ..Settings::default()
    })
}

fn check_listeners(values: &Values, config: &TlsConfig) -> Result<(), UsageError> {
    let secure = |list| {
        let mut urls = values.urls(list).into_iter();
        urls.find(|url| is_secure(url))
    };
    let no_client_pair = config.client.pair.is_none() && !config.client_auto;
    for list in ["listen-client-urls", "listen-client-http-urls"] {
        if no_client_pair && let Some(url) = secure(list) {
            return Err(UsageError::config(format!(
                "TLS key/cert (--cert-file, --key-file) must be provided for client url {url} \
                 with HTTPS scheme"
            )));
        }
    }
    if secure("listen-metrics-urls").is_some() && no_client_pair {
        return Err(UsageError::config(
            "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url",
        ));
    }
    let no_peer_pair = config.peer.pair.is_none() && !config.peer_auto;
    if no_peer_pair && let Some(url) = secure("listen-peer-urls") {
        let address = url.split_once("://").map_or("", |(_, address)| address);
        return Err(UsageError::config(format!(
            "cannot listen on TLS for {address}: {}",
            Error::NoPair
        )));
    }
    Ok(())
}

/// Refuses a setting that restricts who may connect if no listener would enforce it. etcd only warns.
/// A plaintext URL beside one with TLS is a deliberate choice, and so is allowed. So are listeners that only
/// this machine can reach, such as a single member's default peer URL or a port for maintenance.
fn check_restrictions(values: &Values, config: &TlsConfig) -> Result<(), UsageError> {
    let client_lists = ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls"];
    let sides = [
        (&config.client, &client_lists[..], "", "client-"),
        (&config.peer, &["listen-peer-urls"], "peer-", "peer-"),
    ];

    for (settings, lists, prefix, side) in sides {
        let demand = format!("--{prefix}client-cert-auth");
        let filter = if settings.crl.is_some() {
            Some(format!("--{side}crl-file"))
        } else if !settings.allowed_hostnames.is_empty() {
            Some(format!("--{side}cert-allowed-hostname"))
        } else if !settings.allowed_cns.is_empty() {
            // For clients, only a file can set this list.
            let name = if prefix.is_empty() { CLIENT_ALLOWED_CN } else { "--peer-cert-allowed-cn" };
            Some(name.to_owned())
        } else {
            None
        };

        let has_tls = lists.iter().any(|list| values.has_tls_url(list));
        // A trusted CA also verifies the members that this member connects to.
        let dials = !prefix.is_empty() || !values.text("join").is_empty();
        let restriction = if settings.client_cert_auth {
            Some(demand.clone())
        } else if settings.trusted_ca.is_some() && !dials {
            Some("--trusted-ca-file".to_owned())
        } else {
            filter.clone()
        };
        // TLS for metrics protects no data.
        let serving = lists.iter().filter(|list| **list != "listen-metrics-urls");
        let serving = Vec::from_iter(serving.flat_map(|list| values.urls(list)));
        if is_exposed_without_tls(&serving)
            && let Some(restriction) = restriction
        {
            return Err(UsageError::config(format!(
                "{restriction} would not protect the data, because no URL in --{} uses TLS. Listen \
                 on an https URL, or remove the setting until you do. Without it, an https metrics \
                 URL is open to anyone too",
                lists[0]
            )));
        }
        if has_tls
            && !settings.wants_client_certs()
            && let Some(filter) = filter
        {
            return Err(UsageError::config(format!(
                "{filter} would have no effect, because connections need no certificate. Set \
                 --{prefix}trusted-ca-file and {demand}, or remove the setting"
            )));
        }
    }
    Ok(())
}

pub(crate) fn is_exposed_without_tls(urls: &[String]) -> bool {
    !urls.iter().any(|url| is_secure(url)) && !urls.iter().all(|url| is_local(url))
}

fn is_local(url: &str) -> bool {
    let address = url.split_once("://").map_or("", |(_, address)| address);
    url.starts_with("unix")
        || address.starts_with("localhost:")
        || address.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_loopback())
}

fn refused(error: Error) -> UsageError {
    UsageError::config(error.to_string())
}

#[cfg(test)]
mod tests;
