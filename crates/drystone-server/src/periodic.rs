//! The wait of background tasks between two runs.

use std::time::Duration;
use tokio::sync::watch;

/// False if the server stops before the time has passed.
pub(crate) async fn sleep_unless_stopped(time: Duration, stop: &mut watch::Receiver<bool>) -> bool {
    tokio::time::timeout(time, stop.changed()).await.is_err()
}
