//! Ends the intervals of the last hour's figures.

use crate::member::cluster::Cluster;
use crate::member::times::Times;
use crate::periodic::sleep_unless_stopped;
use drystone_access::Authority;
use drystone_api::activitypb::{Interval, RecentResponse};
use drystone_observability::metrics::INTERVAL_MS;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

pub(crate) async fn record_periodically(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    loop {
        cluster.metrics.calls.recent.end_interval(state(&cluster));
        // The intervals of all members end at the same time, so that they can be added up.
        let pause = Duration::from_millis(INTERVAL_MS - Times::now_ms() % INTERVAL_MS);
        if !sleep_unless_stopped(pause, &mut stop).await {
            return;
        }
    }
}

pub(crate) fn until_now(cluster: &Cluster) -> RecentResponse {
    cluster.metrics.calls.recent.until(state(cluster))
}

fn state(cluster: &Cluster) -> Interval {
    let compact_revision =
        cluster.view().reader(&Authority::of_this_member()).snapshot().compacted();
    Interval {
        end_ms: Times::now_ms(),
        term: cluster.raft.term(),
        compact_revision,
        ..Interval::default()
    }
}
