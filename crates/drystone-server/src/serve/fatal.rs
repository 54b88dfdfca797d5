//! Runs the program's handler for fatal errors. The member is silent by then: see `member/failure.rs`.

use super::launch::spawn;
use crate::error::Error;
use crate::services::Services;
use futures::FutureExt as _;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::watch;

pub(super) type FatalHandler = Box<dyn FnOnce(Error) + Send>;

/// Starts the handler's thread, which ends without an error when the server drops the sender of `server`.
///
/// With a thread of its own, the handler may block, and does not depend on a busy runtime. Nothing joins that thread,
/// because the handler may stop the server.
pub(super) fn start(
    services: &Arc<Services>,
    mut server: watch::Receiver<bool>,
    handler: FatalHandler,
) -> anyhow::Result<()> {
    let failure = services.cluster.failure.clone();
    // The thread must not keep the store open.
    let services = Arc::downgrade(services);

    let wait_and_handle = move || {
        let error = Handle::current().block_on(async {
            tokio::select! {
                biased;
                error = failure.wait() => Some(error),
                _ = server.wait_for(|_| false) => None,
            }
        });
        let Some(error) = error else { return };

        if let Some(services) = services.upgrade() {
            if let Some(transport) = services.cluster.transport.get() {
                // The first poll cancels its tasks. Some of them may be waiting for the disk.
                let _ = transport.stop().now_or_never();
            }
            crate::http::clear_leader_gauges(&services);
        }
        handler(error);
    };
    spawn("fatal error", wait_and_handle).map(drop)
}
