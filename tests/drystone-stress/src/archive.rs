//! Continuous backup under load while leaders are killed: many revisions are restored, and their
//! hashes are compared with those that the cluster had.

use crate::members::{leader, retrying_client};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::{Cluster, Launch, Program, Stop};
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom as _;
use rand::{Rng as _, SeedableRng as _};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::Instant;

/// How the run is done.
#[derive(Clone, Debug)]
pub struct Config {
    /// For how long the cluster is busy.
    pub busy: Duration,
    /// How often the leader is killed meanwhile.
    pub kills: u32,
    /// Revisions that are restored.
    pub restores: usize,
    /// The archive; otherwise a temporary directory. Variables that begin with `AWS_` are passed on.
    pub url: Option<String>,
    /// Seed of all choices.
    pub seed: u64,
    /// More flags for every member.
    pub flags: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            busy: Duration::from_secs(300),
            kills: 10,
            restores: 100,
            url: None,
            seed: 1,
            flags: Vec::new(),
        }
    }
}

/// What was seen; [`fmt::Display`] prints it.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The newest revision.
    pub revision: i64,
    /// Restored revisions.
    pub restored: usize,
    /// Everything that is wrong.
    pub faults: Vec<String>,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let restored = self.restored;
        let revision = self.revision;
        let faults = self.faults.len();
        writeln!(f, "restored {restored} of {revision} revisions, {faults} fault(s)")
    }
}

const KEYS: u32 = 200;
const VALUE_BYTES_MAX: usize = 2_000;
/// Changes between two hashes.
const HASH_EVERY: u32 = 20;
/// How long the archive may take to have everything in the end.
const ARCHIVE_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(200);

/// What `etcdutl hashkv` prints for a revision.
type Hashes = BTreeMap<i64, String>;

/// Runs the load, then the restores. `progress` gets a line now and then.
///
/// # Errors
/// The cluster or the tools cannot be used. What is wrong with the archive is in the outcome.
pub async fn run(
    program: &Program,
    config: &Config,
    progress: impl Fn(&str),
) -> anyhow::Result<Outcome> {
    let folder = tempfile::Builder::new().prefix("drystone-archive-").tempdir()?;
    let url = config.url.clone();
    let url = url.unwrap_or_else(|| format!("file://{}", folder.path().join("archive").display()));
    let mut flags = vec![
        format!("--backup-url={url}"),
        "--backup-interval=1s".to_owned(),
        "--backup-base-interval=30s".to_owned(),
    ];
    flags.extend_from_slice(&config.flags);
    let launch = Launch { members: 3, flags, ..Launch::default() };
    let mut cluster = Cluster::start(program, &launch).await?;
    // What was written before the first image cannot be restored.
    wait_for(program, &url, 1).await?;
    let random = SmallRng::seed_from_u64(config.seed);
    let until = Instant::now() + config.busy;
    let load = tokio::spawn(busy(retrying_client(&cluster.endpoints()), random, until));
    for _ in 0..config.kills {
        tokio::time::sleep(config.busy / (config.kills + 1)).await;
        if let Some(leads) = leader(&cluster.endpoints()).await {
            cluster.member_mut(leads.member).restart(Stop::Kill).await?;
        }
    }
    let hashes = load.await??;
    let last = *hashes.keys().last().context("nothing was written")?;
    progress(&format!("revision {last}, {} hashes", hashes.len()));
    wait_for(program, &url, last).await?;
    drop(cluster);

    let mut random = SmallRng::seed_from_u64(config.seed);
    let mut outcome = Outcome { revision: last, ..Outcome::default() };
    let mut chosen = hashes.iter().choose_multiple(&mut random, config.restores.max(1) - 1);
    chosen.extend(hashes.last_key_value());
    for (revision, expected) in chosen {
        match restore(program, &url, *revision, folder.path()).await {
            Ok(found) if found == *expected => {}
            Ok(found) => {
                outcome.faults.push(format!("revision {revision}: {found}, expected {expected}"));
            }
            Err(error) => outcome.faults.push(format!("revision {revision}: {error:#}")),
        }
        outcome.restored += 1;
        if outcome.restored.is_multiple_of(10) {
            progress(&format!("restored {} revisions", outcome.restored));
        }
    }
    Ok(outcome)
}

/// Changes keys one after the other, and asks for a hash now and then.
async fn busy(client: Client, mut random: SmallRng, until: Instant) -> anyhow::Result<Hashes> {
    let mut hashes = Hashes::new();
    let mut revision = 1;
    let mut lease = 0;
    while Instant::now() < until {
        for _ in 0..HASH_EVERY {
            // What fails while a leader is killed may have been done or not.
            if let Ok(changed) = change(&client, &mut random, revision, &mut lease).await {
                revision = revision.max(changed);
            }
        }
        let Ok(found) = client.hash_kv(pb::HashKvRequest { revision: 0 }).await else { continue };
        // A member that lags behind may not have the last compaction.
        if found.hash_revision >= revision {
            let line =
                format!("{}, {}, {}", found.hash, found.hash_revision, found.compact_revision);
            hashes.insert(found.hash_revision, line);
        }
    }
    Ok(hashes)
}

/// Makes one change; the revision after it.
async fn change(
    client: &Client,
    random: &mut SmallRng,
    revision: i64,
    lease: &mut i64,
) -> Result<i64, drystone_client::Error> {
    let key = format!("archive/{}", random.random_range(0..KEYS));
    let header = match random.random_range(0..60) {
        0 => {
            let compaction = pb::CompactionRequest { revision: revision - 50, physical: false };
            // It has no revision of its own: the put after it shows who has it.
            client.compact(compaction).await?;
            let put = pb::PutRequest { key: key.into(), ..Default::default() };
            client.put(put).await?.header
        }
        1 => {
            let grant = pb::LeaseGrantRequest { ttl: 10_000, ..Default::default() };
            *lease = client.lease_grant(grant).await?.id;
            None
        }
        2..10 => {
            let delete = pb::DeleteRangeRequest { key: key.into(), ..Default::default() };
            client.delete_range(delete).await?.header
        }
        _ => {
            let value = vec![b'x'; random.random_range(0..VALUE_BYTES_MAX)].into();
            let put =
                pb::PutRequest { key: key.into(), value, lease: *lease, ..Default::default() };
            client.put(put).await?.header
        }
    };
    Ok(header.map_or(revision, |header| header.revision))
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
    let dir = folder.join("restored");
    let file = folder.join("restored.db");
    let dir = dir.display().to_string();
    let file = file.display().to_string();
    let to = revision.to_string();
    utl(program, &["backup", "restore", url, "--to-revision", &to, "--data-dir", &dir]).await?;
    utl(program, &["export", &file, "--data-dir", &dir]).await?;
    let found = utl(program, &["hashkv", &file]).await?;
    std::fs::remove_dir_all(&dir)?;
    std::fs::remove_file(&file)?;
    Ok(found.trim().to_owned())
}
