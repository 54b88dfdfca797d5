//! The accept loop. Each connection runs in a task of its own.

use super::endpoint::{Endpoint, Traffic};
use super::session::serve_connection;
use crate::member::failure::Gated;
use drystone_limits::admission::Admission;
use drystone_limits::connection::{Accept, Connection};
use futures::StreamExt as _;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

/// Pause after a connection could not be accepted, as when descriptors ran out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// While all connections for probes are in use, a new one has this long to send its request.
const FIRST_REQUEST_MAX: Duration = Duration::from_millis(500);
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
    let mut probes = Vec::new();

    loop {
        let accepted = async {
            let room = admission.room().await;
            (room, incoming.next().await)
        };
        let (room, accepted): (OwnedSemaphorePermit, _) = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            Some(_) = sessions.join_next(), if !sessions.is_empty() => continue,
            () = tokio::time::sleep(ACCEPT_PAUSE), if !probes.is_empty() && admission.is_full() => {
                close_idle(&probes);
                continue;
            }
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
        let mut warn = |message: &str| {
            if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                warned = Some(Instant::now());
                tracing::warn!(address = address.map(tracing::field::display), "{message}");
            }
        };
        let Some(slot) = admission.slot(room, address) else {
            warn(
                "rejected connection: too many open connections from this address; raise \
                 --drystone-max-connections-per-address or the open file limit",
            );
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

        // The few connections for probes must work even when clients have taken all memory.
        let memory = match endpoint.traffic {
            Traffic::Probes => Some(endpoint.services.memory.open("a probe")),
            _ => endpoint.services.memory.connect(address),
        };
        let Some(memory) = memory else {
            warn(
                "rejected connection: no memory for more connections from this address; look for a \
                 client that leaks connections or watchers, give the member more memory, or \
                 spread the clients over more members",
            );
            endpoint.ended("memory");
            continue;
        };

        let mut endpoint = endpoint.clone();
        let requests = (endpoint.traffic == Traffic::Probes).then(Arc::<()>::default);
        endpoint.probe_requests = requests.as_ref().map(Arc::downgrade).unwrap_or_default();
        let serving = serve_connection(
            endpoint.clone(),
            Gated::new(connection, endpoint.services.cluster.failure.clone()),
            memory,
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
        probes.retain(|probe| !probe.session.is_finished());
        probes.extend(requests.map(|requests| Probe { session, requests, since: Instant::now() }));
    }
}

/// A connection to a port for health checks and metrics.
struct Probe {
    session: AbortHandle,
    /// Each request in progress holds a reference.
    requests: Arc<()>,
    since: Instant,
}

/// Closes the oldest idle connections, so that they cannot lock out health checks.
fn close_idle(probes: &[Probe]) {
    let idle = probes.iter().filter(|probe| {
        Arc::strong_count(&probe.requests) == 1 && probe.since.elapsed() >= FIRST_REQUEST_MAX
    });
    idle.take(probes.len().div_ceil(2)).for_each(|probe| probe.session.abort());
}
