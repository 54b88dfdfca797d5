//! etcd is killed under load, and Drystone goes on with its converted data directories.

use super::{Writer, check, put};
use crate::members::{hashes, retrying_client};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::{Cluster, Program, Stop};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;
use tokio::task::JoinSet;

/// etcd is killed at most this long after it accepts writes.
const LIFE_MAX: Duration = Duration::from_millis(1500);
/// Clients that change keys in all ways, besides the one whose writes are counted.
const CLIENTS: usize = 4;
const KEYS: u32 = 50;

pub(super) async fn run(
    cluster: &mut Cluster,
    drystone: &Program,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    cluster.ready().await?;
    let writer = Writer::start(&cluster.endpoints());
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let client = retrying_client(&cluster.endpoints());
        clients.spawn(change(client, SmallRng::from_rng(&mut random)));
    }
    writer.goes_on().await?;
    let life = random.random_range(Duration::ZERO..LIFE_MAX);
    tokio::time::sleep(life).await;
    let members = cluster.members().len();
    for n in 0..members {
        cluster.member_mut(n).stop(Stop::Kill).await?;
    }
    let acked = writer.stop();
    clients.shutdown().await;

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
    check(cluster.members(), &acked).await?;
    Ok(format!("{members} member(s) killed after {life:.1?}, {} writes kept", acked.len()))
}

async fn import(drystone: &Program, from: &Path, to: &Path) -> anyhow::Result<()> {
    let mut command = Command::new(drystone.path());
    command.args(["utl", "import", "--from-data-dir"]).arg(from).arg("--data-dir").arg(to);
    crate::tools::finish(&mut command).await.map(drop)
}

/// Changes keys until it is cancelled.
async fn change(client: Client, mut random: SmallRng) {
    let mut lease = 0;
    loop {
        let key = format!("import/{}", random.random_range(0..KEYS));
        // Errors at the end are expected.
        let changed = match random.random_range(0..10) {
            0 => {
                let grant = pb::LeaseGrantRequest { ttl: 10_000, ..Default::default() };
                let granted = client.lease_grant(grant).await;
                granted.map(|granted| lease = granted.id)
            }
            1 => {
                let delete = pb::DeleteRangeRequest { key: key.into(), ..Default::default() };
                client.delete_range(delete).await.map(drop)
            }
            2 => compact(&client).await,
            3 | 4 => {
                let value = vec![b'x'; random.random_range(0..5_000)];
                let put = pb::PutRequest {
                    key: key.into(),
                    value: value.into(),
                    lease,
                    ..Default::default()
                };
                client.put(put).await.map(drop)
            }
            _ => put(&client, &key).await,
        };
        if changed.is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Compacts some of the history.
async fn compact(client: &Client) -> Result<(), drystone_client::Error> {
    let read = pb::RangeRequest { key: "import/".into(), ..Default::default() };
    let revision = client.range(read).await?.header.map_or(0, |header| header.revision);
    let compaction = pb::CompactionRequest { revision: revision - 20, physical: false };
    client.compact(compaction).await.map(drop)
}
