//! The listeners of both proxies.

use anyhow::Context as _;
use drystone_go::net;
use drystone_net::address::Address;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The address to bind for `host:port`. Blocks while a name is resolved, before anything is served.
pub(crate) fn resolve(text: &str) -> anyhow::Result<SocketAddr> {
    let address = Address::parse(text).context("listen tcp")?;
    net::listen_address(address)
        .with_context(|| format!("failed to resolve listen host: {}", address.host()))
}

pub(crate) fn bind(address: SocketAddr) -> anyhow::Result<TcpListener> {
    let listener = net::listen(address, false).and_then(TcpListener::from_std);
    listener.with_context(|| format!("listen tcp {address}"))
}

/// Waits for room, and then for a connection. Cancel safe.
pub(crate) async fn accept(
    listener: &TcpListener,
    room: &Arc<Semaphore>,
) -> (TcpStream, OwnedSemaphorePermit) {
    /// Errors such as a lack of file descriptors would repeat immediately.
    const PAUSE: Duration = Duration::from_millis(50);

    let permit = room.clone().acquire_owned().await.expect("the semaphore is never closed");
    loop {
        match drystone_net::accept(listener).await {
            Ok((stream, _)) => return (stream, permit),
            Err(error) => tracing::warn!(%error, "failed to accept a connection"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}
