//! The peer listener of a member that does not belong to a cluster yet.

use super::raft::REMOTE_URLS_MAX;
use super::reply;
use crate::headers::{CLUSTER_ID, NEW_MEMBER, NEW_MEMBER_1, PEER_URLS, text};
use crate::url::parse_list;
use crate::{Listen, PeerUrl, PendingStream};
use drystone_go::half_close::HalfClosable;
use drystone_types::ClusterId;
use futures::future::join_all;
use http::StatusCode;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Timeout for one connection, including its handshake.
const CONNECTION_MAX: Duration = Duration::from_secs(10);
/// The most connections per listener. Further ones wait in the kernel.
const CONNECTIONS_MAX: usize = 64;
/// Delay after a failed accept, most often because there are no file descriptors left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Receives the cluster and the URLs of members that call, and `None` for each new connection. What does not fit is
/// dropped.
type Callers = mpsc::Sender<Option<(ClusterId, Vec<PeerUrl>)>>;

/// Answers all requests on these listeners with the error that this member is new and belongs to no
/// cluster yet, so that others do not wait for it
/// ([`CallError::NewMember`](crate::CallError::NewMember)). Runs until it is dropped; the listeners
/// can be used by a transport then.
///
/// `callers` receives the members that expect a member of their cluster at this address.
pub async fn serve_as_new(listeners: &mut [Box<dyn Listen>], callers: Callers) -> Infallible {
    join_all(listeners.iter_mut().map(|listener| accept(listener, &callers))).await;
    // Without listeners there are no requests.
    pending().await
}

async fn accept(listener: &mut Box<dyn Listen>, callers: &Callers) -> Infallible {
    let mut connections = JoinSet::new();
    loop {
        while connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        match listener.accept().await {
            Ok(opening) => {
                let _ = callers.try_send(None);
                connections.spawn(timeout(CONNECTION_MAX, answer(opening, callers.clone())));
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a peer connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
}

async fn answer(opening: PendingStream, callers: Callers) {
    let Ok(opened) = opening.await else { return };
    let service = service_fn(|request: http::Request<_>| {
        let headers = request.headers();
        let urls = parse_list(text(headers, &PEER_URLS), REMOTE_URLS_MAX);
        if let Ok(cluster) = u64::from_str_radix(text(headers, &CLUSTER_ID), 16)
            && !urls.is_empty()
        {
            let _ = callers.try_send(Some((ClusterId(cluster), urls)));
        }

        let text = "this member is new and does not belong to a cluster yet";
        let mut answer = reply::text(StatusCode::SERVICE_UNAVAILABLE, text);
        answer.headers_mut().insert(NEW_MEMBER, NEW_MEMBER_1);
        std::future::ready(Ok::<_, Infallible>(reply::closing(answer)))
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new());
    if let Err(error) =
        http.serve_connection(TokioIo::new(HalfClosable::new(opened.stream)), service).await
    {
        tracing::trace!(%error, "peer connection closed");
    }
}
