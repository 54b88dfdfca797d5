//! Checks for every call before it reaches a service.

use crate::member::cluster::Cluster;
use drystone_api::errors::EtcdError;
use drystone_api::methods::{KV, Maintenance, Method, Migration};
use http::HeaderMap;
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::{Stream, StreamExt as _};
use tonic::Status;

/// The metadata key with which a call requires a leader.
pub(crate) const REQUIRE_LEADER: &str = "hasleader";

/// A stream with `hasleader` ends after so many election timeouts without a leader.
const LEADERLESS_CHECKS_MAX: u32 = 3;

/// Whether a learner serves a method, and whether a quarantined member does. A quarantined member reports its own
/// state, but no keys.
fn served_by_learner_and_quarantined(method: Method) -> (bool, bool) {
    match method {
        Method::Maintenance(Maintenance::Status)
        | Method::Migration(Migration::Status)
        | Method::Admin(drystone_api::methods::Admin::Survey) => (true, true),
        // The KV service checks that the read is serializable.
        Method::KV(KV::Range) => (true, false),
        // The only Drystone member of a cluster may be a learner.
        Method::Migration(Migration::Reopen) => (true, false),
        Method::Maintenance(Maintenance::Snapshot) => (true, false),
        Method::Inspection(_) | Method::Activity(_) => (true, false),
        Method::Maintenance(_) | Method::Health(_) => (false, true),
        Method::KV(_)
        | Method::Watch(_)
        | Method::Lease(_)
        | Method::Lock(_)
        | Method::Election(_)
        | Method::Cluster(_)
        | Method::Auth(_)
        | Method::Tenancy(_)
        | Method::Transfer(_)
        | Method::Admin(_)
        | Method::Leadership(_)
        | Method::Migration(Migration::Finish) => (false, false),
    }
}

/// What a call's method and headers demand of the member. [`super::stack`] and [`super::unary`] both ask
/// here.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallRules {
    is_for_learners: bool,
    reports_member_state: bool,
    has_valid_version: bool,
    needs_leader: bool,
}

impl CallRules {
    pub(crate) fn of(path: &str, headers: &HeaderMap) -> Self {
        let version = headers.get("client-api-version");
        // Every member answers an unknown method with UNIMPLEMENTED, as etcd does.
        let (is_for_learners, reports_member_state) =
            Method::of_path(path).map_or((true, true), served_by_learner_and_quarantined);
        Self {
            is_for_learners,
            reports_member_state,
            has_valid_version: version.is_none_or(|it| std::str::from_utf8(it.as_bytes()).is_ok()),
            needs_leader: needs_leader(headers),
        }
    }

    /// # Errors
    /// Why the member does not serve the call now. With [`EtcdError::NoLeader`] the call may wait.
    pub(crate) fn check(self, cluster: &Cluster) -> Result<(), EtcdError> {
        let is_withheld =
            cluster.quarantine.get().is_some() || cluster.lifecycle.serves_only_status();
        if !self.is_for_learners && cluster.applied.is_learner() {
            Err(EtcdError::NotSupportedForLearner)
        } else if !self.reports_member_state && is_withheld {
            Err(EtcdError::Corrupt)
        } else if !self.has_valid_version {
            Err(EtcdError::InvalidClientAPIVersion)
        } else if self.needs_leader && !cluster.has_leader() {
            Err(EtcdError::NoLeader)
        } else {
            Ok(())
        }
    }

    /// [`Self::check`], but a call that needs a leader waits an election timeout for one. etcd refuses it at once,
    /// which a client sees as an error whenever the leadership is transferred at that moment.
    pub(crate) async fn admit(self, cluster: &Cluster) -> Result<(), EtcdError> {
        let outcome = self.check(cluster);
        let limit = cluster.config.election_timeout();
        if outcome == Err(EtcdError::NoLeader)
            && Box::pin(cluster.raft.leader_becomes(limit, |leader| leader.is_some())).await
        {
            return Ok(());
        }
        outcome
    }
}

/// Whether a call requires a leader.
pub(crate) fn needs_leader(headers: &HeaderMap) -> bool {
    headers.get(REQUIRE_LEADER).is_some_and(|value| value == "true")
}

/// Forwards the responses of a stream. With `needs_leader` it ends with [`EtcdError::NoLeader`]
/// after three election timeouts without a leader, so that its client switches to another member
/// before its leases expire. It also ends once `is_stale`, which is for streams whose client would
/// take silence for a lack of changes.
pub(crate) fn until_leaderless<T: Send>(
    cluster: Arc<Cluster>,
    needs_leader: bool,
    is_stale: fn(&Cluster) -> bool,
    answers: impl Stream<Item = Result<T, Status>> + Send,
) -> impl Stream<Item = Result<T, Status>> + Send {
    // Pinned inside the stream, it would take its memory twice.
    let mut answers = Box::pin(answers);
    async_stream::stream! {
        let timeout = cluster.config.election_timeout().max(Duration::from_millis(1));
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
                    if leaderless >= LEADERLESS_CHECKS_MAX || is_stale(&cluster) {
                        yield Err(EtcdError::NoLeader.into());
                        return;
                    }
                }
            }
        }
    }
}
