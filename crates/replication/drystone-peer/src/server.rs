//! The peer listener: dispatches requests by path.

mod cluster;
mod connection;
mod lease;
mod new;
mod raft;
mod rejoin;
mod reply;

pub(crate) use connection::{serve, serve_connection};
pub use new::serve_as_new;

use crate::call::Body;
use crate::transport::Inner;
use drystone_types::ClusterId;
use http::{Method, Request, Response};
use hyper::body::Incoming;
use std::sync::Arc;

pub(crate) type Answer = Response<Body>;
/// A response or a refusal. Both are sent; the distinction lets handlers use `?`.
pub(crate) type Outcome = Result<Answer, Answer>;

/// Answers one request. The paths and texts are etcd's (`etcdhttp/peer.go`, `rafthttp/http.go`),
/// and Drystone's own below `/drystone/`. `is_proven`: see [`crate::AcceptedStream`].
pub(crate) async fn answer(
    transport: Arc<Inner>,
    request: Request<Incoming>,
    is_proven: bool,
) -> Answer {
    let transport = &transport;
    let path = request.uri().path().to_owned();
    let route =
        Route { method: request.method().clone(), cluster: transport.shared.config.cluster };

    let (Ok(answer) | Err(answer)) = match path.as_str() {
        "/raft" => route.only("POST", raft::message(transport, request)).await,
        "/raft/snapshot" => route.only("POST", raft::snapshot(transport, request)).await,
        "/raft/probing" => Ok(cluster::probing(transport, request.headers()).await),
        crate::reverse::PATH => raft::reverse(transport, request),
        "/members" => cluster::members(transport, &request),
        "/members/hashkv" => route.only("GET", cluster::hash_kv(transport, request)).await,
        "/drystone/digest" => route.only("GET", cluster::digest(transport, request)).await,
        "/drystone/commit" => route.only("POST", cluster::commit(transport, request)).await,
        "/drystone/report" => route.only("GET", cluster::report(transport, request)).await,
        "/drystone/recovery" => route.only("POST", cluster::recovery(transport, request)).await,
        "/version" => cluster::version(transport, &request),
        "/downgrade/enabled" => route.only("GET", cluster::downgrade_enabled(transport)).await,
        "/drystone/members/replace" => Ok(route.mark(rejoin::replace(transport, request).await)),
        "/drystone/leases" => lease::renew(transport, request).await,
        "/leases" => lease::keep_alive(transport, request).await,
        "/leases/internal" => lease::time_to_live(transport, request).await,
        path => {
            if let Some(rest) = path.strip_prefix("/raft/stream/") {
                raft::stream(transport, &request, rest)
            } else if let Some(id) = path.strip_prefix("/members/promote/") {
                route.only("POST", cluster::promote(transport, request, id, is_proven)).await
            } else if let Some(id) = path.strip_prefix("/drystone/members/promote/") {
                Ok(route.mark(rejoin::promote(transport, &request, id).await))
            } else {
                Err(reply::not_found())
            }
        }
    };
    answer
}

/// The steps that most handlers share.
struct Route {
    method: Method,
    cluster: ClusterId,
}

impl Route {
    /// Runs `handler` if the request has that method, and marks its response.
    async fn only(&self, method: &'static str, handler: impl Future<Output = Outcome>) -> Outcome {
        reply::require_method(&self.method, method)?;
        Ok(self.mark(handler.await))
    }

    /// Adds the cluster ID to a response or a refusal.
    fn mark(&self, outcome: Outcome) -> Answer {
        reply::with_cluster(outcome.unwrap_or_else(|refused| refused), self.cluster)
    }
}
