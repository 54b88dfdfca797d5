//! Reads the log and the store, so that damage is found before the data is needed.

use crate::integrity::corrupt::frozen;
use crate::member::cluster::Cluster;
use crate::member::timers::Timer;
use drystone_backend::{Backend, Table};
use drystone_types::text::with_sources;
use drystone_types::{LogIndex, Revision};
use drystone_wal::{Error, Wal};
use std::convert::Infallible;
use std::io::ErrorKind;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// The store is read at 10 MiB a second.
const PIECE_BYTES: usize = 1 << 20;
const PAUSE: Duration = Duration::from_millis(100);
/// Damage in the log goes away with its segment.
const DAMAGED_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) async fn periodically(cluster: Arc<Cluster>, interval: Duration) -> Infallible {
    let cluster = &*cluster;
    loop {
        let is_damaged = cluster.integrity.is_log_damaged();
        let interval = if is_damaged { interval.min(DAMAGED_INTERVAL) } else { interval };
        sleep(cluster.timers.left(Timer::DamageScan, interval)).await;

        scan_log(cluster).await;
        check_files(cluster).await;
        scan_revisions(cluster).await;
        for table in Table::ALL.into_iter().filter(|table| *table != Table::Key) {
            let mut from = Vec::new();
            while let Some(store) = cluster.own_store() {
                let Ok(Some(next)) =
                    spawn_blocking(move || read_piece(&*store, table, &from)).await
                else {
                    break;
                };
                from = next;
                sleep(PAUSE).await;
            }
        }
        cluster.timers.restart(Timer::DamageScan);
    }
}

/// Finds damage in indexes and dictionaries, which reads take from memory until the next start.
async fn check_files(cluster: &Cluster) {
    let Some(store) = cluster.own_store() else { return };
    if let Ok(Err(error)) = spawn_blocking(move || store.check_files()).await {
        tracing::warn!(%error, "the background scan cannot read the store");
    }
}

/// Compares each record with its summary, from which the hashes between members are computed.
async fn scan_revisions(cluster: &Cluster) {
    let mut next = Some(Revision::default());
    while let Some(from) = next {
        let Ok(snapshot) = frozen(cluster) else { return };
        let Ok(read) = spawn_blocking(move || snapshot.verify(from, PIECE_BYTES as u64)).await
        else {
            return;
        };
        next = read
            .inspect_err(
                |error| tracing::warn!(%error, "the background scan cannot read the store"),
            )
            .unwrap_or_default();
        sleep(PAUSE).await;
    }
}

/// Returns the key to go on with. The store remembers damage, and `integrity::damage` acts on it.
fn read_piece(store: &dyn Backend, table: Table, from: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = 0;
    let mut next = None;
    let read = store.scan(table, (Bound::Included(from), Bound::Unbounded), &mut |key, value| {
        next = (bytes >= PIECE_BYTES).then(|| key.to_vec());
        bytes += key.len() + value.len();
        if next.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    read.inspect_err(|error| tracing::warn!(%error, "the background scan cannot read the store"))
        .ok()
        .and(next)
}

/// Notes whether the log is damaged. False if it could not be read, so that this is unknown.
pub(super) async fn scan_log(cluster: &Cluster) -> bool {
    let Some(mut damage) = log_damage(cluster).await else { return false };
    // The log is written meanwhile. A record or a segment that has just changed reads differently later.
    if damage.is_some() {
        sleep(PAUSE).await;
        let Some(again) = log_damage(cluster).await else { return false };
        damage = damage.filter(|first| Some(first) == again.as_ref());
    }
    let was_damaged = cluster.integrity.set_log_damaged(damage.is_some());
    if !was_damaged && let Some(error) = damage {
        tracing::error!(
            error,
            "this member's WAL is corrupted, so the member would not be able to restart from it; \
             if this is the only member, save a snapshot now"
        );
    }
    true
}

/// The damage in the log, if there is any. `None` if that is unknown, because it could not be read.
async fn log_damage(cluster: &Cluster) -> Option<Option<String>> {
    let dir = cluster.layout.wal().to_owned();
    let (disk, own) = (cluster.layout.log_disk(), cluster.identity());
    let read = spawn_blocking(move || Wal::inspect(&*disk, &dir, own, LogIndex(u64::MAX)));
    match read.await.ok()? {
        // Only the end reads differently each time, where the log is being written.
        Ok(_) | Err(Error::Unsteady { .. }) => Some(None),
        Err(error @ Error::Corrupt { .. }) => Some(Some(error.to_string())),
        // A segment was dropped meanwhile.
        Err(Error::Io { source, .. }) if source.kind() == ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(error = with_sources(&error), "the background scan cannot read the WAL");
            None
        }
    }
}
