//! etcd is killed under load, and Drystone goes on with its converted data directories.

use super::STEP_MAX;
use crate::churn::Churn;
use crate::members::{all_pairs, hashes, retrying_client};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::{Cluster, Program, Stop};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// etcd is killed at most this long after it accepts writes.
const LIFE_MAX: Duration = Duration::from_millis(1500);
/// Clients that change keys in all ways, besides the one whose writes are counted.
const CLIENTS: usize = 4;
const KEYS: u32 = 50;
const VALUE_BYTES_MAX: usize = 5_000;
/// One change in so many is a compaction, which keeps so many revisions.
const COMPACTION_ODDS: u32 = 10;
const REVISIONS_KEPT: i64 = 20;
/// Between two counted writes, and after an error.
const PAUSE: Duration = Duration::from_millis(10);

pub(super) async fn run(
    cluster: &mut Cluster,
    drystone: &Program,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    cluster.ready().await?;
    let (sender, mut acked) = watch::channel(Vec::new());
    let mut clients = JoinSet::new();
    clients.spawn(write(retrying_client(&cluster.endpoints()), sender));
    for _ in 0..CLIENTS {
        let client = retrying_client(&cluster.endpoints());
        clients.spawn(change(client, SmallRng::from_rng(&mut random)));
    }
    timeout(STEP_MAX, acked.changed()).await.context("etcd accepts no write")??;

    let life = random.random_range(Duration::ZERO..LIFE_MAX);
    sleep(life).await;
    let members = cluster.members().len();
    for n in 0..members {
        cluster.member_mut(n).stop(Stop::Kill).await?;
    }
    clients.shutdown().await;
    let acked = acked.borrow().clone();

    let mut imported = Vec::new();
    for member in cluster.members() {
        let to = member.data_dir().with_extension("imported");
        import(drystone, member.data_dir(), &to).await?;
        imported.push(to);
    }
    // With several members, the next leader decides which of the last writes remain.
    let mut expected = None;
    if members == 1 {
        cluster.member_mut(0).spawn()?;
        cluster.member_mut(0).ready().await.context("etcd does not start again")?;
        expected = Some(hashes(&cluster.endpoints()).await?);
        cluster.member_mut(0).stop(Stop::Terminate).await?;
    }
    for (n, data_dir) in imported.into_iter().enumerate() {
        let member = cluster.member_mut(n);
        member.replace(drystone, data_dir);
        member.spawn()?;
    }
    cluster.ready().await?;
    if let Some(expected) = expected {
        let found = hashes(&cluster.endpoints()).await?;
        ensure!(found == expected, "revision and hash are {found:?}, etcd had {expected:?}");
    }
    check(cluster, &acked).await?;
    Ok(format!("{members} member(s) killed after {life:.1?}, {} writes kept", acked.len()))
}

async fn import(drystone: &Program, from: &Path, to: &Path) -> anyhow::Result<()> {
    let mut command = Command::new(drystone.path());
    command.args(["utl", "import", "--from-data-dir"]).arg(from).arg("--data-dir").arg(to);
    crate::tools::finish(&mut command).await.map(drop)
}

/// Changes keys until it is cancelled. Errors are expected once etcd is killed.
async fn change(client: Client, random: SmallRng) {
    let mut churn = Churn::new(random, KEYS, VALUE_BYTES_MAX);
    loop {
        if churn.step(&client, COMPACTION_ODDS, REVISIONS_KEPT).await.is_err() {
            sleep(PAUSE).await;
        }
    }
}

/// Writes new keys until it is cancelled, and lists those that were acknowledged.
async fn write(client: Client, acked: watch::Sender<Vec<String>>) {
    for key in (0_u64..).map(|n| format!("upkeep/{n:08}")) {
        if client.put(put(&key)).await.is_ok() {
            acked.send_modify(|keys| keys.push(key));
        }
        sleep(PAUSE).await;
    }
}

fn put(key: &str) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: "written".into(), ..Default::default() }
}

/// Checks that every member accepts a write, has all of `keys`, and has the same hash.
async fn check(cluster: &Cluster, keys: &[String]) -> anyhow::Result<()> {
    for member in cluster.members() {
        let name = member.name();
        let client = member.client();
        client.put(put("upkeep/last")).await.with_context(|| format!("{name} refuses a write"))?;

        let found = all_pairs(&client).await.context("the keys cannot be read")?.kvs;
        let missing = keys.iter().filter(|key| !found.iter().any(|pair| pair.key == **key)).count();
        ensure!(missing == 0, "{name} lacks {missing} acknowledged writes of {}", keys.len());
    }

    let (revision, hashes) = hashes(&cluster.endpoints()).await?;
    let are_equal = hashes.iter().all(|hash| *hash == hashes[0]);
    ensure!(are_equal, "hashes differ at revision {revision}: {hashes:?}");
    Ok(())
}
