//! Follows the key files of `--auth-token`.

use crate::periodic::sleep_unless_stopped;
use drystone_access::tokens::Tokens;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often to check whether the key files have changed.
const KEYS_PAUSE: Duration = Duration::from_secs(5);

/// Reloads the keys of signed tokens when their files change, until `stop` is set.
pub(super) async fn follow_keys(tokens: Arc<Tokens>, mut stop: watch::Receiver<bool>) {
    if !matches!(*tokens, Tokens::Jwt(_)) {
        return;
    }
    while sleep_unless_stopped(KEYS_PAUSE, &mut stop).await {
        let tokens = tokens.clone();
        if tokio::task::spawn_blocking(move || tokens.follow_keys()).await.is_err() {
            return;
        }
    }
}
