//! Clusters with TLS on every connection, and their certificates.

use crate::program::Delays;
use crate::relay::Relays;
use crate::{Program, free_ports};
use anyhow::{Context as _, bail};
use drystone_api::etcdserverpb::RangeRequest;
use drystone_client::{Client, Config, Pair, TlsSettings};
use drystone_process::{Process, Signal};
use drystone_tls::testing::{Authority, Order, write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// How long a member may take until it serves.
const READY_MAX: Duration = Duration::from_secs(60);
/// How often a wait checks its condition.
const POLL: Duration = Duration::from_millis(20);

/// Members whose every connection is TLS with certificates on both sides. They share a
/// certificate and an authority, which lie beside their data, and end when this is dropped.
#[derive(Debug)]
pub struct SecureCluster {
    /// First, so that they end before their folder is removed.
    children: Vec<Option<Process>>,
    program: PathBuf,
    folder: TempDir,
    flags: Vec<String>,
    delays: Delays,
    variable: Option<(&'static str, &'static str)>,
    relays: Relays,
    peer_addresses: Vec<String>,
    client_addresses: Vec<String>,
}

impl SecureCluster {
    /// Starts members with certificates of `authority`, and waits until each serves a client with
    /// `client.crt`.
    ///
    /// # Errors
    /// A member could not be started, or does not serve in time.
    pub async fn start(
        program: &Program,
        members: usize,
        authority: &Authority,
        flags: &[&str],
    ) -> anyhow::Result<SecureCluster> {
        let ports = free_ports(2 * members)?;
        let (peers, clients) = ports.split_at(members);
        let mut cluster = SecureCluster {
            program: program.path().to_owned(),
            folder: tempfile::tempdir()?,
            flags: flags.iter().map(|&flag| flag.to_owned()).collect(),
            delays: program.delays(),
            variable: program.variable(),
            relays: Relays::default(),
            peer_addresses: peers.iter().map(|port| format!("127.0.0.1:{port}")).collect(),
            client_addresses: clients.iter().map(|port| format!("127.0.0.1:{port}")).collect(),
            children: (0..members).map(|_| None).collect(),
        };
        write(&cluster.path("ca.crt"), authority.pem.as_bytes());
        let member = Order { common_name: "member", serial: 1, ..Order::default() };
        cluster.issue(authority, "member", &member);
        let client = Order { common_name: "client", serial: 2, ..Order::default() };
        cluster.issue(authority, "client", &client);
        for n in 0..members {
            cluster.spawn(n)?;
        }
        for n in 0..members {
            cluster.ready(n, "client").await?;
        }
        Ok(cluster)
    }

    /// The path of a file in [`SecureCluster::folder`].
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The folder of the certificates.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Has an authority sign a pair, `NAME.crt` and `NAME.key`.
    pub fn issue(&self, authority: &Authority, name: &str, order: &Order<'_>) {
        let _ = authority.issue(order).write(self.folder.path(), name);
    }

    /// `HOST:PORT` of each member for clients.
    pub fn client_addresses(&self) -> &[String] {
        &self.client_addresses
    }

    /// The configuration of a client of member `n` with the certificate of this name. It retries
    /// nothing.
    pub fn client(&self, n: usize, name: &str) -> anyhow::Result<Config> {
        let mut config = Config::parse([format!("https://{}", self.client_addresses[n])])?;
        config.retries.attempts_max = 1;
        config.tls = Some(TlsSettings {
            trusted_ca: Some(self.path("ca.crt")),
            client_pair: Some(Pair {
                cert: self.path(&format!("{name}.crt")),
                key: self.path(&format!("{name}.key")),
            }),
            ..TlsSettings::default()
        });
        Ok(config)
    }

    /// Starts member `n` on its data.
    ///
    /// # Errors
    /// The process could not be started.
    pub fn spawn(&mut self, n: usize) -> anyhow::Result<()> {
        let for_clients = self.relays.behind(&self.client_addresses[n], self.delays.clients)?;
        let for_peers = self.relays.behind(&self.peer_addresses[n], self.delays.members)?;
        let peers = self.peer_addresses.iter().enumerate();
        let entries: Vec<String> = peers.map(|(n, peer)| format!("m{n}=https://{peer}")).collect();
        let client_url = format!("https://{}", self.client_addresses[n]);
        let file_flag = |flag: &str, file: &str| format!("--{flag}={}", self.path(file).display());
        let mut command = Command::new(&self.program);
        command
            .arg(format!("--name=m{n}"))
            .arg(format!("--data-dir={}", self.path(&format!("m{n}")).display()))
            .arg(format!("--listen-client-urls=https://{for_clients}"))
            .arg(format!("--advertise-client-urls={client_url}"))
            .arg(format!("--listen-peer-urls=https://{for_peers}"))
            .arg(format!("--initial-advertise-peer-urls=https://{}", self.peer_addresses[n]))
            .arg(format!("--initial-cluster={}", entries.join(",")))
            .args([
                file_flag("cert-file", "member.crt"),
                file_flag("key-file", "member.key"),
                file_flag("trusted-ca-file", "ca.crt"),
                file_flag("peer-cert-file", "member.crt"),
                file_flag("peer-key-file", "member.key"),
                file_flag("peer-trusted-ca-file", "ca.crt"),
            ])
            .arg("--peer-client-cert-auth")
            .args(&self.flags)
            .envs(self.variable);
        let child = Process::start(&mut command, &self.log(n))
            .with_context(|| format!("cannot start {}", self.program.display()))?;
        self.children[n] = Some(child);
        Ok(())
    }

    /// Waits until member `n` answers a linearizable read of a client with this certificate.
    ///
    /// # Errors
    /// It does not within a minute.
    pub async fn ready(&self, n: usize, name: &str) -> anyhow::Result<()> {
        let client = Client::new(self.client(n, name)?)?;
        let until = Instant::now() + READY_MAX;
        loop {
            let read = RangeRequest { key: "ready".into(), ..Default::default() };
            match client.range(read).await {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() > until => {
                    let log = std::fs::read_to_string(self.log(n)).unwrap_or_default();
                    bail!("member {n} does not serve: {error}\n{log}");
                }
                Err(_) => tokio::time::sleep(POLL).await,
            }
        }
    }

    /// The process of member `n`, while it runs.
    pub fn pid(&self, n: usize) -> Option<i32> {
        self.children[n].as_ref().map(Process::pid)
    }

    /// Kills member `n`.
    pub fn kill(&mut self, n: usize) {
        self.children[n] = None;
    }

    /// Stops member `n` gracefully, if it runs. Blocks until it has ended.
    pub fn terminate(&mut self, n: usize) {
        if let Some(mut child) = self.children[n].take() {
            child.end(Signal::TERM);
        }
    }

    fn log(&self, n: usize) -> PathBuf {
        self.path(&format!("m{n}.log"))
    }
}
