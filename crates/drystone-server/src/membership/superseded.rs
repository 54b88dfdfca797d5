//! Stops a member that `--force-new-cluster` has left out.
//!
//! A majority that returns after it was given up would accept writes behind the same endpoints as the forced member.
//! So it stops, as in etcd. But it may have the only copy of some writes, so it does not count as removed: a file
//! keeps it from starting, also while the forced member restarts, until an operator has chosen a side. If the forced
//! member runs after that, this one stops again: nothing shows that clients have stopped using it.

use crate::member::cluster::Cluster;
use crate::member::transport::parse_urls;
use crate::periodic::sleep_unless_stopped;
use drystone_member::health::Mismatch;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) async fn watch(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    while sleep_unless_stopped(CHECK_INTERVAL, &mut stop).await {
        if stop_if_superseded(&cluster).await {
            return;
        }
    }
}

/// Returns whether the member has stopped serving clients.
pub(crate) async fn stop_if_superseded(cluster: &Cluster) -> bool {
    let fetch = cluster.fetch.with_timeout(ASK_TIMEOUT).with_own_handshake_time();
    for peer in cluster.members() {
        let Some(history) = cluster.histories.peers.get(peer.member_id()) else { continue };
        // Only a forced start changes the history ID of the same data.
        let has_new_id = cluster.refuses(peer.member_id()) == Some(Mismatch::StartedTwice);
        if !has_new_id || !history.began_as(&cluster.history()) {
            continue;
        }

        for url in cluster.fetch.working_first(parse_urls(&peer.peer_urls)).await {
            // A copy from before a forced recovery has another ID too, but never knew this member.
            if fetch.has_removed(&url, cluster.member).await {
                let recorded = cluster.layout.set_superseded(&url.to_string());
                if let Err(error) = recorded.and_then(|()| cluster.layout.refuse_superseded()) {
                    cluster.lifecycle.supersede(&error);
                    return true;
                }
            }
        }
    }
    false
}
