//! Decides how a member without data starts.
//!
//! A member that lost its data does not remember its votes and acknowledgements. If it started
//! again under its old id, acknowledged entries could be lost. So a member without data first asks
//! the others whether they know it already (etcd: `isMemberBootstrapped` in
//! `server/etcdserver/bootstrap.go`).

use crate::bootstrap::archived::refuse_if_archived;
use crate::bootstrap::join::{Joining, join, other_urls, other_urls_and};
use crate::bootstrap::lost::{how_to_add, lost_its_data, was_started};
use crate::bootstrap::rejoin::rejoin;
use anyhow::bail;
use drystone_common::text::shell_word;
use drystone_config::{ClusterState, Config};
use drystone_datadir::Layout;
use drystone_discovery::find_members;
use drystone_discovery::same_text;
use drystone_machine::member_id;
use drystone_member::Founding;
use drystone_peer::{ClusterInfo, Fetch, Listen, MemberInfo, PeerUrl, serve_as_new};
use drystone_types::ClusterId;
use futures::future::join_all;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

/// Timeout for asking another member (etcd: 1 s). In a new cluster the others may not run yet, so
/// no response counts as no.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a member that is about to bootstrap alone listens for its cluster. Members redial every 100 ms.
const LISTEN_TIME: Duration = Duration::from_millis(250);
/// How long it listens if somebody has connected. On a busy machine, a TLS handshake can outlast the usual time.
const CONNECTED_TIME: Duration = Duration::from_secs(2);
const CALLS_MAX: usize = 64;

/// The cluster and the URLs of a member that has called this one.
type Caller = (ClusterId, Vec<PeerUrl>);

/// How a member starts that cannot resume from its data directory.
#[derive(Debug)]
pub(crate) enum StartMode {
    /// As a founding member of a new cluster.
    Founder,
    /// As a new member of a running cluster.
    Joiner(Joining),
}

/// Decides how a member starts that has no data. This changes nothing, except with `--auto-join`,
/// which writes a note and changes the membership.
///
/// Meanwhile a member of a new cluster answers others on `peers` that it is new: they may be
/// starting too.
///
/// # Errors
/// Why this member must not start, and what to do.
pub(crate) async fn start_mode(
    config: &mut Config,
    layout: &Layout,
    peers: &mut [Box<dyn Listen>],
) -> anyhow::Result<StartMode> {
    if config.initial_cluster_state == ClusterState::Existing {
        find_members(config).await?;
        return start_new(config, layout, &[]).await;
    }

    let (report, callers) = mpsc::channel(CALLS_MAX);
    let decide = async {
        find_members(config).await?;
        let callers = listen_for_cluster(config, layout, callers).await;
        start_new(config, layout, &callers).await
    };
    tokio::select! {
        start_mode = decide => start_mode,
        never = serve_as_new(peers, report) => match never {},
    }
}

/// The settings of a cluster's first member often list no other, so it has nobody to ask. But if the cluster is
/// running, the other members keep calling its address.
async fn listen_for_cluster(
    config: &Config,
    layout: &Layout,
    mut calls: mpsc::Receiver<Option<Caller>>,
) -> Vec<Caller> {
    // A server for tests has no disk to lose, and should start at once.
    if !other_urls(config).is_empty() || layout.storage.is_some() {
        return Vec::new();
    }

    let began = Instant::now();
    let mut time = LISTEN_TIME;
    let mut callers = Vec::new();
    for _ in 0..CALLS_MAX {
        let Ok(Some(call)) = timeout_at(began + time, calls.recv()).await else { break };
        callers.extend(call);
        time = if callers.is_empty() { CONNECTED_TIME } else { LISTEN_TIME };
    }
    callers
}

fn urls_of<'a>(callers: impl IntoIterator<Item = &'a Caller>) -> Vec<String> {
    callers.into_iter().flat_map(|(_, urls)| urls).map(ToString::to_string).collect()
}

