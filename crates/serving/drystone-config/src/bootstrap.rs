//! How a new member finds the members of its cluster.

use super::parse_urls;
use super::usage::UsageError;
use super::values::Values;
use drystone_tls::{Pair, Settings};
use drystone_types::Resolver;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Names of members and their peer URLs.
type Members = Vec<(String, Vec<String>)>;

/// How a new member finds the members of its cluster. Not used once the member has a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Bootstrap {
    /// From `--initial-cluster`.
    Listed {
        /// Why the list is invalid, if it is.
        fault: Option<String>,
    },
    /// From SRV records in DNS.
    Srv(SrvConfig),
    /// From the keys of another cluster (v3 discovery).
    Registry(Box<RegistryConfig>),
}

/// DNS discovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvConfig {
    /// The domain whose SRV records list the members.
    pub domain: String,
    /// Suffix of the SRV service names; may be empty.
    pub service: String,
    /// The name servers. There is no flag for them: parsing sets the system's.
    pub resolver: Resolver,
}

/// v3 discovery: new members register in the keys of another cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct RegistryConfig {
    /// Endpoints of that cluster.
    pub endpoints: Vec<String>,
    /// Token of the new cluster. A secret: it allows joining the cluster.
    pub token: String,
    /// Dial timeout.
    pub dial_timeout: Duration,
    /// Timeout of a request.
    pub request_timeout: Duration,
    /// Idle time before a keepalive ping.
    pub keepalive_time: Duration,
    /// Timeout of a keepalive ping.
    pub keepalive_timeout: Duration,
    /// TLS settings. Endpoints with `https` use TLS even without them.
    pub tls: Option<Settings>,
    /// User name; empty disables authentication.
    pub user: String,
    /// Password of the user.
    pub password: String,
}

impl fmt::Debug for RegistryConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("RegistryConfig");
        shown.field("endpoints", &self.endpoints).field("user", &self.user);
        shown.finish_non_exhaustive()
    }
}

/// The way that the flags choose, and the members if they are listed. `checks` has refused
/// combinations.
///
/// # Errors
/// A certificate without its key.
pub(super) fn bootstrap(
    values: &Values,
    name: &str,
    peer_urls: &[String],
) -> Result<(Bootstrap, Members), UsageError> {
    let text = |name: &str| values.text(name).to_owned();
    if !values.text("discovery-srv").is_empty() {
        let domain = text("discovery-srv");
        let service = text("discovery-srv-name");
        let srv = SrvConfig { domain, service, resolver: Resolver::System };
        return Ok((Bootstrap::Srv(srv), Vec::new()));
    }
    if !values.text("discovery-endpoints").is_empty() {
        let registry = RegistryConfig {
            endpoints: values.list("discovery-endpoints"),
            token: text("discovery-token"),
            dial_timeout: values.duration("discovery-dial-timeout"),
            request_timeout: values.duration("discovery-request-timeout"),
            keepalive_time: values.duration("discovery-keepalive-time"),
            keepalive_timeout: values.duration("discovery-keepalive-timeout"),
            tls: registry_tls(values)?,
            user: text("discovery-user"),
            password: text("discovery-password"),
        };
        return Ok((Bootstrap::Registry(Box::new(registry)), Vec::new()));
    }
    // etcd ignores this variable, and each member then bootstraps its own cluster.
    if !values.text("discovery").is_empty() && values.text("initial-cluster").is_empty() {
        let fault = "ETCD_DISCOVERY is set, but etcd no longer supports v2 discovery; use \
             --initial-cluster, --discovery-endpoints or --discovery-srv instead";
        return Ok((Bootstrap::Listed { fault: Some(fault.to_owned()) }, Vec::new()));
    }
    Ok(match listed(values, name, peer_urls) {
        Ok(members) => (Bootstrap::Listed { fault: None }, members),
        Err(fault) => (Bootstrap::Listed { fault: Some(fault) }, Vec::new()),
    })
}

/// TLS settings for v3 discovery, read like etcdctl's flags.
fn registry_tls(values: &Values) -> Result<Option<Settings>, UsageError> {
    let pair = Pair::of(values.text("discovery-cert"), values.text("discovery-key"))
        .map_err(|error| UsageError::config(error.to_string()))?;
    let ca = values.text("discovery-cacert");
    let settings = Settings {
        client_pair: pair,
        trusted_ca: (!ca.is_empty()).then(|| ca.into()),
        skip_verify: values.bool("discovery-insecure-skip-tls-verify"),
        ..Settings::default()
    };
    let is_set = settings != Settings::default();
    Ok((is_set || !values.bool("discovery-insecure-transport")).then_some(settings))
}

/// The members in `--initial-cluster`; without the flag only this member.
///
/// # Errors
/// Why the list is invalid. Only a new member needs it.
fn listed(values: &Values, name: &str, peer_urls: &[String]) -> Result<Members, String> {
    match values.text("initial-cluster") {
        "" => Ok(vec![(name.to_owned(), peer_urls.to_vec())]),
        text => parse_initial_cluster(text).map_err(|reason| {
            format!("{reason} (in --initial-cluster={text}; expected name=http://host:port,...)")
        }),
    }
}

/// Reads `name=url,name=url`. Members are sorted by name; a member with several URLs is listed
/// several times, and its URLs are sorted.
///
/// # Errors
/// The invalid URL and the reason.
pub fn parse_initial_cluster(text: &str) -> Result<Vec<(String, Vec<String>)>, String> {
    let mut by_name: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let (name, url) = item.split_once('=').unwrap_or((item, ""));
        if url.is_empty() {
            // etcd's message for a missing URL.
            return Err("URL scheme must be http, https, unix, or unixs: ".to_owned());
        }
        by_name.entry(name.to_owned()).or_default().append(&mut parse_urls(url)?);
    }
    for urls in by_name.values_mut() {
        urls.sort();
    }
    Ok(by_name.into_iter().collect())
}
