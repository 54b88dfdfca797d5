//! The task that writes the member's [timers](super::timers) to disk.

use crate::member::cluster::Cluster;
use crate::periodic::sleep_unless_stopped;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The pause between two saves of the timers grows with the uptime, so even a short run that ends in a crash counts.
const SAVE_PAUSE_MIN: Duration = Duration::from_secs(2);
const SAVE_PAUSE_MAX: Duration = Duration::from_secs(600);

/// Saves the timers from time to time, and when `stop` is set.
pub(crate) async fn periodically(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    // The file would not share the fate of a store that the program provides.
    let mut is_running = cluster.layout.storage.is_none();
    while is_running {
        let pause = cluster.now().clamp(SAVE_PAUSE_MIN, SAVE_PAUSE_MAX);
        is_running = sleep_unless_stopped(pause, &mut stop).await;

        let member = cluster.clone();
        let save = move || member.timers.save(&member.layout);
        if let Some(Err(error)) = cluster.writers.run_blocking(save).await {
            tracing::warn!(%error, "failed to save the timers of compaction and integrity checks");
        }
    }
}
