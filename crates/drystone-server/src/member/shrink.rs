//! Gives back memory that is not in use.

use crate::member::cluster::Cluster;
use crate::member::threads::flush;
use crate::periodic::sleep_unless_stopped;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(120);
/// A flush makes a file for each table, so fewer entries stay until the writes end.
const UNFLUSHED_ENTRIES_MIN: u64 = 100;

static RELEASE: OnceLock<fn()> = OnceLock::new();

/// Sets the function that makes the program's allocator return free memory to the system. It is
/// called every two minutes and may block. Only the first call has an effect.
pub fn set_allocator_release(release: fn()) {
    let _ = RELEASE.set(release);
}

pub(crate) async fn periodically(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let mut applied = 0;
    while sleep_unless_stopped(INTERVAL, &mut stop).await {
        let is_idle = std::mem::replace(&mut applied, cluster.applied.index()) == applied;
        let cluster = cluster.clone();
        let _ = tokio::task::spawn_blocking(move || shrink(&cluster, is_idle)).await;
    }
}

fn shrink(cluster: &Cluster, is_idle: bool) {
    if let Some(keys) = cluster.own_keys() {
        keys.shrink_cache();
    }
    // This empties the write buffers, and lets the log drop its entries.
    if cluster.applied.index()
        >= cluster.durable.flushed() + if is_idle { 1 } else { UNFLUSHED_ENTRIES_MIN }
    {
        flush(cluster);
    }
    if let Some(release) = RELEASE.get() {
        release();
    }
}
