//! Accepts connections and copies bytes in both directions.

use super::backends::Backends;
use crate::process;
use std::sync::Arc;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// A connection has one file on each side.
const FILES_PER_CONNECTION: u64 = 2;

/// Serves until `stop` becomes true, which closes all connections.
pub(crate) async fn serve(
    listener: TcpListener,
    backends: Backends,
    mut stop: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    tracing::info!(endpoints = ?backends.addresses(), "ready to proxy client requests");
    drystone_go::process::notify_ready();
    let backends = Arc::new(backends);
    let room = Arc::new(Semaphore::new(process::connections_max(FILES_PER_CONNECTION)));
    let mut connections = JoinSet::new();
    let retried = backends.clone();
    connections.spawn(async move { retried.retry_failed().await });
    loop {
        // Beyond the limit clients wait in the listener's queue.
        let (client, room) = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return Ok(()),
            Some(_) = connections.join_next() => continue,
            accepted = crate::listen::accept(&listener, &room) => accepted,
        };
        let backends = backends.clone();
        connections.spawn(async move {
            forward(client, &backends).await;
            drop(room);
        });
    }
}

async fn forward(mut client: TcpStream, backends: &Backends) {
    let Some(mut server) = backends.connect().await else { return };
    // An end in one direction is passed on, and the other one continues.
    if let Err(error) = copy_bidirectional(&mut client, &mut server).await {
        tracing::debug!(%error, "a connection failed");
    }
}
