//! Continuous backup under load while leaders are killed: many revisions are restored, and their
//! hashes are compared with those that the cluster had.

use crate::churn::Churn;
use crate::members::retrying_client;
use crate::operator::cluster::{Operator, Setup};
use crate::operator::plan::{Step, Who};
use crate::options::Server;
use crate::report::Report;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::Stop;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom as _;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// For how many seconds the cluster is busy.
    #[arg(long, default_value_t = 300)]
    seconds: u64,
    /// How often the leader is killed meanwhile.
    #[arg(long, default_value_t = 10)]
    kills: u32,
    /// How many revisions are restored.
    #[arg(long, default_value_t = 100)]
    restores: usize,
    /// The archive, such as s3://bucket/prefix. Otherwise a temporary directory.
    #[arg(long)]
    url: Option<String>,
    /// Seed of all choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

const KEYS: u32 = 200;
const VALUE_BYTES_MAX: usize = 2_000;
/// One change in so many is a compaction, which keeps so many revisions.
const COMPACTION_ODDS: u32 = 60;
const REVISIONS_KEPT: i64 = 50;
/// Changes between two hashes.
const HASH_EVERY: u32 = 20;

/// What `etcdutl hashkv` prints for a revision.
type Hashes = BTreeMap<i64, String>;

/// Runs the load, then the restores, with its progress on standard error.
///
/// # Errors
/// The cluster or the tools cannot be used. What is wrong with the archive is in the report.
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let url = config.url.as_ref().map(|url| format!("--backup-url={url}"));
    let flags = Vec::from_iter(url.as_deref().into_iter().chain(["--backup-base-interval=30s"]));
    let mut setup = Setup::new(&config.server.program()?, 3, &config.server.flags_after(&flags));
    setup.options.has_archive = true;
    Operator::report(setup, async |operator, report| archive(operator, config, report).await).await
}

async fn archive(
    operator: &mut Operator,
    config: &Config,
    report: &mut Report,
) -> anyhow::Result<()> {
    let url = config.url.clone().unwrap_or_else(|| operator.archive_url());
    let members = operator.members();
    // What was written before the first image cannot be restored.
    wait_for(operator, &url, 1).await?;

    let time = Duration::from_secs(config.seconds);
    let random = SmallRng::seed_from_u64(config.seed);
    let until = Instant::now() + time;
    let load = tokio::spawn(busy(retrying_client(&operator.endpoints(&members)), random, until));
    for _ in 0..config.kills {
        let pause = Step::Wait(time / (config.kills + 1));
        operator.steps(&[pause, Step::Restart(Who::Leader, Stop::Kill)]).await?;
    }
    let hashes = load.await?;
    let last = *hashes.keys().last().context("nothing was written")?;
    eprintln!("archive: revision {last}, {} hashes", hashes.len());
    wait_for(operator, &url, last).await?;
    operator.kill_at_once(&members).await?;

    let mut random = SmallRng::seed_from_u64(config.seed);
    let faults = &mut report.faults;
    let mut chosen = hashes.iter().sample(&mut random, config.restores.max(1) - 1);
    chosen.extend(hashes.last_key_value());
    for (count, &(revision, expected)) in (1_usize..).zip(&chosen) {
        match restore(operator, &url, *revision).await {
            Ok(found) if found == *expected => {}
            Ok(found) => faults.push(format!("revision {revision}: {found}, expected {expected}")),
            Err(error) => faults.push(format!("revision {revision}: {error:#}")),
        }
        if count.is_multiple_of(10) {
            eprintln!("archive: restored {count} revisions");
        }
    }

    let line = format!("restored {} of {last} revisions, {} fault(s)", chosen.len(), faults.len());
    report.lines.push(line);
    Ok(())
}

/// Changes keys one after the other, and asks for a hash now and then.
async fn busy(client: Client, random: SmallRng, until: Instant) -> Hashes {
    let mut hashes = Hashes::new();
    let mut churn = Churn::new(random, KEYS, VALUE_BYTES_MAX);
    while Instant::now() < until {
        for _ in 0..HASH_EVERY {
            // What fails while a leader is killed may have been done or not.
            let _ = churn.step(&client, COMPACTION_ODDS, REVISIONS_KEPT).await;
        }
        let Ok(found) = client.hash_kv(pb::HashKvRequest { revision: 0 }).await else { continue };
        // A member that lags behind may not have the last compaction.
        if found.hash_revision >= churn.revision {
            let line =
                format!("{}, {}, {}", found.hash, found.hash_revision, found.compact_revision);
            hashes.insert(found.hash_revision, line);
        }
    }
    hashes
}

/// Waits until the archive has a revision.
async fn wait_for(operator: &mut Operator, url: &str, revision: i64) -> anyhow::Result<()> {
    let has_revision = async |it: &mut Operator| {
        let listed = it.command(&["utl", "backup", "list", url, "-w", "json"]).await?;
        let newest = serde_json::from_str::<Vec<serde_json::Value>>(&listed)?.pop();
        let newest = newest.filter(|it| it["images"].as_u64() > Some(0)).context("no image")?;
        ensure!(newest["lastRevision"].as_i64() >= Some(revision), "it ends with {newest}");
        Ok(())
    };
    operator.until(&format!("revision {revision} in the archive"), has_revision).await
}

/// Restores a revision, and returns what `hashkv` prints for it.
async fn restore(operator: &Operator, url: &str, revision: i64) -> anyhow::Result<String> {
    let [dir, file] = ["restored", "restored.db"].map(|name| operator.path(name));
    let to = format!("--to-revision={revision}");
    // The hash covers the history, which a jump would compact.
    let restore = ["utl", "backup", "restore", url, &to, "--bump-revision=0", "--data-dir", &dir];
    operator.command(&restore).await?;
    operator.command(&["utl", "export", &file, "--data-dir", &dir]).await?;
    let found = operator.command(&["utl", "hashkv", &file]).await?;
    std::fs::remove_dir_all(&dir)?;
    std::fs::remove_file(&file)?;
    Ok(found.trim().to_owned())
}
