//! Reads the log and the store, so that damage is found before the data is needed.

use crate::auth::access::Authority;
use crate::integrity::corrupt::frozen;
use crate::member::cluster::Cluster;
use drystone_backend::{Backend, Table};
use drystone_types::{LogIndex, Revision};
use drystone_wal::{FsDisk, Identity, Wal};
use std::convert::Infallible;
use std::ops::{Bound, ControlFlow};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The store is read at 10 MiB a second.
const PIECE_BYTES: usize = 1 << 20;
const PAUSE: Duration = Duration::from_millis(100);
/// Damage in the log goes away with its segment.
const DAMAGED_INTERVAL: Duration = Duration::from_secs(60);

pub(super) async fn periodically(cluster: &Cluster, interval: Duration) -> Infallible {
    loop {
        sleep(if cluster.status.is_log_damaged() {
            interval.min(DAMAGED_INTERVAL)
        } else {
            interval
        })
        .await;
        scan_log(cluster).await;
        scan_revisions(cluster).await;
        for table in Table::ALL.into_iter().filter(|table| *table != Table::Key) {
            let mut from = Vec::new();
            loop {
                let store = cluster.view().backend(&Authority::of_this_member()).clone();
                let Ok(Some(next)) =
                    spawn_blocking(move || read_piece(&*store, table, &from)).await
                else {
                    break;
                };
                from = next;
                sleep(PAUSE).await;
            }
        }
    }
}

/// Compares each record with its summary, from which the hashes between members are computed.
async fn scan_revisions(cluster: &Cluster) {
    let mut next = Some(Revision::default());
    while let Some(from) = next {
        let snapshot = frozen(cluster);
        let Ok(read) = spawn_blocking(move || snapshot.verify(from, PIECE_BYTES as u64)).await
        else {
            return;
        };
        next = read
            .inspect_err(|error| tracing::warn!(%error, "the scan cannot read the store"))
            .unwrap_or_default();
        sleep(PAUSE).await;
    }
}

/// Returns the key to go on with. The store remembers damage, and `integrity::damage` acts on it.
fn read_piece(store: &dyn Backend, table: Table, from: &[u8]) -> Option<Vec<u8>> {
    let (mut bytes, mut next) = (0, None);
    let read = store.scan(table, (Bound::Included(from), Bound::Unbounded), &mut |key, value| {
        next = (bytes >= PIECE_BYTES).then(|| key.to_vec());
        bytes += key.len() + value.len();
        if next.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    read.inspect_err(|error| tracing::warn!(%error, "the scan cannot read the store"))
        .ok()
        .and(next)
}

async fn scan_log(cluster: &Cluster) {
    let mut damage = log_damage(cluster).await;
    // The log is written meanwhile. A record or a segment that has just changed reads differently later.
    if damage.is_some() {
        sleep(PAUSE).await;
        damage = log_damage(cluster).await.filter(|again| Some(again) == damage.as_ref());
    }
    let was_damaged = cluster.status.is_log_damaged.swap(damage.is_some(), Ordering::AcqRel);
    if let Some(error) = damage.filter(|_| !was_damaged) {
        tracing::error!(
            error,
            "this member could not start from its log again; if it is alone, save a snapshot now"
        );
    }
}

async fn log_damage(cluster: &Cluster) -> Option<String> {
    let (dir, own) =
        (cluster.layout.wal().to_owned(), Identity { cluster: cluster.id, member: cluster.member });
    let read = spawn_blocking(move || Wal::inspect(&FsDisk, &dir, own, LogIndex(u64::MAX)));
    let error = read.await.ok()?.err()?;
    matches!(error, drystone_wal::Error::Corrupt { .. }).then(|| error.to_string())
}