async fn start_new(
    config: &mut Config,
    layout: &Layout,
    callers: &[Caller],
) -> anyhow::Result<StartMode> {
    // After an offline restore or a change of address, the settings give another ID than the cluster has.
    if let Some(joining) = super::successor::take_over(config, layout, &urls_of(callers)).await? {
        return Ok(StartMode::Joiner(joining));
    }
    if let Some(joining) = rejoin(config, layout, None).await? {
        return Ok(StartMode::Joiner(joining));
    }
    match config.initial_cluster_state {
        ClusterState::Existing => Ok(StartMode::Joiner(join(config).await?)),
        ClusterState::New => {
            super::successor::refuse_if_joining(config, layout)?;
            refuse_if_bootstrapped(config, callers).await?;
            config.check_peer_ca_of_new_cluster()?;
            Ok(StartMode::Founder)
        }
    }
}

/// Fails if another member or the backup shows that bootstrapping would replace a cluster that has run.
async fn refuse_if_bootstrapped(config: &Config, callers: &[Caller]) -> anyhow::Result<()> {
    let founding = Founding::new(&config.initial_cluster, &config.initial_cluster_token)?;
    // A member that is missing in the list gets an error later.
    let Some(own) = founding.id_of(&config.name) else { return Ok(()) };
    let callers = callers.iter().filter(|(cluster, _)| *cluster == founding.cluster);
    let urls = other_urls_and(config, urls_of(callers));
    if urls.is_empty() {
        return refuse_if_archived(config, founding.cluster).await;
    }

    let fetch = Fetch::new(crate::tls::dialer(config)?, ASK_TIMEOUT).with_own_handshake_time();
    let answers = join_all(urls.iter().map(|url| fetch.members(url))).await;
    let is_own = |member: &&MemberInfo| {
        // A member that rejoined has another id than its first one, but the same URLs.
        let urls = &config.initial_advertise_peer_urls;
        member.member() == own || same_text(&member.peer_urls, urls)
    };
    let mut is_expected = false;
    for (url, answer) in urls.iter().zip(answers) {
        let Ok(cluster) = answer else { continue };
        let is_same = cluster.token_hash == Some(token_hash(config)) || is_of(&founding, &cluster);
        match cluster.members.iter().find(is_own) {
            // Until a member has started, the peer may still be applying the initial member list.
            None if cluster.members.iter().any(was_started) => bail!(
                "refusing to bootstrap a second, empty cluster: {url} is already running cluster \
                 {}, which does not include this member. If this member used to belong to that \
                 cluster, run `drystone ctl member replace {}` and start this member with --join. \
                 To join as a new member, use only --join, or run {}. To replace the running \
                 cluster, stop it first",
                cluster.cluster,
                shell_word(&config.name),
                how_to_add(config)
            ),
            None => {}
            Some(_) if !is_same => {}
            Some(known) if was_started(known) => bail!(lost_its_data(known.member(), config)),
            Some(known) if known.member() != own => bail!(
                "cluster {} is already running and expects member {} at this address; start this \
                 member with --initial-cluster-state=existing",
                cluster.cluster,
                known.member()
            ),
            Some(_) => is_expected = true,
        }
    }

    // A founding member that starts late finds the backup of the others, and gets their data.
    if is_expected { Ok(()) } else { refuse_if_archived(config, founding.cluster).await }
}

/// Whether a running cluster is the configured one, by its id or by the ids of its founding
/// members. A cluster with another token has other ids: it may run at the same URLs while its
/// members are replaced one by one. If all founding members were replaced, only the token shows
/// that it is the same cluster.
fn is_of(founding: &Founding, cluster_info: &ClusterInfo) -> bool {
    let founders = |id| founding.members.iter().any(|founder| founder.member_id() == id);
    cluster_info.cluster == founding.cluster
        || cluster_info.members.iter().any(|member| founders(member.member()))
}

/// The hash of `--initial-cluster-token` that is sent to other members.
pub(crate) fn token_hash(config: &Config) -> u64 {
    member_id(&[], &config.initial_cluster_token, None).0
}
