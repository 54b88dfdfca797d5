//! Every certificate of a cluster and the authority behind them are replaced under load.

use crate::options::Server;
use crate::report::Report;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{PutRequest, RangeRequest};
use drystone_client::{Client, Config as ClientConfig, Pair};
use drystone_cluster::SecureCluster;
use drystone_tls::testing::{Authority, Order, write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Members of the cluster.
const MEMBERS: usize = 3;
/// How often the clients' progress is checked.
const POLL: Duration = Duration::from_millis(5);

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// How often everything is replaced.
    #[arg(long, default_value_t = 5)]
    rounds: u64,
    /// Requests of each client between two steps.
    #[arg(long, default_value_t = 20)]
    requests: u64,
}

/// Replaces the certificates under load. Each client puts on a lasting connection and reads on new
/// ones, with the certificate of the moment. In the end each member restarts and must connect to the
/// others with the last certificate, and the first one is not accepted any more.
///
/// # Errors
/// A request that failed, or a member that does not come back.
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let program = config.server.program()?;
    let mut authority = Authority::new("authority 0");
    let flags: Vec<&str> = config.server.flags.iter().map(String::as_str).collect();
    let mut cluster = SecureCluster::start(&program, MEMBERS, &authority, &flags).await?;
    let order = Order { common_name: "client", ..Order::default() };
    cluster.issue(&authority, "client-0", &order);
    let first = cluster.client(0, "client-0")?;

    let load = Arc::new(TlsClients { folder: cluster.folder().to_owned(), ..Default::default() });
    let mut tasks = Vec::new();
    for n in 0..MEMBERS {
        tasks.push(tokio::spawn(load.clone().work(n, cluster.client(n, "client-0")?)));
    }

    for round in 1..=config.rounds {
        let next = Authority::new(&format!("authority {round}"));
        write(&cluster.path("ca.crt"), format!("{}{}", authority.pem, next.pem).as_bytes());
        load.go_round(&tasks, config.requests).await;
        let order = Order { serial: round, ..order.clone() };
        cluster.issue(&next, "member", &order);
        cluster.issue(&next, &format!("client-{round}"), &order);
        load.generation.store(round, Ordering::Relaxed);
        load.go_round(&tasks, config.requests).await;
        write(&cluster.path("ca.crt"), next.pem.as_bytes());
        load.go_round(&tasks, config.requests).await;
        authority = next;
        eprintln!("rotate: round {round}: {} requests", load.count());
    }

    load.stop.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await.context("a client panicked")??;
    }

    let name = format!("client-{}", config.rounds);
    for n in 0..MEMBERS {
        cluster.kill(n);
        cluster.spawn(n)?;
        cluster.ready(n, &name).await.context("after the last round")?;
    }
    let stranger = Client::new(first)?;
    let read = RangeRequest { key: "a".into(), ..Default::default() };
    ensure!(stranger.range(read).await.is_err(), "the first certificate is still accepted");

    let mut report = Report::default();
    report.figure("certificates and authority replaced", format!("{} times", config.rounds));
    report.figure("requests meanwhile", load.count());
    report.figure("requests that failed", 0);
    Ok(report)
}

/// The shared state of the clients, one per member.
#[derive(Default)]
struct TlsClients {
    folder: PathBuf,
    stop: AtomicBool,
    /// Which certificate new connections use.
    generation: AtomicU64,
    counts: [AtomicU64; MEMBERS],
}

impl TlsClients {
    fn count(&self) -> u64 {
        self.counts.iter().map(|count| count.load(Ordering::Relaxed)).sum()
    }

    /// Waits until every client has made so many requests more: by
    /// then it has read the new files. Returns too when one has failed.
    async fn go_round(&self, tasks: &[JoinHandle<anyhow::Result<()>>], requests: u64) {
        for (count, task) in self.counts.iter().zip(tasks) {
            let goal = count.load(Ordering::Relaxed) + requests;
            while count.load(Ordering::Relaxed) < goal && !task.is_finished() {
                tokio::time::sleep(POLL).await;
            }
        }
    }

    async fn work(self: Arc<Self>, n: usize, config: ClientConfig) -> anyhow::Result<()> {
        let lasting = Client::new(config.clone())?;
        while !self.stop.load(Ordering::Relaxed) {
            let put = PutRequest { key: "a".into(), value: "1".into(), ..Default::default() };
            lasting.put(put).await.context("on the lasting connection")?;
            let generation = self.generation.load(Ordering::Relaxed);
            let mut config = config.clone();
            if let Some(tls) = &mut config.tls {
                tls.client_pair = Some(Pair {
                    cert: self.folder.join(format!("client-{generation}.crt")),
                    key: self.folder.join(format!("client-{generation}.key")),
                });
            }
            let read = RangeRequest { key: "a".into(), ..Default::default() };
            let fresh = Client::new(config)?.range(read).await;
            fresh.with_context(|| format!("on a new connection, generation {generation}"))?;
            self.counts[n].fetch_add(2, Ordering::Relaxed);
        }
        Ok(())
    }
}
