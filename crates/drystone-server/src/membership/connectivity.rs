//! Keeps a rolling restart from outrunning the connections between members.
//!
//! Two members that have both restarted at new addresses cannot dial each other until their DNS caches
//! expire. The cluster works through the third member, and loses quorum if that one stops. So a new process
//! delays its readiness, and a stopping one delays its shutdown, until the others are connected. Both
//! delays are bounded, and the member serves clients throughout.

use crate::member::cluster::Cluster;
use drystone_admin::quorum::{largest_group, majority};
use drystone_peer::{CallError, PeerUrl};
use drystone_types::MemberId;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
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
            let transport = cluster.transport.get()?;
            let call = |url| async move { cluster.fetch.reachable_from(id, &url).await };
            // A member that has just restarted needs a moment to offer a reverse connection.
            let request = async {
                loop {
                    match transport.call(id, call).await? {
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

    /// Keeps the last report of a voter that is still connected: one late response must not hide a split.
    fn update(&mut self, newer: Self, reachable: &[MemberId]) {
        self.0.retain(|id, _| reachable.contains(id));
        self.0.extend(newer.0);
    }

    /// Whether some voter reports on its connections, and none of those can call `member`.
    fn shows_down(&self, member: MemberId) -> bool {
        let mut reports = self.0.values().flatten().peekable();
        reports.peek().is_some() && reports.all(|reachable| !reachable.contains(&member))
    }

    /// Whether enough other voters are running for a quorum, but none of them is connected to one.
    fn shows_split_quorum(&self, voters: usize) -> bool {
        let running = Vec::from_iter(self.0.keys());
        let calls = |from, to| self.0[from].as_ref().map(|reachable| reachable.contains(to));
        running.len() >= majority(voters) && largest_group(&running, calls) < majority(voters)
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
    let has_reports = survey.0.values().any(Option::is_some);
    for id in cluster.unreachable_voters() {
        let is_down =
            if has_reports { survey.shows_down(id) } else { seems_down(cluster, id).await };
        if !is_down {
            return Some(id);
        }
    }
    None
}

/// etcd does not report its connections. Without a report, a stale DNS record is ruled out if the
/// voter has no DNS name, or if its host refuses the connection.
async fn seems_down(cluster: &Cluster, id: MemberId) -> bool {
    let Some(peer) = cluster.transport.get().and_then(|it| it.peer(id)) else { return true };
    let at_each_url = peer.urls.iter().map(|url| seems_down_at(cluster, id, url));
    join_all(at_each_url).await.contains(&true)
}

async fn seems_down_at(cluster: &Cluster, id: MemberId, url: &PeerUrl) -> bool {
    if url.authority().parse::<SocketAddr>().is_ok() {
        return true;
    }
    let dialed = timeout(SURVEY_PAUSE, cluster.fetch.reachable_from(id, url)).await;
    matches!(dialed, Ok(Err(CallError::Dial { source, .. })) if source.kind() == ErrorKind::ConnectionRefused)
}

/// Waits while this member is the only link between the other voters.
pub(crate) async fn wait_until_dispensable(cluster: &Cluster) {
    let voters = cluster.membership().conf_state().voters;
    if !cluster.has_leader() || !voters.contains(&cluster.member) {
        return;
    }

    let deadline = Instant::now() + STOP_DELAY_MAX;
    let mut survey = Survey::take(cluster, &voters).await;
    if cluster.reachable().iter().any(|id| voters.contains(id) && !survey.0.contains_key(id)) {
        survey.update(Survey::take(cluster, &voters).await, &cluster.reachable());
    }
    if !survey.shows_split_quorum(voters.len()) {
        return;
    }

    tracing::warn!(
        "delay-max" = drystone_go::format_duration(STOP_DELAY_MAX),
        "delaying shutdown: the other voters cannot reach each other, so the cluster would lose quorum. \
         Send the signal again to exit now"
    );
    while survey.shows_split_quorum(voters.len()) {
        if Instant::now() >= deadline {
            tracing::warn!("the other voters still cannot reach each other; shutting down anyway");
            return;
        }
        sleep(SURVEY_PAUSE).await;
        survey.update(Survey::take(cluster, &voters).await, &cluster.reachable());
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
    fn a_late_response_does_not_end_the_wait_but_a_stopped_voter_does() {
        let mut split = survey(&[(2, Some(&[1])), (3, Some(&[1]))]);
        split.update(survey(&[(2, Some(&[1]))]), &[MemberId(2), MemberId(3)]);
        assert!(split.shows_split_quorum(3));
        split.update(survey(&[(2, Some(&[1]))]), &[MemberId(2)]);
        assert!(!split.shows_split_quorum(3));
    }

    #[test]
    fn a_voter_is_down_only_if_the_others_say_so() {
        assert!(survey(&[(2, Some(&[1]))]).shows_down(MemberId(3)));
        assert!(!survey(&[(2, Some(&[1, 3]))]).shows_down(MemberId(3)));
        assert!(!survey(&[(2, None)]).shows_down(MemberId(3)));
        assert!(!survey(&[]).shows_down(MemberId(3)));
    }
}
