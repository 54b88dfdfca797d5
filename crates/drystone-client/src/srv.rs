//! DNS SRV records: the servers of a domain for a service.

use drystone_net::dns::services;
pub use drystone_types::Resolver;

/// Go's text, and so etcd's, for a name without records.
const NO_SUCH_HOST: &str = "no such host";

/// A server in an SRV record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SrvTarget {
    /// Servers with the lowest number are to be used first.
    pub priority: u16,
    /// The host, without the final dot of DNS names.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl SrvTarget {
    /// Host and port as in a URL.
    pub fn authority(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }
}

/// Why no servers were found.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SrvError {
    /// The system's resolver configuration is invalid.
    #[error("cannot use the system's DNS resolver: {message}")]
    System {
        /// What is wrong with it.
        message: String,
    },
    /// There are no such records, or no name server answered.
    #[error("lookup {name}: {message}")]
    Lookup {
        /// The requested name.
        name: String,
        /// The resolver's error text.
        message: String,
    },
    /// Neither the TLS service nor the plaintext service exists.
    #[error("dns lookup errors: {secure} and {clear}")]
    Neither {
        /// The error of the service with TLS.
        secure: Box<SrvError>,
        /// The error of the service without TLS.
        clear: Box<SrvError>,
    },
}

/// Looks up the servers for `_SERVICE._tcp.DOMAIN`, ordered by priority. Servers with the same
/// priority are ordered by name, regardless of their weights.
///
/// # Errors
/// Returns [`SrvError`] if the lookup fails, or if the name exists but lists no servers. The lookup
/// times out after 60 s.
pub async fn lookup_srv(
    service: &str,
    domain: &str,
    resolver: Resolver,
) -> Result<Vec<SrvTarget>, SrvError> {
    let name = format!("_{service}._tcp.{domain}");
    let failed = |message: String| SrvError::Lookup { name: name.clone(), message };
    let server = match resolver {
        Resolver::System => None,
        Resolver::At(server) => Some(server),
    };
    let found = services(&name, server).await.map_err(|error| failed(error.to_string()))?;

    // A single dot means that the service is deliberately unavailable (RFC 2782).
    let available = found.into_iter().filter(|(_, host, _)| !host.is_empty());
    let target = |(priority, host, port)| SrvTarget { priority, host, port };
    let mut targets = Vec::from_iter(available.map(target));
    targets.sort();
    targets.dedup();
    if targets.is_empty() { Err(failed(NO_SUCH_HOST.to_owned())) } else { Ok(targets) }
}

/// Looks up a domain's client endpoints: first the `etcd-client-ssl` service, then `etcd-client`. A
/// non-empty suffix is appended to each service name as `-SUFFIX`.
///
/// # Errors
/// [`SrvError::Neither`] when neither service exists.
pub async fn discover_endpoints(
    domain: &str,
    suffix: &str,
    resolver: Resolver,
) -> Result<Vec<String>, SrvError> {
    let named = |service: &str| match suffix {
        "" => service.to_owned(),
        suffix => format!("{service}-{suffix}"),
    };
    let secure = lookup_srv(&named("etcd-client-ssl"), domain, resolver).await;
    let clear = lookup_srv(&named("etcd-client"), domain, resolver).await;
    if let (Err(secure), Err(clear)) = (&secure, &clear) {
        let secure = Box::new(secure.clone());
        let clear = Box::new(clear.clone());
        return Err(SrvError::Neither { secure, clear });
    }
    let urls = |scheme: &'static str, targets: Result<Vec<SrvTarget>, SrvError>| {
        let targets = targets.unwrap_or_default().into_iter();
        targets.map(move |target| format!("{scheme}://{}", target.authority()))
    };
    Ok(urls("https", secure).chain(urls("http", clear)).collect())
}
