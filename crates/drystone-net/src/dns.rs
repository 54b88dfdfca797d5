//! SRV and PTR records, for which the C library has no usable function.
//!
//! hickory sends and parses the queries, but this module chooses the servers. hickory's resolver would
//! ask two at once, so a public fallback could deny a private name, and would learn of it.

use crate::names::LOOKUP_MAX;
use hickory_resolver::config::{NameServerConfig, ResolverOpts};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::xfer::FirstAnswer as _;
use hickory_resolver::net::{DnsHandle as _, NetError};
use hickory_resolver::proto::op::{DnsRequestOptions, Query};
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use hickory_resolver::{NameServerPool, PoolContext, TlsConfig};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// resolv.conf(5) ignores further `nameserver` lines.
const SERVERS_MAX: usize = 3;
const PORT: u16 = 53;

/// The data of an SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// The lowest number is preferred.
    pub priority: u16,
    /// Without the final dot.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// Name servers, and the rules for asking them.
#[derive(Debug)]
pub struct NameServers {
    addresses: Vec<SocketAddr>,
    search: Vec<Name>,
    options: ResolverOpts,
}

impl NameServers {
    /// Those of `/etc/resolv.conf`, or the one on this machine if that file names none.
    #[must_use]
    pub fn of_system() -> Self {
        let Ok((config, mut options)) = read_system_conf() else {
            return Self::at((Ipv4Addr::LOCALHOST, PORT).into());
        };
        options.timeout = options.timeout.max(Duration::from_secs(1));
        let servers = config.name_servers().iter().take(SERVERS_MAX);
        let addresses = servers.map(|server| (server.ip, PORT).into()).collect();
        let search = match config.search() {
            [] => config.domain().into_iter().cloned().collect(),
            listed => listed.to_vec(),
        };
        Self { addresses, search, options }
    }

    /// One server, without search domains.
    #[must_use]
    pub fn at(address: SocketAddr) -> Self {
        Self { addresses: vec![address], search: Vec::new(), options: ResolverOpts::default() }
    }

    /// The SRV records of a name. Empty if it has none.
    ///
    /// # Errors
    /// The name is invalid, or no server could answer.
    pub async fn services(&self, name: &str) -> io::Result<Vec<Service>> {
        let name = Name::from_utf8(name).or_else(|_| Name::from_ascii(name));
        let search = self.search(name.map_err(io::Error::other)?, RecordType::SRV);
        let records = timeout(LOOKUP_MAX, search).await.map_err(|_| no_response())??;

        let services = records.into_iter().filter_map(|record| {
            let RData::SRV(srv) = record else { return None };
            let host = srv.target.to_utf8().trim_end_matches('.').to_owned();
            Some(Service { priority: srv.priority, host, port: srv.port })
        });
        Ok(services.collect())
    }

    /// The names in the PTR records of an address. Empty if it has none.
    ///
    /// # Errors
    /// No server could answer.
    pub async fn names_of(&self, address: IpAddr) -> io::Result<Vec<String>> {
        let records = self.ask_in_order(&Query::query(address.into(), RecordType::PTR)).await?;
        let names = records.into_iter().filter_map(|record| match record {
            RData::PTR(name) => Some(name.0.to_ascii()),
            _ => None,
        });
        Ok(names.collect())
    }

    async fn search(&self, name: Name, kind: RecordType) -> io::Result<Vec<RData>> {
        let mut outcome = Ok(Vec::new());
        for candidate in self.candidates(name) {
            match self.ask_in_order(&Query::query(candidate, kind)).await {
                Ok(records) if records.is_empty() => {}
                Err(error) if error.kind() != io::ErrorKind::TimedOut => outcome = Err(error),
                // Servers that are silent about one name would be so about the next.
                decided => return decided,
            }
        }
        outcome
    }

    /// The full names that `name` may stand for, in the order of resolv.conf(5).
    fn candidates(&self, mut name: Name) -> Vec<Name> {
        if name.is_fqdn() {
            return vec![name];
        }

        let completed = self.search.iter().flat_map(|domain| name.clone().append_domain(domain));
        let mut candidates = Vec::from_iter(completed);
        let has_enough_dots = usize::from(name.num_labels()) > self.options.ndots;
        name.set_fqdn(true);
        candidates.insert(if has_enough_dots { 0 } else { candidates.len() }, name);
        candidates
    }

    /// "No such name" is an answer. Only an error or silence leads to the next server.
    async fn ask_in_order(&self, query: &Query) -> io::Result<Vec<RData>> {
        let mut failure = None;
        for _ in 0..self.options.attempts.max(1) {
            for &server in &self.addresses {
                match timeout(self.options.timeout, self.ask(server, query)).await {
                    Ok(Ok(records)) => return Ok(records),
                    Ok(Err(error)) if error.is_no_records_found() => return Ok(Vec::new()),
                    Ok(Err(NetError::Timeout)) | Err(_) => {}
                    Ok(Err(error)) => failure = Some(io::Error::other(error)),
                }
            }
        }
        Err(failure.unwrap_or_else(no_response))
    }

    /// Asks over UDP, and over TCP if the response is truncated.
    async fn ask(&self, address: SocketAddr, query: &Query) -> Result<Vec<RData>, NetError> {
        let mut server = NameServerConfig::udp_and_tcp(address.ip());
        server.connections.iter_mut().for_each(|connection| connection.port = address.port());
        let context = Arc::new(PoolContext::new(self.options.clone(), TlsConfig::new()?));
        let pool = NameServerPool::from_config([server], context, TokioRuntimeProvider::default());

        let mut options = DnsRequestOptions::default();
        options.use_edns = self.options.edns0;
        let response = pool.lookup(query.clone(), options).first_answer().await?;
        let records = response.answers.iter().filter(|it| it.record_type() == query.query_type());
        Ok(records.map(|record| record.data.clone()).collect())
    }
}

fn no_response() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "no name server responded")
}

#[cfg(test)]
mod tests;
