//! What a running member does before and after a repair.

use super::records;
use super::survey::{ANSWER_MAX, Survey, explain, is_allowed};
use crate::member::cluster::Cluster;
use crate::member::transport::{call_timeout, parse_urls};
use drystone_member::health::{Health, Obstacle, Step};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two requests for proofs, which make the others read their logs.
const PROOF_PAUSE_MAX: Duration = Duration::from_secs(30);
/// How often a member logs the same reason why it is not repaired.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// Returns when the member is to stop, and to restart for its repair.
pub(crate) async fn until_wanted(cluster: &Arc<Cluster>, hand_over: impl AsyncFn()) {
    let survey = Survey {
        fetch: cluster.fetch.with_timeout(call_timeout(&cluster.config, ANSWER_MAX)),
        config: &cluster.config,
        layout: &cluster.layout,
        own: cluster.identity(),
    };
    tokio::select! {
        () = until_proved(cluster, &survey, hand_over), if is_allowed(&cluster.config) => {}
        never = records::keep(cluster) => match never {},
        never = find_peers(cluster, &survey) => match never {},
    }
}

async fn until_proved(cluster: &Cluster, survey: &Survey<'_>, hand_over: impl AsyncFn()) {
    let mut pause = INTERVAL;
    let mut logged = None;
    loop {
        sleep(pause).await;
        let health = cluster.health();
        if !matches!(health, Health::Degraded | Health::Quarantined) {
            pause = INTERVAL;
            continue;
        }
        // The next start would not know of the damage. Storing it is tried every second.
        if cluster.layout.quarantine().ok() != Some(cluster.quarantine.get()) {
            continue;
        }
        let terms = cluster.histories.terms.read().clone();
        let obstacle = match survey.next_step(health, terms).await {
            Step::BeginRepair | Step::Exit => return,
            Step::HandOver => {
                hand_over().await;
                continue;
            }
            Step::Keep(obstacle) => obstacle,
            step @ (Step::Run | Step::FinishRepair | Step::Rejoin) => {
                unreachable!("{step:?} is no step of a member that is {health:?}")
            }
        };
        pause = match obstacle {
            Obstacle::NoSoundMajority => INTERVAL,
            _ => (2 * pause).min(PROOF_PAUSE_MAX),
        };
        let kind = std::mem::discriminant(&obstacle);
        if logged.is_none_or(|(last, at): (_, Instant)| last != kind || at.elapsed() >= LOG_PAUSE) {
            logged = Some((kind, Instant::now()));
            tracing::error!(
                health = health.name(),
                reason = explain(obstacle, &cluster.layout),
                "this member cannot repair itself now; it keeps its data and its vote"
            );
        }
    }
}

/// A repaired member knows no other member until it has caught up, and must answer the leader to get
/// there. The leader names the URLs that it had when it started, which `member update` may have changed.
async fn find_peers(cluster: &Cluster, survey: &Survey<'_>) -> Infallible {
    while cluster.is_replaying() {
        let sound = survey.sound_members().await;
        let members = sound.into_values().flat_map(|member| member.cluster.members);
        let known = cluster.membership();
        for member in members.filter(|member| known.member(member.member()).is_none()) {
            let Some(transport) = cluster.transport.get() else { break };
            transport.add_remote(member.member(), parse_urls(&member.peer_urls));
            transport.update_peer(member.member(), parse_urls(&member.peer_urls));
        }
        sleep(INTERVAL).await;
    }
    std::future::pending().await
}
