//! Load that keeps the members busy.

use crate::traffic::Traffic;
use drystone_client::{Client, Keys};
use futures::future::try_join_all;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

pub(super) const CALL_MAX: Duration = Duration::from_secs(60);
/// How long the apply thread is kept busy: more than twice the TTL of the observed leases.
const BACKLOG: Duration = Duration::from_secs(8);
/// How long one transaction should take, at least. With much longer ones, a leader that gets less CPU time than a follower
/// would count as stalled, and rightly hand over.
const TRANSACTION_MIN: Duration = Duration::from_millis(30);
const SAMPLE: u32 = 10;
const COMPARISONS_MAX: u128 = 120;
const TRANSACTIONS_MAX: u128 = 1_000;
const WRITERS: usize = 128;

/// Transactions that each compare all keys of the ballast many times.
pub(super) struct Backlog {
    transactions: u128,
    comparisons: u128,
}

async fn compare_ballast(client: &Client, comparisons: u128) -> anyhow::Result<()> {
    let kv = client.kv();
    // Revisions are in the key index. Values would cost a member ten times more after a restart than before.
    let comparison = || kv.compare(Keys::prefix("ballast/")).mod_revision().gt(0);
    let txn = (0..comparisons).fold(kv.txn(), |txn, _| txn.when(comparison()));
    // Without a write, it would not pass through the log.
    Ok(txn.then(kv.put("expensive", "")).await.map(drop)?)
}

/// The cost of one transaction. Several are sent at once, so that the time of a round trip does not count as work.
async fn cost(client: &Client, comparisons: u128) -> anyhow::Result<Duration> {
    let begun = Instant::now();
    try_join_all((0..SAMPLE).map(|_| compare_ballast(client, comparisons))).await?;
    Ok(begun.elapsed() / SAMPLE)
}

impl Backlog {
    /// Finds out how much work this server needs on this machine.
    pub(super) async fn measure(client: &Client) -> anyhow::Result<Backlog> {
        let mut comparisons = 1;
        loop {
            let mut each = cost(client, comparisons).await?;
            if each >= TRANSACTION_MIN {
                // The machine may have stalled.
                each = each.min(cost(client, comparisons).await?);
            }
            if each >= TRANSACTION_MIN || comparisons == COMPARISONS_MAX {
                let transactions = BACKLOG.as_micros().div_ceil(each.as_micros().max(1));
                return Ok(Backlog {
                    transactions: transactions.min(TRANSACTIONS_MAX),
                    comparisons,
                });
            }
            comparisons = (3 * comparisons).min(COMPARISONS_MAX);
        }
    }

    pub(super) fn send(&self, client: &Client, tasks: &mut JoinSet<()>) {
        for _ in 0..self.transactions {
            let (client, comparisons) = (client.clone(), self.comparisons);
            // One that times out is applied all the same.
            tasks.spawn(async move { drop(compare_ballast(&client, comparisons).await) });
        }
    }
}

/// Starts writers that never pause.
pub(in crate::operator) fn saturate(clients: &[Client], tasks: &mut JoinSet<()>) {
    for client in clients.iter().cloned().cycle().take(WRITERS) {
        let traffic = Traffic::new(client, "saturation", WRITERS as u64, 256);
        tasks.spawn(async move {
            loop {
                drop(traffic.write().await);
            }
        });
    }
}
