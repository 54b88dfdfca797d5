//! Every certificate of a cluster and the authority behind them are replaced under load.

use crate::operator::cluster::{Operator, Setup};
use crate::operator::plan::{Security, Step, Who};
use crate::operator::security::{ROOT, TENANT, issue};
use crate::options::Server;
use crate::report::Report;
use anyhow::{Context as _, ensure};
use drystone_client::Client;
use drystone_cluster::Stop;
use drystone_tls::testing::{Authority, write};
use futures::future::try_join_all;
use std::path::PathBuf;
use std::time::Duration;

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
    let mut setup = Setup::new(&config.server.program()?, 3, &config.server.flags);
    setup.options.security = Security::Tls;
    Operator::report(setup, async |operator, report| rotate(operator, config, report).await).await
}

async fn rotate(
    operator: &mut Operator,
    config: &Config,
    report: &mut Report,
) -> anyhow::Result<()> {
    let (dir, clients) = (operator.dir.clone(), operator.clients.clone());
    let lasting = Vec::from_iter(operator.members().into_iter().map(|n| clients.of(n)));
    let work = async |(n, client): (usize, &Client)| {
        for _ in 0..config.requests.div_ceil(2) {
            clients.write(n, client).await.context("on the lasting connection")?;
            clients.read(n).await.context("on a new connection")?;
        }
        anyhow::Ok(())
    };
    // The files change on another thread, so that handshakes meet them half replaced.
    let under_load = async |change: Box<dyn FnOnce() + Send>| {
        let changing = async {
            tokio::time::sleep(Duration::from_millis(rand::random_range(0..50))).await;
            Ok(tokio::task::spawn_blocking(change).await?)
        };
        tokio::try_join!(try_join_all(lasting.iter().enumerate().map(&work)), changing)
    };

    let bundle = dir.join("ca.crt");
    let trust = |pem: String, path: PathBuf| Box::new(move || drop(write(&path, pem.as_bytes())));
    for round in 1..=config.rounds {
        let next = Authority::new(&format!("authority {round}"));
        let both = std::fs::read_to_string(&bundle)? + &next.pem;
        let (only_next, folder) = (next.pem.clone(), dir.clone());
        under_load(trust(both, bundle.clone())).await?;
        issue(&next, ROOT, &dir);
        under_load(Box::new(move || issue(&next, "member", &folder))).await?;
        under_load(trust(only_next, bundle.clone())).await?;
        eprintln!("rotate: round {round}: {} requests", 2 * clients.acknowledged());
    }
    report.figure("certificates and authority replaced", format!("{} times", config.rounds));
    report.figure("requests meanwhile", 2 * clients.acknowledged());
    report.figure("requests that failed", 0);

    for n in operator.members() {
        operator.step(Step::Restart(Who::Member(n), Stop::Kill)).await?;
        operator.until_it_serves(n).await.context("after the last round")?;
    }

    // This certificate is still from the first authority.
    let mut stranger = clients.config(&[0]);
    stranger.tls = operator.certificates.of(TENANT);
    stranger.retries.attempts_max = 1;
    let is_refused = Client::new(stranger)?.kv().get("a").await.is_err();
    ensure!(is_refused, "the first certificate is still accepted");
    Ok(())
}
