//! Keeps the cluster's version: the newest one that all members support.
//!
//! It is replicated. The leader raises it when every member runs a newer release, and lowers it
//! when an operator began a downgrade (etcd's `server/etcdserver/version`).

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::transport::parse_urls;
use crate::periodic::sleep_unless_stopped;
use drystone_access::Authority;
use drystone_api::membershippb::{ClusterVersionSetRequest, DowngradeInfoSetRequest};
use drystone_datadir::version::{OWN, cluster, downgrade, for_peers, may_lower, release};
use drystone_machine::Membership;
use drystone_machine::command::Command;
use drystone_peer::{ApiVersion, Fetch};
use drystone_types::MemberId;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often the leader compares the members' versions (etcd: 4 s).
const VERSION_INTERVAL: Duration = Duration::from_secs(4);
/// The same while the cluster has the oldest version, for example because a founding member was not
/// up yet.
const FIRST_VERSION_PAUSE: Duration = Duration::from_millis(500);
/// Timeout for asking a member's version while the cluster has none, since no clients are served
/// before.
const FIRST_ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The new cluster version, if it has to change. `members` has the versions of all members, `None`
/// for each that did not respond.
fn decide(
    cluster: Option<ApiVersion>,
    members: &[Option<ApiVersion>],
    downgrade: Option<ApiVersion>,
) -> Option<ApiVersion> {
    let all: Option<Vec<ApiVersion>> = members.iter().copied().collect();
    let lowest = all.and_then(|versions| versions.into_iter().min()).map(release);
    let Some(cluster) = cluster else { return Some(lowest.unwrap_or(ApiVersion::OLDEST)) };
    let lowest = lowest?;
    match downgrade {
        Some(target) => {
            let ready = lowest == target || may_lower(lowest, target);
            if !ready {
                tracing::error!(
                    minimal_server_version = %lowest,
                    downgrade_target_version = %target,
                    "Cannot downgrade from minimal-server-version to downgrade-target"
                );
            }
            (ready && may_lower(cluster, target)).then_some(target)
        }
        None => (lowest > cluster).then_some(lowest),
    }
}

/// The version that `member` reports to the others. The voters hold the version of an open cluster. A
/// learner does not, or a trial would keep the cluster from following an upgrade of etcd. A downgrade
/// ends only when all members report its version, so a voter keeps it going until etcd has replaced it.
pub(crate) fn reported(membership: &Membership, member: MemberId) -> ApiVersion {
    let is_learner = membership.member(member).is_some_and(|member| member.is_learner);
    match downgrade(membership) {
        None if is_learner => OWN,
        Some(target)
            if !is_learner && membership.is_open_to_etcd() && target.release() < OWN.release() =>
        {
            ApiVersion::new(target.major, target.minor + 1, 0)
        }
        _ => for_peers(membership),
    }
}

/// The server versions of all members; `None` for each that does not respond.
async fn members(cluster: &Cluster, fetch: &Fetch) -> Vec<Option<ApiVersion>> {
    let membership = cluster.membership();
    join_all(membership.members().map(|member| async {
        if member.member_id() == cluster.member {
            return Some(reported(&membership, cluster.member));
        }
        for url in fetch.working_first(parse_urls(&member.peer_urls)).await {
            if let Ok(version) = fetch.version(&url).await {
                return version.server.parse().ok();
            }
        }
        None
    }))
    .await
}

/// Returns once the cluster has a version. The leader sets the first one as soon as it can commit.
///
/// Clients are only served after this, so that the membership cannot change before the version is
/// set: a new member could be needed to commit it, but would refuse to join a cluster without a
/// version, as etcd does.
pub(crate) async fn decided(proposer: &Proposer) {
    loop {
        let mut changed = std::pin::pin!(proposer.cluster.view_changed.notified());
        changed.as_mut().enable();
        // The data of a quarantined member may lack the version, and it must still answer clients.
        if cluster(&proposer.cluster.membership()).is_some()
            || proposer.cluster.quarantine.get().is_some()
        {
            return;
        }
        if proposer.cluster.raft.is_leader() {
            let fetch = proposer.cluster.fetch.with_timeout(FIRST_ASK_TIMEOUT);
            // First, so that the first client of a new cluster gets today's rules.
            super::level::try_to_raise(proposer, &fetch).await;
            update(proposer, &fetch).await;
        }
        // A change of the leader does not notify `view_changed`.
        let _ = tokio::time::timeout(FIRST_VERSION_PAUSE, changed).await;
    }
}

