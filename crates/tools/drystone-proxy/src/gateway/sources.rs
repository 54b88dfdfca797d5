//! The endpoints of the gateway: from its flag or from DNS.

use super::Flags;
use crate::discovery::{Servers, discover};
use crate::usage::endpoints;
use anyhow::bail;
use drystone_client::{Endpoint, Resolver, SrvTarget, Target};
use drystone_net::address::Address;
use drystone_net::{connect_any, timeout};
use drystone_tls::{Connector, Settings};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// Timeout for the TCP connection on which an endpoint's certificate is checked.
const CHECK_CONNECT_MAX: Duration = Duration::from_secs(5);

/// One endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    /// Endpoints with the lowest number are used first.
    pub(crate) priority: u16,
    /// `host:port`.
    pub(crate) address: String,
}

/// The endpoints that the flags name.
pub(crate) async fn find(flags: &Flags) -> anyhow::Result<Vec<Source>> {
    let found = match discover(flags.discovery(), Resolver::System).await? {
        Some(servers) => verified(servers, flags).await?,
        None => given(&endpoints(&flags.endpoints))?,
    };
    if found.is_empty() {
        bail!("no endpoints found");
    }
    Ok(found)
}

/// The addresses of an endpoint's `host:port`.
pub(crate) async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    let address = Address::parse(address).map_err(io::Error::other)?;
    drystone_net::look_up(address.host(), address.port()).await
}

fn given(endpoints: &[String]) -> anyhow::Result<Vec<Source>> {
    let parse =
        |text: &String| match Endpoint::parse(text).map(|endpoint| endpoint.target().clone()) {
            Ok(Target::Tcp(address)) => Ok(Source { priority: 0, address }),
            Ok(Target::Unix(_)) | Err(_) => bail!("error parsing endpoint {text:?}"),
        };
    endpoints.iter().map(parse).collect()
}

/// The gateway only copies bytes, so this is its one chance to check a server's certificate.
async fn verified(servers: Servers, flags: &Flags) -> anyhow::Result<Vec<Source>> {
    let source =
        |target: SrvTarget| Source { priority: target.priority, address: target.authority() };
    let sources = Vec::from_iter(servers.tls.into_iter().chain(servers.plaintext).map(source));

    // Most clusters have a private CA, so the system's CAs would reject them. Clients still verify each connection.
    let ca = &flags.trusted_ca_file;
    if flags.insecure_discovery || ca.is_empty() {
        return Ok(sources);
    }

    let domain = &flags.discovery_srv;
    let settings = Settings {
        trusted_ca: Some(ca.into()),
        server_name: Some(domain.clone()),
        ..Settings::default()
    };
    let connector = Connector::new(&settings, &["h2"])?;
    let mut valid = Vec::new();
    for source in sources {
        match check(&connector, &source.address, domain).await {
            Ok(()) => valid.push(source),
            Err(error) => tracing::warn!(
                endpoint = source.address,
                %error,
                "skipping an endpoint because its certificate could not be verified"
            ),
        }
    }
    Ok(valid)
}

async fn check(connector: &Connector, address: &str, domain: &str) -> io::Result<()> {
    let stream = timeout(CHECK_CONNECT_MAX, connect_any(look_up(address).await?)).await??;
    connector.connect(stream, domain).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemes_are_removed_and_nonsense_is_refused() {
        let of = |text: &str| given(&[text.to_owned()]).map(|mut found| found.remove(0).address);
        assert_eq!(of("https://a:1/").unwrap(), "a:1");
        assert_eq!(of("a:1").unwrap(), "a:1");
        assert_eq!(of(":1").unwrap(), "127.0.0.1:1");
        assert_eq!(of("[127.0.0.1]:1").unwrap(), "127.0.0.1:1");
        let error = of("http://[::1").unwrap_err().to_string();
        assert_eq!(error, "error parsing endpoint \"http://[::1\"");
    }
}
