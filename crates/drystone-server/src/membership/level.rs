//! Raises the cluster's feature level once all members support a higher one, and gives the cluster
//! its history id.

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::transport::parse_urls;
use drystone_access::Authority;
use drystone_admin::survey::label;
use drystone_machine::command::ClusterChange;
use drystone_machine::restore::Refusal;
use drystone_machine::{FeatureLevel, HistoryId, Member};
use drystone_peer::Fetch;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often the other members are asked, as for the cluster's version.
const INTERVAL: Duration = Duration::from_secs(4);

/// Runs until `stop` is set: a cluster that is closed to etcd later can rise then.
pub(crate) async fn raise(proposer: Arc<Proposer>, mut stop: watch::Receiver<bool>) {
    let raised = async {
        // The sender lives in the `Cluster`.
        let _ = proposer.cluster.lifecycle.ready.subscribe().wait_for(|ready| *ready).await;
        // A follower tries too, later: it has skipped the leader's entry if it ran an earlier
        // release then.
        if !proposer.cluster.raft.is_leader() {
            tokio::time::sleep(INTERVAL).await;
        }
        loop {
            let changed = proposer.cluster.view_changed.notified();
            if try_to_raise(&proposer, &proposer.cluster.fetch).await {
                changed.await;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    };
    tokio::select! {
        () = raised => {}
        _ = stop.changed() => {}
    }
}

/// For a call that needs the newest level: right after a start or an upgrade, the next regular try may be seconds away.
pub(crate) async fn raise_now(proposer: &Proposer) {
    try_to_raise(proposer, &proposer.cluster.fetch).await;
}

/// The gate for restores, rollbacks, imports and moves. It tries to raise the level, and says why it is still lower.
pub(crate) async fn require_newest(proposer: &Proposer) -> Result<(), String> {
    raise_now(proposer).await;
    let cluster = &proposer.cluster;
    let membership = cluster.membership();
    let level = membership.feature_level();
    if membership.is_open_to_etcd() {
        return Err(Refusal::Mixed.to_string());
    }
    if level >= FeatureLevel::SUPPORTED {
        return Ok(());
    }

    let published =
        join_all(membership.members().map(|member| supported(cluster, &cluster.fetch, member)))
            .await;
    let obstacles = membership.members().zip(published).filter_map(|(member, level)| {
        let name = label(&member.into());
        match level {
            None => Some(format!("{name} does not respond")),
            Some(level) if level < FeatureLevel::SUPPORTED => {
                Some(format!("{name} runs an older release"))
            }
            Some(_) => None,
        }
    });
    let obstacles = Vec::from_iter(obstacles);
    let remedy = if obstacles.is_empty() {
        "All members support it now, so run the command again".to_owned()
    } else {
        format!(
            "The level cannot rise because {}. Start or upgrade each such member, or remove it \
             with `drystone ctl member remove`",
            obstacles.join(", and ")
        )
    };
    Err(format!(
        "this requires feature level {}, but the cluster is at level {level}. {remedy}",
        FeatureLevel::SUPPORTED
    ))
}

/// True when there is nothing left to do.
pub(super) async fn try_to_raise(proposer: &Proposer, fetch: &Fetch) -> bool {
    let membership = proposer.cluster.membership();
    let from = membership.feature_level();
    if from >= FeatureLevel::SUPPORTED || membership.is_open_to_etcd() {
        return true;
    }
    let published =
        join_all(membership.members().map(|member| supported(&proposer.cluster, fetch, member)))
            .await;
    let Some(level) = from.next(published) else { return false };

    let supported_by = membership.members().map(|member| member.id).collect();
    let history = ClusterChange::InitHistory(HistoryId(rand::random()));
    let changes = vec![ClusterChange::RaiseLevel { level, supported_by }, history];
    if let Err(error) = proposer
        .propose(&Authority::of_this_member(), proposer.cluster.publish_command(changes))
        .await
    {
        tracing::debug!(%error, "failed to raise the cluster's feature level; retrying");
    }
    let to = proposer.cluster.membership().feature_level();
    if to > from {
        tracing::info!(%from, %to, "raised the cluster's feature level");
    }
    to >= FeatureLevel::SUPPORTED
}

/// The highest level that a member supports; `None` if it does not respond.
async fn supported(cluster: &Cluster, fetch: &Fetch, member: &Member) -> Option<FeatureLevel> {
    if member.member_id() == cluster.member {
        return Some(FeatureLevel::SUPPORTED);
    }
    for url in fetch.working_first(parse_urls(&member.peer_urls)).await {
        if let Ok(level) = fetch.feature_level(&url).await {
            return Some(FeatureLevel(level));
        }
    }
    None
}
