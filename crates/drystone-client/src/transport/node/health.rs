//! Keeps calls away from a member that failed one, until it can reach a quorum again.

use std::sync::Arc;
use std::time::Duration;

use drystone_api::etcdserverpb::MemberListRequest;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_net::timeout;
use http::HeaderMap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use super::{Lane, Node};
use crate::Error;

/// The pause before each check of a suspected member.
const CHECK_PAUSE: Duration = Duration::from_millis(500);
/// A call that is given up after this long without an answer counts as failed.
const SILENCE_MAX: Duration = Duration::from_millis(400);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Healthy,
    Suspected {
        check_at: Instant,
    },
    Checking,
}

#[derive(Debug, Default)]
pub(super) struct Health {
    state: Mutex<State>,
    failed: Notify,
}

impl Node {
    /// Records a failed call.
    pub(crate) fn suspect(&self) {
        let mut state = self.health.state.lock();
        if *state == State::Healthy {
            *state = State::Suspected { check_at: Instant::now() + CHECK_PAUSE };
            tracing::debug!(endpoint = %self.endpoint, "a request to this endpoint failed; other endpoints will be tried first");
        }
    }

    /// Returns when the member fails a check.
    pub(crate) async fn failed(&self) {
        self.health.failed.notified().await;
    }

    /// False while the member is suspected. Starts a check when one is due.
    pub(crate) fn check_health(self: &Arc<Self>) -> bool {
        let mut state = self.health.state.lock();
        if matches!(*state, State::Suspected { check_at } if check_at <= Instant::now()) {
            *state = State::Checking;
            tokio::spawn(self.clone().check());
        }
        *state == State::Healthy
    }

    async fn check(self: Arc<Self>) {
        if timeout(self.timeouts.connect, self.reaches_quorum()).await.unwrap_or(false) {
            *self.health.state.lock() = State::Healthy;
        } else {
            *self.health.state.lock() = State::Suspected { check_at: Instant::now() + CHECK_PAUSE };
            self.health.failed.notify_waiters();
        }
    }

    async fn reaches_quorum(self: &Arc<Self>) -> bool {
        let Ok(mut sender) = self.connect(Lane::Calls).await else { return false };
        let node = self.clone();
        let connection = tower::service_fn(move |mut request: http::Request<Body>| {
            *request.uri_mut() = node.uri(request.uri());
            sender.send_request(request)
        });
        let mut request = tonic::Request::new(MemberListRequest { linearizable: true });
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        let answer = ClusterClient::new(connection).member_list(request).await;
        // A member that asks for a token has a leader.
        let error = answer.err().map(|status| Error::from_status(&status));
        !error.is_some_and(|error| error.is_transient() || error.is_of_member())
    }
}

/// A request that waits for the headers of its response.
pub(crate) struct Attempt<'a> {
    node: &'a Node,
    waiting_since: Option<Instant>,
    /// Whether silence also ends the use of the connection.
    reconnects: bool,
}

impl<'a> Attempt<'a> {
    pub(crate) fn begin(node: &'a Node, reconnects: bool) -> Self {
        Self { node, reconnects, waiting_since: Some(Instant::now()) }
    }

    /// Takes the headers, or `None` if the connection failed.
    pub(crate) fn end(mut self, headers: Option<&HeaderMap>) {
        self.waiting_since = None;
        let is_failure = |status: Status| {
            matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded)
                || Error::from_status(&status).is_of_member()
        };
        if headers.is_none_or(|it| Status::from_header_map(it).is_some_and(is_failure)) {
            self.node.suspect();
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if self.waiting_since.is_some_and(|since| since.elapsed() >= SILENCE_MAX) {
            self.node.suspect();
            if self.reconnects {
                self.node.forget_connections();
            }
        }
    }
}
