//! A member whose store finds a damaged file takes itself out of service.

use crate::integrity::corrupt::raise;
use crate::member::access::Authority;
use crate::member::shared::Shared;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(1);

/// Looks for damage that reads have found, until `stop` is set.
pub(crate) async fn check_periodically(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    let mut reported = None;
    loop {
        tokio::select! {
            () = tokio::time::sleep(INTERVAL) => {}
            _ = stop.changed() => return,
        }
        let store = shared.quarantine.store();
        let damage = shared.view.read().backend(&Authority::of_this_member()).damage();
        let Some(error) = damage else { continue };
        if reported.replace(store) != Some(store) {
            tracing::error!(%error, "the store is damaged: replace this member, or restore a backup");
        }
        if shared.membership().conf_state().voters == [shared.member] {
            // No other member can take over, and the keys that can still be read may be needed.
            tokio::select! {
                () = raise(&shared, shared.member) => {}
                _ = stop.changed() => return,
            }
        } else {
            shared.quarantine.begin(store, shared.revision());
        }
    }
}
