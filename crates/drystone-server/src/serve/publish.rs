//! From started threads to clients: the member publishes itself to the cluster, then serves.

use super::Listener;
use crate::http::Endpoint;
use crate::initial_auth;
use crate::integrity::start::Recheck;
use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::times::Times;
use crate::services::Services;
use drystone_access::Authority;
use drystone_go::format_duration;
use drystone_limits::admission::Admission;
use drystone_limits::connection::{Accept, Connection};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Pause between two tries to publish this member.
const PUBLISH_PAUSE: Duration = Duration::from_millis(200);
/// How often a member that does not serve yet logs why.
const WAITING_LOG_PAUSE: Duration = Duration::from_secs(10);

/// Publishes this member's name and client URLs to the cluster, then serves clients.
pub(super) async fn publish_and_serve<A: Accept<C>, C: Connection>(
    services: Arc<Services>,
    mut listeners: Vec<Listener<A>>,
    admission: Arc<Admission>,
    recheck: Option<Recheck>,
    initial_auth_file: Option<initial_auth::AuthFile>,
    mut stop: watch::Receiver<bool>,
) {
    let awaits_authentication = AtomicBool::new(false);
    let prepared = async {
        while !publish(&services.proposer).await {
            tokio::time::sleep(PUBLISH_PAUSE).await;
        }
        if services.cluster.is_open_to_etcd() {
            services.comparer.before_serving().await;
        } else if let Some(recheck) = recheck {
            recheck.run(&services.reader).await;
        }
        crate::membership::version::decided(&services.proposer).await;
        if let Some(file) = &initial_auth_file {
            awaits_authentication.store(true, Ordering::Relaxed);
            let passwords = &services.authorizer.passwords;
            if let Err(reason) = initial_auth::ensure(&services.proposer, passwords, file).await {
                services.cluster.lifecycle.refuse_clients(reason);
                return true;
            }
            awaits_authentication.store(false, Ordering::Relaxed);
        }
        crate::membership::superseded::stop_if_superseded(&services.cluster).await
    };
    // A set aborts its tasks when it is dropped: aborting this task aborts them too.
    let mut served = JoinSet::new();
    let stop_serving = stop.clone();
    let mut serve = || {
        for Listener { traffic, at, incoming } in listeners.drain(..) {
            let endpoint = Endpoint::new(services.clone(), traffic);
            let stop = stop_serving.clone();
            served.spawn(crate::http::serve(endpoint, incoming, admission.clone(), stop));
            if let Some(at) = at {
                at.log_serving(traffic.name());
            }
        }
    };
    tokio::select! {
        is_barred = prepared => if is_barred { return },
        never = report_fork(&services.cluster, &mut serve) => match never {},
        never = log_waiting(&services.cluster, &awaits_authentication) => match never {},
        _ = stop.changed() => return,
    }
    // Entries that were applied again at start may have registered tokens that expired long ago. A
    // restarted member knows no simple tokens, as in etcd.
    services.authorizer.tokens.end_all();
    tracing::info!(
        "local-member-id" = %services.cluster.member,
        "cluster-id" = %services.cluster.id,
        "publish-timeout" = format_duration(services.cluster.config.request_timeout()),
        "published local member to cluster through raft"
    );
    tracing::info!(
        name = services.cluster.config.name,
        urls = services.cluster.config.advertise_client_urls.join(","),
        "ready to serve client requests"
    );
    services.cluster.times.record(services.cluster.revision(), Times::now_ms());
    services.cluster.lifecycle.become_ready();
    serve();
    while served.join_next().await.is_some() {}
}

/// In the minority of a fork a member does not become ready. It accepts clients all the same, so that
/// `endpoint status` and `/readyz` can say why.
async fn report_fork(cluster: &Cluster, serve: impl FnOnce()) -> Infallible {
    while !cluster.is_in_minority_of_fork() {
        tokio::time::sleep(PUBLISH_PAUSE).await;
    }
    cluster.lifecycle.serve_only_status();
    serve();
    std::future::pending().await
}

/// Logs from time to time why clients are not served yet.
async fn log_waiting(cluster: &Cluster, awaits_authentication: &AtomicBool) -> Infallible {
    loop {
        tokio::time::sleep(WAITING_LOG_PAUSE).await;
        let membership = cluster.membership();
        let reason = if let Some(mismatch) = cluster.mismatches().first() {
            crate::member::cluster::explain(*mismatch)
        } else if cluster.raft.leader().is_none() {
            "there is no leader; a majority of the voters must be running and able to reach each \
             other"
        } else if !is_published(cluster) {
            "this member has not caught up with the leader"
        } else if membership.version().is_none() {
            "this member's data has no cluster version. If the other members are serving clients, \
             this member is missing data: replace it"
        } else if awaits_authentication.load(Ordering::Relaxed) {
            "this member has --initial-auth-file, and authentication is not enabled yet"
        } else {
            "this member is catching up, or comparing its data with the other members"
        };
        let voters = membership.members().filter(|member| !member.is_learner);
        let voters: Vec<String> = voters.map(|member| member.member_id().to_string()).collect();
        tracing::warn!(reason, voters = voters.join(","), "this member is not serving clients yet");
    }
}

/// Whether the cluster has this member's current name and client URLs.
fn is_published(cluster: &Cluster) -> bool {
    cluster.membership().member(cluster.member).is_some_and(|member| {
        member.name == cluster.config.name
            && member.client_urls == cluster.config.advertise_client_urls
    })
}

/// Tries once to publish this member; true when the cluster has its name and client URLs.
async fn publish(proposer: &Proposer) -> bool {
    // A restarted member that is published already still waits for a leader: its first answers
    // must not be older than its last ones before the restart.
    if is_published(&proposer.cluster) {
        return proposer.reader.confirm_read().await.is_ok();
    }
    // The entry gets no answer if it arrives inside a snapshot.
    let installed = async {
        let mut changed = proposer.cluster.view_changed.notified();
        while !is_published(&proposer.cluster) {
            changed.await;
            changed = proposer.cluster.view_changed.notified();
        }
        proposer.reader.confirm_read().await.is_ok()
    };
    let own = Authority::of_this_member();
    tokio::select! {
        proposed = proposer.propose(&own, proposer.cluster.publish_command(Vec::new())) => proposed.is_ok(),
        is_current = installed => is_current,
    }
}