/// Updates the cluster's version while this member leads. [`decided`] sets the first one.
pub(crate) async fn keep(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    loop {
        let membership = proposer.cluster.membership();
        let now = cluster(&membership);
        // Asking costs a TLS handshake with each member, and the version never rises above this member's.
        let may_change = now.is_some_and(|now| {
            now < release(for_peers(&membership)) || downgrade(&membership).is_some()
        });
        if may_change && proposer.cluster.raft.is_leader() {
            update(&proposer, &proposer.cluster.fetch).await;
        }
        let is_oldest = now.is_none_or(|version| version == ApiVersion::OLDEST);
        let pause = if is_oldest { FIRST_VERSION_PAUSE } else { VERSION_INTERVAL };
        if !sleep_unless_stopped(pause, &mut stop).await {
            return;
        }
    }
}

/// Sets the cluster's version if the members' versions require another one.
async fn update(proposer: &Proposer, fetch: &Fetch) {
    let mut versions = members(&proposer.cluster, fetch).await;
    // A new leader may not have applied yet what the previous one committed.
    if proposer.reader.confirm_read().await.is_err() {
        return;
    }
    let membership = proposer.cluster.membership();
    // The cluster may have been opened to etcd meanwhile.
    versions.push(Some(for_peers(&membership)));
    let now = cluster(&membership);
    let Some(version) = decide(now, &versions, downgrade(&membership)) else { return };
    let before = now.map(|version| version.to_string());
    match proposer.propose(&Authority::of_this_member(), set_version(version)).await {
        Ok(_) => tracing::info!(
            from = before.as_deref().unwrap_or("not_decided"),
            to = %version,
            "set the cluster version"
        ),
        Err(error) => tracing::debug!(%error, "failed to set the cluster version; retrying"),
    }
}

/// Ends a downgrade once every member runs the older version, while this member leads.
pub(crate) async fn end_downgrades(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let interval = proposer.cluster.config.downgrade_check_interval;
    if interval.is_zero() {
        return;
    }
    while sleep_unless_stopped(interval, &mut stop).await {
        if !proposer.cluster.raft.is_leader() {
            continue;
        }
        let Some(target) = downgrade(&proposer.cluster.membership()) else { continue };
        let done = members(&proposer.cluster, &proposer.cluster.fetch)
            .await
            .iter()
            .all(|version| version.is_some_and(|version| release(version) == release(target)));
        if !done {
            continue;
        }
        match proposer.propose(&Authority::of_this_member(), set_downgrade(None)).await {
            Ok(_) => tracing::info!(cluster_version = %target, "the cluster has been downgraded"),
            Err(error) => tracing::warn!(%error, "failed to cancel downgrade"),
        }
    }
}

/// The request that sets the cluster's version.
pub(crate) fn set_version(version: ApiVersion) -> Command {
    Command::ClusterVersion(ClusterVersionSetRequest { ver: version.to_string() })
}

/// The request that starts a downgrade, or ends it.
pub(crate) fn set_downgrade(target: Option<ApiVersion>) -> Command {
    let ver = target.map(|target| target.to_string()).unwrap_or_default();
    Command::Downgrade(DowngradeInfoSetRequest { enabled: target.is_some(), ver })
}

#[cfg(test)]
mod tests {
    use super::*;

    const V30: ApiVersion = ApiVersion::new(3, 0, 0);
    const V36: ApiVersion = ApiVersion::new(3, 6, 0);
    const V37: ApiVersion = ApiVersion::new(3, 7, 0);
    const V371: ApiVersion = ApiVersion::new(3, 7, 1);

    #[test]
    fn a_new_cluster_gets_the_version_that_all_members_support() {
        assert_eq!(decide(None, &[Some(V371)], None), Some(V37));
        let older = ApiVersion::new(3, 6, 9);
        assert_eq!(decide(None, &[Some(V371), Some(older)], None), Some(V36));
        assert_eq!(decide(None, &[Some(V371), None], None), Some(V30), "one did not respond");
    }

    #[test]
    fn the_version_rises_when_everybody_has_risen_and_never_falls_by_itself() {
        assert_eq!(decide(Some(V30), &[Some(V371), Some(V371)], None), Some(V37));
        assert_eq!(decide(Some(V30), &[Some(V371), None], None), None);
        assert_eq!(decide(Some(V37), &[Some(V371), Some(V36)], None), None);
        assert_eq!(decide(Some(V37), &[Some(V371)], None), None);
    }

    #[test]
    fn a_downgrade_lowers_it_by_one_release_and_its_end_raises_it_again() {
        assert_eq!(decide(Some(V37), &[Some(V371)], Some(V36)), Some(V36));
        assert_eq!(decide(Some(V36), &[Some(V371)], Some(V36)), None, "it is there");
        let newer = ApiVersion::new(3, 8, 0);
        assert_eq!(decide(Some(V37), &[Some(newer)], Some(V36)), None, "not every binary can");
        assert_eq!(decide(Some(V36), &[Some(V371)], None), Some(V37));
    }
}
