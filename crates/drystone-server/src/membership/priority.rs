//! Sets leader priorities. What follows from them is in `drystone-member/src/node/priority.rs`.

use crate::member::proposer::Proposer;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_machine::command::ClusterChange;
use drystone_machine::{FeatureLevel, Membership, SetPriority};
use drystone_types::LeaderPriority;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

/// How often a member looks whether the cluster has the value of its flag.
const INTERVAL: Duration = Duration::from_millis(200);
/// A new cluster has its feature level before that.
const WARNING_DELAY: Duration = Duration::from_secs(10);

/// Why priorities have no effect in a cluster, if they have none.
pub(crate) fn obstacle(membership: &Membership) -> Option<&'static str> {
    if membership.is_open_to_etcd() {
        Some(
            "leader priorities have no effect yet because the cluster is in mixed mode: run \
             `drystone ctl migrate finish` first",
        )
    } else if membership.feature_level() < FeatureLevel::LEADER_PRIORITIES {
        Some(
            "leader priorities have no effect yet because some members may not support them: make \
             sure that all members are upgraded and running, then wait a few seconds",
        )
    } else {
        None
    }
}

/// Proposes a priority, and waits until this member has applied the entry.
pub(crate) async fn propose(
    proposer: &Proposer,
    authority: &Authority,
    set: SetPriority,
) -> Result<(), EtcdError> {
    let command = proposer.cluster.publish_command(vec![ClusterChange::SetPriority(set)]);
    proposer.propose(authority, command).await.map(drop)
}

/// Gives this member the priority of its flag, whenever the cluster has seen another value of the flag last. That
/// is so for a new member, after a change of the flag, and after the cluster was open to etcd.
pub(crate) async fn follow_flag(proposer: Arc<Proposer>, flag: LeaderPriority) -> Infallible {
    let cluster = &proposer.cluster;
    // The sender lives in the `Cluster`.
    let _ = cluster.lifecycle.ready.subscribe().wait_for(|ready| *ready).await;
    let mut warn_at = Some(cluster.now() + WARNING_DELAY);
    loop {
        let changed = cluster.view_changed.notified();
        let membership = cluster.membership();
        if membership.priorities().flag_of(cluster.member) == flag {
            changed.await;
        } else if let Some(reason) = obstacle(&membership) {
            if warn_at.take_if(|at| cluster.now() > *at).is_some() {
                tracing::warn!(reason, "--leader-priority will be applied later");
            }
        } else {
            let priority = flag.get().into();
            let set = SetPriority { member: cluster.member.0, priority, is_flag: true };
            match propose(&proposer, &Authority::of_this_member(), set).await {
                Ok(()) => tracing::info!(priority, "applied --leader-priority"),
                Err(error) => {
                    tracing::debug!(%error, "failed to apply --leader-priority; retrying")
                }
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
