//! etcd is killed under load, and Drystone goes on with its converted data directories.

use crate::churn::Churn;
use crate::members::retrying_client;
use crate::operator::cluster::Operator;
use anyhow::{Context as _, ensure};
use drystone_client::Client;
use drystone_cluster::{Program, Stop};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use std::time::Duration;
use tokio::time::sleep;

/// etcd is killed at most this long after it accepts writes.
const LIFE_MAX: Duration = Duration::from_millis(1500);
/// Clients that change keys in all ways, besides those of the ledger.
const CLIENTS: usize = 4;
const KEYS: u32 = 50;
const VALUE_BYTES_MAX: usize = 5_000;
/// One change in so many is a compaction, which keeps so many revisions.
const COMPACTION_ODDS: u32 = 10;
const REVISIONS_KEPT: i64 = 20;
/// After an error.
const PAUSE: Duration = Duration::from_millis(10);

pub(super) async fn run(
    operator: &mut Operator,
    drystone: &Program,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    let members = operator.members();
    operator.until_all_serve().await?;
    for _ in 0..CLIENTS {
        let client = retrying_client(&operator.endpoints(&members));
        operator.load.spawn(change(client, SmallRng::from_rng(&mut random)));
    }

    let life = random.random_range(Duration::ZERO..LIFE_MAX);
    operator.until_writes_go_on().await?;
    operator.wait(life).await?;
    operator.kill_at_once(&members).await?;
    operator.load.shutdown().await;

    operator.setup.program = drystone.clone();
    for node in &operator.nodes {
        let [from, to] = [node.data_dir(), node.beside("new")].map(|it| it.display().to_string());
        operator.command(&["utl", "import", "--from-data-dir", &from, "--data-dir", &to]).await?;
    }

    // With several members, the next leader decides which of the last writes remain.
    let mut expected = None;
    if members.len() == 1 {
        operator.start(0)?;
        expected = Some(operator.check_hashes(None).await.context("etcd does not start again")?);
        operator.nodes[0].stop(Stop::Terminate).await?;
    }

    for n in operator.members() {
        let node = &mut operator.nodes[n];
        node.program = drystone.clone();
        node.process.replace(drystone, node.beside("new"));
        operator.start(n)?;
    }
    let found = operator.check_hashes(None).await?;
    ensure!(expected.is_none_or(|it| it == found), "the hash is {found:?}, etcd had {expected:?}");

    operator.restart_load();
    Ok(format!("{} member(s) killed after {life:.1?}", members.len()))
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
