//! The accept loop. Each connection runs in a task of its own.

use super::endpoint::{Endpoint, Traffic};
use super::session::serve_connection;
use drystone_limits::admission::Admission;
use drystone_limits::connection::{Accept, Connection};
use futures::StreamExt as _;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

/// Pause after a connection could not be accepted, as when descriptors ran out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The least time between two warnings about refused connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Serves connections until `stop` is set, then closes each one when its open calls have ended.
/// Dropping the future closes them at once.
pub(crate) async fn serve<C: Connection>(
    endpoint: Endpoint,
    incoming: impl Accept<C>,
    admission: Arc<Admission>,
    stop: watch::Receiver<bool>,
) {
    let mut sessions = JoinSet::new();
    accept_all(&endpoint, incoming, &admission, stop, &mut sessions).await;
    // The listener is closed by now, so new clients are refused and connect to another member.
    while sessions.join_next().await.is_some() {}
}

async fn accept_all<C: Connection>(
    endpoint: &Endpoint,
    incoming: impl Accept<C>,
    admission: &Arc<Admission>,
    mut stop: watch::Receiver<bool>,
    sessions: &mut JoinSet<()>,
) {
    let mut incoming = pin!(incoming);
    let for_sessions = stop.clone();
    let mut failing = false;
    let mut warned: Option<Instant> = None;
    let mut probes = VecDeque::<AbortHandle>::new();

    loop {
        let accepted = async {
            let room = admission.room().await;
            (room, incoming.next().await)
        };
        let (room, accepted): (OwnedSemaphorePermit, _) = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            Some(_) = sessions.join_next(), if !sessions.is_empty() => continue,
            accepted = accepted => accepted,
        };
        let connection = match accepted {
            None => return,
            Some(Ok(connection)) => connection,
            Some(Err(error)) => {
                if !failing {
                    tracing::warn!(%error, "failed to accept a connection");
                }
                failing = true;
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        failing = false;

        let address = connection.address();
        let Some(slot) = admission.slot(room, address) else {
            if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                warned = Some(Instant::now());
                tracing::warn!(
                    ?address,
                    "rejected connection: too many open connections from this address; raise \
                     --drystone-max-connections-per-address or the open file limit"
                );
            }
            endpoint.ended("address");
            continue;
        };
        let Some(begin) = admission.begin(address) else {
            tracing::debug!(
                ?address,
                "rejected connection: too many pending connections from this address"
            );
            endpoint.ended("pace");
            continue;
        };

        // Idle connections must not lock out health checks, so the oldest makes room for the next one.
        let is_probe = endpoint.traffic == Traffic::Probes;
        probes.retain(|session| !session.is_finished());
        if admission.is_full()
            && let Some(oldest) = probes.pop_front()
        {
            oldest.abort();
        }

        let endpoint = endpoint.clone();
        let serving = serve_connection(
            endpoint.clone(),
            connection,
            admission.clone(),
            begin,
            for_sessions.clone(),
        );
        let session = sessions.spawn(async move {
            if let Err(reason) = serving.await {
                endpoint.ended(reason);
            }
            drop(slot);
        });
        probes.extend(is_probe.then_some(session));
    }
}
