//! Ends the intervals of the last hour's figures, and keeps them over a restart.

use crate::member::cluster::Cluster;
use crate::member::times::Times;
use crate::periodic::sleep_unless_stopped;
use drystone_api::activitypb::{Interval, RecentResponse};
use drystone_datadir::Layout;
use drystone_observability::calls::Sampler;
use drystone_observability::metrics::INTERVAL_MS;
use prost::Message as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A crash loses the figures since the last save.
const INTERVALS_PER_SAVE: u64 = 3;

pub(crate) async fn record_periodically(
    cluster: Arc<Cluster>,
    sampler: Arc<Sampler>,
    mut stop: watch::Receiver<bool>,
) {
    let recent = &cluster.metrics.calls.recent;
    recent.restore(load(&cluster).unwrap_or_default(), Times::now_ms());
    recent.end_interval(state(&cluster));

    let mut has_unsaved_calls = false;
    for number in 1.. {
        // The intervals of all members end at the same time, so that they can be added up.
        let pause = Duration::from_millis(INTERVAL_MS - Times::now_ms() % INTERVAL_MS);
        let is_running = sleep_unless_stopped(pause, &mut stop).await;
        let top_calls = sampler.take_top_calls();
        has_unsaved_calls |= !top_calls.is_empty();
        recent.end_interval(Interval { top_calls, ..state(&cluster) });

        if (number % INTERVALS_PER_SAVE == 0 || !is_running)
            && std::mem::take(&mut has_unsaved_calls)
        {
            let member = cluster.clone();
            if let Some(Err(error)) = cluster.writers.run_blocking(move || save(&member)).await {
                tracing::warn!(%error, "failed to save the last hour of load statistics for the console");
            }
        }
        if !is_running {
            return;
        }
    }
}

pub(crate) fn until_now(
    cluster: &Cluster,
    sampler: &Sampler,
    with_top_calls: bool,
) -> RecentResponse {
    let top_calls = if with_top_calls { sampler.top_calls() } else { Vec::new() };
    let mut recent = cluster.metrics.calls.recent.until(Interval { top_calls, ..state(cluster) });
    if !with_top_calls {
        recent.intervals.iter_mut().for_each(|it| it.top_calls.clear());
    }
    recent
}

fn state(cluster: &Cluster) -> Interval {
    let compact_revision = cluster.own_keys().map_or(-1, |keys| keys.snapshot().compacted());
    Interval {
        end_ms: Times::now_ms(),
        term: cluster.raft.term(),
        compact_revision,
        ..Interval::default()
    }
}

/// `None` if the file is missing or corrupted.
fn load(cluster: &Cluster) -> Option<Vec<Interval>> {
    let message = Layout::read_checked(&cluster.layout.recent_load())?;
    RecentResponse::decode(&*message).ok().map(|it| it.intervals)
}

fn save(cluster: &Cluster) -> std::io::Result<()> {
    let intervals = cluster.metrics.calls.recent.ended();
    let message = RecentResponse { intervals, ..RecentResponse::default() }.encode_to_vec();
    cluster.layout.replace_checked(&cluster.layout.recent_load(), message)
}
