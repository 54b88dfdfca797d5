//! Continuous backup under load while leaders are killed: many revisions are restored, and their
//! hashes are compared with those that the cluster had.

use crate::churn::Churn;
use crate::members::{leader, retrying_client};
use crate::options::Server;
use crate::report::Report;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::{Cluster, Program, Stop};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom as _;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;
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
/// How long the archive may take to have everything in the end.
const ARCHIVE_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(200);

/// What `etcdutl hashkv` prints for a revision.
type Hashes = BTreeMap<i64, String>;

/// Runs the load, then the restores, with its progress on standard error.
///
/// # Errors
/// The cluster or the tools cannot be used. What is wrong with the archive is in the report.
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let program = &config.server.program()?;
    let folder = tempfile::Builder::new().prefix("drystone-archive-").tempdir()?;
    let url = config.url.clone();
    let url = url.unwrap_or_else(|| format!("file://{}", folder.path().join("archive").display()));
    let url_flag = format!("--backup-url={url}");
    let flags = [&url_flag, "--backup-interval=1s", "--backup-base-interval=30s"];
    let mut cluster = Cluster::start(program, &config.server.launch(3, &flags)).await?;
    // What was written before the first image cannot be restored.
    wait_for(program, &url, 1).await?;

    let time = Duration::from_secs(config.seconds);
    let random = SmallRng::seed_from_u64(config.seed);
    let until = Instant::now() + time;
    let load = tokio::spawn(busy(retrying_client(&cluster.endpoints()), random, until));
    for _ in 0..config.kills {
        tokio::time::sleep(time / (config.kills + 1)).await;
        if let Some(leads) = leader(&cluster.endpoints()).await {
            cluster.member_mut(leads.member).restart(Stop::Kill).await?;
        }
    }
    let hashes = load.await?;
    let last = *hashes.keys().last().context("nothing was written")?;
    eprintln!("archive: revision {last}, {} hashes", hashes.len());
    wait_for(program, &url, last).await?;
    drop(cluster);

    let mut random = SmallRng::seed_from_u64(config.seed);
    let mut faults = Vec::new();
    let mut chosen = hashes.iter().choose_multiple(&mut random, config.restores.max(1) - 1);
    chosen.extend(hashes.last_key_value());
    for (count, &(revision, expected)) in (1_usize..).zip(&chosen) {
        match restore(program, &url, *revision, folder.path()).await {
            Ok(found) if found == *expected => {}
            Ok(found) => faults.push(format!("revision {revision}: {found}, expected {expected}")),
            Err(error) => faults.push(format!("revision {revision}: {error:#}")),
        }
        if count.is_multiple_of(10) {
            eprintln!("archive: restored {count} revisions");
        }
    }

    let line = format!("restored {} of {last} revisions, {} fault(s)", chosen.len(), faults.len());
    Ok(Report { lines: vec![line], faults, ..Report::default() })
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

async fn utl(program: &Program, args: &[&str]) -> anyhow::Result<String> {
    crate::tools::finish(Command::new(program.path()).arg("utl").args(args)).await
}

/// Waits until the archive has a revision.
async fn wait_for(program: &Program, url: &str, revision: i64) -> anyhow::Result<()> {
    let until = Instant::now() + ARCHIVE_MAX;
    loop {
        // It fails until there is an archive.
        let listed = utl(program, &["backup", "list", url, "-w", "json"]).await;
        let listed: serde_json::Value =
            serde_json::from_str(&listed.unwrap_or_default()).unwrap_or_default();
        let newest = listed.as_array().and_then(|all| {
            let newest = all.last().filter(|newest| newest["images"].as_u64() > Some(0))?;
            newest["lastRevision"].as_i64()
        });
        if newest >= Some(revision) {
            return Ok(());
        }
        ensure!(Instant::now() < until, "the archive ends at {newest:?} instead of {revision}");
        tokio::time::sleep(POLL).await;
    }
}

/// Restores a revision, and returns what `hashkv` prints for it.
async fn restore(
    program: &Program,
    url: &str,
    revision: i64,
    folder: &Path,
) -> anyhow::Result<String> {
    let dir = folder.join("restored").display().to_string();
    let file = format!("{dir}.db");
    let to = revision.to_string();
    utl(program, &["backup", "restore", url, "--to-revision", &to, "--data-dir", &dir]).await?;
    utl(program, &["export", &file, "--data-dir", &dir]).await?;
    let found = utl(program, &["hashkv", &file]).await?;
    std::fs::remove_dir_all(&dir)?;
    std::fs::remove_file(&file)?;
    Ok(found.trim().to_owned())
}
