//! A member whose store finds a damaged file takes itself out of service.
//!
//! It still votes and keeps its log, so the quorum is not at risk. The only voter goes on serving reads, and
//! raises the alarm CORRUPT instead.

use crate::integrity::corrupt::raise;
use crate::member::proposer::Proposer;
use crate::periodic::sleep_unless_stopped;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(1);

/// Looks for damage that reads have found, until `stop` is set.
pub(crate) async fn check_periodically(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let mut reported = None;
    while sleep_unless_stopped(INTERVAL, &mut stop).await {
        let store = proposer.cluster.quarantine.store();
        let damage = proposer.cluster.own_keys().and_then(|keys| keys.damage());
        let Some(error) = damage else { continue };
        if reported.replace(store) != Some(store) {
            tracing::error!(%error, "the store is damaged: if this member does not repair itself, replace it or \
                 restore a backup");
        }
        if proposer.cluster.is_only_voter() {
            // No other member can take over, and the keys that can still be read may be needed.
            tokio::select! {
                () = raise(&proposer, proposer.cluster.member) => {}
                _ = stop.changed() => return,
            }
        } else {
            proposer.cluster.quarantine.begin(store, proposer.cluster.revision());
        }
    }
}
