//! Keeps a rolling restart from outrunning the connections between members.
//!
//! Two members that have both restarted at new addresses cannot dial each other until their DNS caches
//! expire. The cluster works through the third member, and loses quorum if that one stops. So a new process
//! delays its readiness, and a stopping one delays its shutdown, until the others are connected. Both
//! delays are bounded, and the member serves clients throughout.

use crate::member::cluster::Cluster;
use drystone_types::MemberId;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long after startup readiness can be delayed: twice the TTL of Kubernetes' DNS records.
const READY_DELAY_MAX: Duration = Duration::from_secs(60);
/// Kubernetes kills a pod 30 seconds after SIGTERM by default.
const STOP_DELAY_MAX: Duration = Duration::from_secs(25);
/// Shorter than the default timeout of a Kubernetes probe.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(700);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const SURVEY_PAUSE: Duration = Duration::from_millis(200);

/// The other voters that responded, each with the members that it can call, if it reports them.
#[derive(Debug)]
struct Survey(BTreeMap<MemberId, Option<Vec<MemberId>>>);

impl Survey {
    async fn take(cluster: &Cluster, voters: &[MemberId]) -> Self {
        let ask = |id| async move {
            let url = cluster.transport.get()?.current_url(id)?;
            // A member that has just restarted needs a moment to offer a reverse connection.
            let request = async {
                loop {
                    match cluster.fetch.reachable_from(id, &url).await {
                        Ok(reachable) => return Some((id, reachable)),
                        Err(_) if cluster.reachable().contains(&id) => sleep(RETRY_PAUSE).await,
                        Err(_) => return None,
                    }
                }
            };
            timeout(SURVEY_TIMEOUT, request).await.ok()?
        };
        let asked = cluster.reachable().into_iter().filter(|id| voters.contains(id));
        Self(join_all(asked.map(ask)).await.into_iter().flatten().collect())
    }

    /// Whether some voter reports on its connections, and none of those can call `member`.
    fn shows_down(&self, member: MemberId) -> bool {
        let mut reports = self.0.values().flatten().peekable();
        reports.peek().is_some() && reports.all(|reachable| !reachable.contains(&member))
    }

    /// Whether enough other voters are running for a quorum, but none of them is connected to one.
    fn shows_split_quorum(&self, voters: usize) -> bool {
        let quorum = voters / 2 + 1;
        let may_call = |from: &MemberId, to: &MemberId| {
            self.0[from].as_ref().is_none_or(|reachable| reachable.contains(to))
        };
        let could_lead = |id: &MemberId| {
            let is_connected =
                |other: &&MemberId| *other == id || may_call(id, other) || may_call(other, id);
            self.0.keys().filter(is_connected).count() >= quorum
        };
        self.0.len() >= quorum && !self.0.keys().any(could_lead)
    }
}

/// A running voter that this member has not connected to since it started.
pub(crate) async fn awaited_voter(cluster: &Cluster) -> Option<MemberId> {
    // The leader is exempt, so that a Service has an endpoint whenever the cluster has a quorum.
    if cluster.lifecycle.has_connected()
        || cluster.now() > READY_DELAY_MAX
        || cluster.raft.is_leader()
    {
        return None;
    }
    if cluster.unreachable_voters().is_empty() {
        return None;
    }

    let survey = Survey::take(cluster, &cluster.membership().conf_state().voters).await;
    cluster.unreachable_voters().into_iter().find(|id| !survey.shows_down(*id))
}

/// Waits while this member is the only link between the other voters.
pub(crate) async fn wait_until_dispensable(cluster: &Cluster) {
    let is_needed = || async {
        let voters = cluster.membership().conf_state().voters;
        voters.contains(&cluster.member)
            && Survey::take(cluster, &voters).await.shows_split_quorum(voters.len())
    };
    let deadline = Instant::now() + STOP_DELAY_MAX;
    if !cluster.has_leader() || !is_needed().await {
        return;
    }

    tracing::warn!(
        "delay-max" = drystone_go::format_duration(STOP_DELAY_MAX),
        "delaying shutdown: the other voters cannot reach each other, so the cluster would lose quorum. \
         Send the signal again to exit now"
    );
    while is_needed().await {
        if Instant::now() >= deadline {
            tracing::warn!("the other voters still cannot reach each other; shutting down anyway");
            return;
        }
        sleep(SURVEY_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As member 1 sees it.
    fn survey(reports: &[(u64, Option<&[u64]>)]) -> Survey {
        let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect();
        Survey(reports.iter().map(|(id, reachable)| (MemberId(*id), reachable.map(ids))).collect())
    }

    #[test]
    fn shutdown_waits_only_if_waiting_can_save_the_quorum() {
        assert!(survey(&[(2, Some(&[1])), (3, Some(&[1]))]).shows_split_quorum(3));
        let pairs = survey(&[(2, Some(&[3])), (3, Some(&[2])), (4, Some(&[5])), (5, Some(&[4]))]);
        assert!(pairs.shows_split_quorum(5));

        assert!(!survey(&[(2, Some(&[1, 3])), (3, Some(&[1]))]).shows_split_quorum(3), "one way");
        assert!(!survey(&[(2, Some(&[1]))]).shows_split_quorum(3), "a member is already down");
        assert!(!survey(&[(2, None), (3, None)]).shows_split_quorum(3), "etcd");
        assert!(!survey(&[]).shows_split_quorum(1));
    }

    #[test]
    fn a_voter_is_down_only_if_the_others_say_so() {
        assert!(survey(&[(2, Some(&[1]))]).shows_down(MemberId(3)));
        assert!(!survey(&[(2, Some(&[1, 3]))]).shows_down(MemberId(3)));
        assert!(!survey(&[(2, None)]).shows_down(MemberId(3)));
        assert!(!survey(&[]).shows_down(MemberId(3)));
    }
}
