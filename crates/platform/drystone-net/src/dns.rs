//! SRV and PTR records. glibc sends the queries, by the same rules as for host names.

use crate::lookups::Lookups;
use hickory_proto::rr::{Name, RData, RecordType};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{fs, io};

#[cfg_attr(all(target_os = "linux", target_env = "gnu"), path = "dns/glibc.rs")]
mod resolver;

/// The priority, host and port of an SRV record.
pub type Service = (u16, String, u16);
/// The name server to ask instead of the system's.
pub type Server = Option<SocketAddr>;
type Question = (String, Server);

static SERVICES: LazyLock<Arc<Lookups<Question, Vec<RData>>>> =
    LazyLock::new(|| Lookups::new(Duration::ZERO, |_| false));

/// The SRV records of a name. Hosts are in ASCII, without the final dot. A `server` replaces the
/// system's name servers and search domains.
///
/// # Errors
/// The name is invalid, no server could answer, or too many lookups are in progress.
pub async fn services(name: &str, server: Server) -> io::Result<Vec<Service>> {
    let name = Name::from_utf8(name).or_else(|_| Name::from_ascii(name));
    let ask = |(name, server): &Question| resolver::search(name, RecordType::SRV, *server);
    let records = SERVICES.run((name.map_err(io::Error::other)?.to_ascii(), server), ask).await?;
    let services = records.into_iter().filter_map(|record| {
        let RData::SRV(srv) = record else { return None };
        Some((srv.priority, srv.target.to_ascii().trim_end_matches('.').to_owned(), srv.port))
    });
    Ok(services.collect())
}

/// All names of an address: those in `/etc/hosts`, or else those in its PTR records. Blocks.
///
/// `getnameinfo` returns only the first, but a pod behind two Kubernetes Services has two, in no
/// fixed order.
///
/// # Errors
/// No server could answer.
pub fn names_of(address: IpAddr) -> io::Result<Vec<String>> {
    let hosts = fs::read("/etc/hosts").unwrap_or_default();
    let mut names = in_hosts(&String::from_utf8_lossy(&hosts), address);
    if names.is_empty() {
        let records = resolver::search(&Name::from(address).to_ascii(), RecordType::PTR, None)?;
        names.extend(records.into_iter().filter_map(|record| match record {
            RData::PTR(name) => Some(name.0.to_ascii()),
            _ => None,
        }));
    }
    Ok(names)
}

fn in_hosts(hosts: &str, address: IpAddr) -> Vec<String> {
    let lines = hosts.lines().filter_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let listed: IpAddr = words.next()?.parse().ok()?;
        (listed.to_canonical() == address).then_some(words)
    });
    lines.flatten().map(str::to_owned).collect()
}
