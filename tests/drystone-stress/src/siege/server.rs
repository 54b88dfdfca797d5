//! The server under test, with or without TLS, and its metrics.

use super::attack::{Plan, Transport};
use super::attacker::TlsConnectors;
use crate::members::http_get;
use crate::traffic::Traffic;
use anyhow::Context as _;
use drystone_client::Client;
use drystone_cluster::{Cluster, Launch, Program, SecureCluster, free_ports};
use drystone_tls::testing::Authority;
use drystone_tls::{Connector, Pair, Settings};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// Keys that the attacks list, and bytes of each value.
const FILL_KEYS: u64 = 2_000;
const FILL_VALUE_BYTES: usize = 1 << 10;
/// Puts under way at once.
const FILL_CLIENTS: usize = 32;
const FILL_MAX: Duration = Duration::from_secs(600);
/// The metric of connections that the server closed, by reason.
const ENDED: &str = "drystone_client_connections_ended_total{";

/// Whether an attack needs a server with TLS.
pub(super) fn is_secure(plan: &Plan) -> bool {
    plan.transport != Transport::Plain
}

/// One member.
pub(super) struct Server {
    process: Process,
    address: SocketAddr,
    probes: SocketAddr,
    connectors: Option<TlsConnectors>,
}

enum Process {
    Plain(Cluster),
    Tls(SecureCluster),
}

/// Counters of the server, by reason.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts(BTreeMap<String, u64>);

impl Counts {
    fn parse(text: &str) -> Counts {
        let lines = text.lines().filter_map(|line| line.strip_prefix(ENDED)?.split_once("} "));
        let lines = lines.filter_map(|(labels, number)| {
            let reason = labels.split('"').nth(1)?;
            Some((reason.to_owned(), number.parse().ok()?))
        });
        Counts(lines.collect())
    }

    /// The difference to earlier values.
    pub(super) fn since(mut self, before: &Counts) -> Counts {
        for (name, number) in &mut self.0 {
            *number -= before.0.get(name).copied().unwrap_or_default().min(*number);
        }
        self.0.retain(|_, number| *number > 0);
        self
    }

    /// All of them as text.
    pub(super) fn text(&self) -> String {
        let counts: Vec<String> =
            self.0.iter().map(|(name, number)| format!("{name} {number}")).collect();
        counts.join(", ")
    }
}

impl Server {
    /// Starts a member and fills its store.
    pub(super) async fn start(
        program: &Program,
        secure: bool,
        flags: &[String],
    ) -> anyhow::Result<Server> {
        let probes = SocketAddr::from(([127, 0, 0, 1], free_ports(1)?[0]));
        let mut flags = flags.to_vec();
        flags.push(format!("--listen-metrics-urls=http://{probes}"));
        let (process, address, connectors) = if secure {
            let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
            let authority = Authority::new("siege");
            let cluster = SecureCluster::start(program, 1, &authority, &flags).await?;
            let address = cluster.client_addresses()[0].parse()?;
            let connectors = connectors(&cluster)?;
            (Process::Tls(cluster), address, Some(connectors))
        } else {
            let launch = Launch { flags, ..Launch::of(1) };
            let cluster = Cluster::start(program, &launch).await?;
            let address = cluster.endpoints()[0].parse()?;
            (Process::Plain(cluster), address, None)
        };
        let server = Server { process, address, probes, connectors };
        let traffic = Traffic::new(server.client()?, "siege", FILL_KEYS, FILL_VALUE_BYTES);
        traffic.fill(FILL_KEYS, FILL_CLIENTS, FILL_MAX).await.map(|()| server)
    }

    /// A client that has not attacked the server.
    pub(super) fn client(&self) -> anyhow::Result<Client> {
        match &self.process {
            Process::Plain(cluster) => Ok(cluster.client()),
            Process::Tls(cluster) => Ok(Client::new(cluster.client(0, "client")?)?),
        }
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(super) fn connectors(&self) -> Option<TlsConnectors> {
        self.connectors.clone()
    }

    /// The server's process.
    pub(super) fn pid(&self) -> anyhow::Result<i32> {
        let pid = match &self.process {
            Process::Plain(cluster) => cluster.members()[0].pid(),
            Process::Tls(cluster) => cluster.pid(0),
        };
        pid.context("the server is gone")
    }

    /// The server's counters, from the metrics listener, which no attack uses.
    pub(super) async fn counts(&self) -> anyhow::Result<Counts> {
        Ok(Counts::parse(&http_get(&self.probes.to_string(), "/metrics").await?))
    }
}

fn connectors(cluster: &SecureCluster) -> anyhow::Result<TlsConnectors> {
    let none = Settings { trusted_ca: Some(cluster.path("ca.crt")), ..Settings::default() };
    let pair = Pair { cert: cluster.path("client.crt"), key: cluster.path("client.key") };
    let good = Settings { client_pair: Some(pair), ..none.clone() };
    let connector = |settings| Connector::new(settings, &["h2"]);
    Ok(TlsConnectors { good: connector(&good)?, none: connector(&none)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_by_reason_and_relative_to_earlier_ones() {
        let text = |flood: u64| {
            format!(
                "# HELP a\n{ENDED}reason=\"flood\"}} {flood}\n{ENDED}reason=\"slow\"}} 2\nb 1\n"
            )
        };
        let counted = Counts::parse(&text(7)).since(&Counts::parse(&text(3)));
        assert_eq!(counted.text(), "flood 4");
        assert_eq!(Counts::parse("").text(), "");
    }
}
