//! Checks for every call before it reaches a service.

use crate::member::handles::ClusterView;
use drystone_api::errors::EtcdError;
use futures::future::{BoxFuture, Either, FutureExt as _, Ready, ready};
use http::{HeaderMap, Request, Response};
use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio_stream::{Stream, StreamExt as _};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

/// Methods that a learner serves besides serializable reads.
const FOR_LEARNERS: [&str; 2] = ["/etcdserverpb.Maintenance/Status", SNAPSHOT];
const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";
/// A learner serves serializable reads only. The KV service checks that, since it depends on the
/// message.
const RANGE: &str = "/etcdserverpb.KV/Range";

/// The metadata key with which a call requires a leader.
pub(crate) const REQUIRE_LEADER: &str = "hasleader";

/// A stream with `hasleader` ends after so many election timeouts without a leader.
const LEADERLESS_CHECKS_MAX: u32 = 3;

/// How often a call that waits for a leader looks for one.
const LEADER_POLL: Duration = Duration::from_millis(5);

/// True for methods that report the member's state and not keys. They work in quarantine too.
fn reports_member_state(path: &str) -> bool {
    ["/etcdserverpb.Maintenance/", "/grpc.health.v1."].iter().any(|open| path.starts_with(open))
        && path != SNAPSHOT
}

/// Refuses calls that a learner or a quarantined member does not serve, calls with an invalid
/// client version, and calls with `hasleader: true` if there is no leader for an election timeout.
#[derive(Clone, Debug)]
pub(crate) struct CallChecksLayer {
    cluster: ClusterView,
}

impl CallChecksLayer {
    pub(crate) fn new(cluster: ClusterView) -> Self {
        Self { cluster }
    }
}

impl<S> Layer<S> for CallChecksLayer {
    type Service = CallChecks<S>;

    fn layer(&self, inner: S) -> CallChecks<S> {
        CallChecks { inner, cluster: self.cluster.clone() }
    }
}

/// Whether a call requires a leader.
pub(crate) fn needs_leader(headers: &HeaderMap) -> bool {
    headers.get(REQUIRE_LEADER).is_some_and(|value| value == "true")
}

/// False if the client's version is not text.
pub(crate) fn has_valid_version(headers: &HeaderMap) -> bool {
    let version = headers.get("client-api-version");
    version.is_none_or(|version| std::str::from_utf8(version.as_bytes()).is_ok())
}

/// Forwards the responses of a stream. With `needs_leader` it ends with [`EtcdError::NoLeader`]
/// after three election timeouts without a leader, so that its client switches to another member
/// before its leases expire.
pub(crate) fn while_led<T: Send>(
    cluster: ClusterView,
    needs_leader: bool,
    answers: impl Stream<Item = Result<T, Status>> + Send,
) -> impl Stream<Item = Result<T, Status>> + Send {
    async_stream::stream! {
        tokio::pin!(answers);
        let timeout = cluster.election_timeout().max(Duration::from_millis(1));
        let mut check = tokio::time::interval(timeout);
        let mut leaderless = 0;
        loop {
            tokio::select! {
                biased;
                answer = answers.next() => match answer {
                    Some(answer) => yield answer,
                    None => return,
                },
                _ = check.tick(), if needs_leader => {
                    leaderless = if cluster.has_leader() { 0 } else { leaderless + 1 };
                    if leaderless >= LEADERLESS_CHECKS_MAX {
                        yield Err(EtcdError::NoLeader.into());
                        return;
                    }
                }
            }
        }
    }
}

/// See [`CallChecksLayer`].
#[derive(Clone, Debug)]
pub(crate) struct CallChecks<S> {
    inner: S,
    cluster: ClusterView,
}

type Answer = Result<Response<Body>, Infallible>;

/// Calls the service once there is a leader. etcd refuses such a call at once, which a client sees
/// as an error whenever the leadership is transferred at that moment.
async fn call_with_leader<S>(mut inner: S, cluster: ClusterView, request: Request<Body>) -> Answer
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    let led = async {
        while !cluster.has_leader() {
            tokio::time::sleep(LEADER_POLL).await;
        }
    };
    match tokio::time::timeout(cluster.election_timeout(), led).await {
        Ok(()) => inner.call(request).await,
        Err(_) => Ok(Status::from(EtcdError::NoLeader).into_http()),
    }
}

impl<S> Service<Request<Body>> for CallChecks<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<Ready<Answer>, Either<S::Future, BoxFuture<'static, Answer>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let is_learner = self.cluster.is_learner();
        let path = request.uri().path();
        if is_learner && path != RANGE && !FOR_LEARNERS.contains(&path) {
            let refusal = Status::from(EtcdError::NotSupportedForLearner).into_http();
            return Either::Left(ready(Ok(refusal)));
        }
        if self.cluster.is_quarantined() && !reports_member_state(path) {
            let refusal = Status::from(EtcdError::Corrupt).into_http();
            return Either::Left(ready(Ok(refusal)));
        }
        if !has_valid_version(request.headers()) {
            let refusal = Status::from(EtcdError::InvalidClientAPIVersion).into_http();
            return Either::Left(ready(Ok(refusal)));
        }
        if needs_leader(request.headers()) && !self.cluster.has_leader() {
            // The clone may not be ready yet; the service that was polled is.
            let next = self.inner.clone();
            let inner = std::mem::replace(&mut self.inner, next);
            let waiting = call_with_leader(inner, self.cluster.clone(), request);
            return Either::Right(Either::Right(waiting.boxed()));
        }
        Either::Right(Either::Left(self.inner.call(request)))
    }
}
