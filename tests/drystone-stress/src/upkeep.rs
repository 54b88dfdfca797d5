//! Operators' tasks, again and again with other delays: members are restarted one by one, and data moves
//! between etcd and Drystone.
//!
//! The delays of a run come from its seed.

mod import;
mod rolling_restart;
mod round_trip;

use crate::members::{hashes, retrying_client};
use crate::report::Run;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::{Cluster, Launch, Limits, Member, Program};
use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// What is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sequence {
    /// Three members are restarted by SIGTERM, six times in all, under writers with etcd's own Go
    /// client. Wrong: the client returns an error that etcd would not have given.
    RollingRestart,
    /// etcd is killed under load, by turns with one and with three members, and Drystone goes on with
    /// its converted data. Wrong: a data directory is not converted, an acknowledged write is lost, or
    /// the hash is not etcd's.
    Import,
    /// A snapshot of etcd is restored into Drystone, and one of that into etcd, with random load on
    /// each. Wrong: hashes, pairs, history, leases, users or roles differ, or a watch misses an event.
    RoundTrip,
}

/// How often, and from which seed on.
#[derive(Clone, Debug)]
pub struct Config {
    /// What is done.
    pub sequence: Sequence,
    /// How often.
    pub runs: u64,
    /// Seed of the first run; each later one has the next.
    pub seed: u64,
    /// More flags for every member.
    pub flags: Vec<String>,
    /// The program that goes on with the data, for [`Sequence::Import`] and [`Sequence::RoundTrip`].
    /// [`Sequence::RollingRestart`] upgrades each member to it once, and then allows no error.
    pub successor: Option<Program>,
}

/// Limit on each wait.
const STEP_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);
/// Pause between two writes of a [`Writer`].
const WRITE_PAUSE: Duration = Duration::from_millis(10);

/// Does the runs one after the other, and reports each when it is over.
///
/// # Errors
/// Those of `report`. What goes wrong in a run is its result.
pub async fn run(
    program: &Program,
    config: &Config,
    mut report: impl FnMut(&Run) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<Run>> {
    let mut runs = Vec::new();
    for seed in (config.seed..).take(usize::try_from(config.runs).unwrap_or(usize::MAX)) {
        let begun = Instant::now();
        let (seen, kept) = once(program, config, seed).await;
        let run = Run { seed, seen, took: begun.elapsed(), kept };
        report(&run)?;
        runs.push(run);
    }
    Ok(runs)
}

async fn once(
    program: &Program,
    config: &Config,
    seed: u64,
) -> (Result<String, String>, Option<PathBuf>) {
    let launch = Launch {
        members: match config.sequence {
            Sequence::RoundTrip => 1,
            Sequence::Import if seed.is_multiple_of(2) => 1,
            Sequence::Import | Sequence::RollingRestart => 3,
        },
        flags: config.flags.clone(),
        limits: Limits { start: STEP_MAX, ..Limits::default() },
        ..Launch::default()
    };
    let mut cluster = match Cluster::spawn(program, &launch) {
        Ok(cluster) => cluster,
        Err(error) => return (Err(error.to_string()), None),
    };
    let random = SmallRng::seed_from_u64(seed);
    let successor = config.successor.as_ref().unwrap_or(program);
    let done = match config.sequence {
        Sequence::RollingRestart => {
            rolling_restart::run(&mut cluster, config.successor.as_ref(), random).await
        }
        Sequence::Import => import::run(&mut cluster, successor, random).await,
        Sequence::RoundTrip => round_trip::run(&mut cluster, program, successor, random).await,
    };
    match done {
        Ok(seen) => (Ok(seen), None),
        // The lines after the first are of logs, which are kept.
        Err(error) => {
            let text = format!("{error:#}");
            (Err(text.lines().next().unwrap_or_default().to_owned()), cluster.keep())
        }
    }
}

/// Writes one key after the other until it is stopped, and records which were acknowledged.
struct Writer {
    acked: Arc<Mutex<BTreeSet<String>>>,
    task: JoinHandle<()>,
}

impl Writer {
    fn start(endpoints: &[String]) -> Writer {
        let acked = Arc::new(Mutex::new(BTreeSet::new()));
        let client = retrying_client(endpoints);
        let task = tokio::spawn({
            let acked = acked.clone();
            async move {
                for n in 0_u64.. {
                    let key = format!("upkeep/{n:08}");
                    if put(&client, &key).await.is_ok() {
                        acked.lock().insert(key);
                    }
                    tokio::time::sleep(WRITE_PAUSE).await;
                }
            }
        });
        Writer { acked, task }
    }

    /// Waits for one more acknowledged write.
    async fn goes_on(&self) -> anyhow::Result<()> {
        let until = Instant::now() + STEP_MAX;
        let before = self.acked.lock().len();
        while self.acked.lock().len() == before {
            ensure!(Instant::now() < until, "no write is accepted within {STEP_MAX:?}");
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Ends the writer; the keys that were acknowledged.
    fn stop(&self) -> BTreeSet<String> {
        self.task.abort();
        self.acked.lock().clone()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn put(client: &Client, key: &str) -> Result<(), drystone_client::Error> {
    let put = pb::PutRequest {
        key: key.to_owned().into(),
        value: "written".into(),
        ..Default::default()
    };
    client.put(put).await.map(|_| ())
}

/// How many of these keys a linearizable read does not find.
async fn missing(client: &Client, keys: &BTreeSet<String>) -> anyhow::Result<usize> {
    let all = pb::RangeRequest {
        key: "upkeep/".into(),
        range_end: "upkeep0".into(),
        keys_only: true,
        ..Default::default()
    };
    let found = client.range(all).await.context("the keys cannot be read")?.kvs;
    let found: BTreeSet<&[u8]> = found.iter().map(|pair| pair.key.as_ref()).collect();
    Ok(keys.iter().filter(|key| !found.contains(key.as_bytes())).count())
}

/// Checks that every member accepts a write, has all of `keys`, and has the same hash.
async fn check(members: &[Member], keys: &BTreeSet<String>) -> anyhow::Result<()> {
    for member in members {
        let name = member.name();
        put(&member.client(), "upkeep/last")
            .await
            .with_context(|| format!("{name} refuses a write in the end"))?;
        let missing = missing(&member.client(), keys).await?;
        ensure!(missing == 0, "{name} lacks {missing} acknowledged writes of {}", keys.len());
    }
    let endpoints: Vec<String> =
        members.iter().map(|member| member.client_address().to_owned()).collect();
    let (revision, hashes) = hashes(&endpoints).await?;
    let equal = hashes.iter().all(|hash| *hash == hashes[0]);
    ensure!(equal, "hashes differ at revision {revision}: {hashes:?}");
    Ok(())
}

#[cfg(test)]
mod tests;
