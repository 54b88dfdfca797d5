//! Joining a running cluster: finds this member's entry, and checks that it is compatible (etcd's
//! `bootstrapExistingClusterNoWAL` in `server/etcdserver/bootstrap.go`).

use crate::bootstrap::lost::{how_to_add, was_started};
use crate::member::transport::parse_urls;
use crate::migration::programs::supported;
use anyhow::{Context, anyhow, bail, ensure};
use drystone_common::etcd::DOWNGRADE_ADVICE;
use drystone_config::Config;
use drystone_datadir::version::OWN;
use drystone_discovery::{same_text, same_urls};
use drystone_peer::{
    ApiVersion, CallError, ClusterInfo, Fetch, MemberInfo, PeerUrl, Program, Scheme, VersionInfo,
};
use drystone_types::text::with_sources;
use drystone_types::{ClusterId, MemberId};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;

/// Timeout for asking a member for its cluster (etcd: 10 s).
const ASK_TIMEOUT: Duration = Duration::from_secs(10);
/// The oldest cluster that can be joined.
const VERSION_MIN: (u64, u64) = (3, 0);
const REFUSED_HINT: &str = "check the remote member's log to see whether it rejected \
     --peer-cert-file. The certificate must be signed by the remote member's peer CA and include \
     this member's address";

/// The cluster that a member joins, with its own id and the other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Joining {
    pub(crate) cluster: ClusterId,
    pub(crate) member: MemberId,
    /// The other members. Their messages must be accepted before the log contains the membership.
    pub(crate) others: Vec<(MemberId, Vec<PeerUrl>)>,
    pub(crate) is_open_to_etcd: bool,
}

impl Joining {
    /// From a member's response about its cluster, and from what the members run.
    pub(crate) fn new(cluster_info: &ClusterInfo, member: MemberId, programs: &[Program]) -> Self {
        let others = cluster_info.members.iter().filter(|other| other.member() != member);
        let others = others.map(|other| (other.member(), parse_urls(&other.peer_urls))).collect();
        // An etcd may be one that the cluster refuses, so Drystone's word counts.
        Self {
            cluster: cluster_info.cluster,
            member,
            others,
            is_open_to_etcd: programs.contains(&Program::Drystone { is_open_to_etcd: true })
                || programs.iter().all(|it| matches!(it, Program::Etcd(_))),
        }
    }
}

/// Finds this member in the cluster that runs at the other URLs of `--initial-cluster`.
///
/// # Errors
/// No member responds, or the cluster does not match the configuration, with etcd's texts; or the
/// cluster knows that this member has run before, so it lost its data.
pub(crate) async fn join(config: &Config) -> anyhow::Result<Joining> {
    let fetch = Fetch::new(crate::tls::dialer(config)?, ASK_TIMEOUT);
    let cluster_info = matching_cluster(&fetch, config).await?;
    let own = own_entry(config, &cluster_info).await?;
    if was_started(own) {
        bail!(crate::bootstrap::lost::lost_its_data(own.member(), config));
    }
    let programs = check_versions(&fetch, &cluster_info, own.member()).await?;
    let learners = cluster_info.members.iter().filter(|member| member.is_learner).count();
    if learners > config.learners_max {
        tracing::error!(
            "start this member with --max-learners={learners}, or remove another learner"
        );
        bail!("membership: too many learner members in cluster");
    }
    let cluster = cluster_info.cluster;
    let member = own.member();
    tracing::info!(%cluster, %member, "joining a running cluster");
    Ok(Joining::new(&cluster_info, own.member(), &programs))
}

/// The peer URLs of the other members of `--initial-cluster`, sorted.
pub(crate) fn other_urls(config: &Config) -> Vec<PeerUrl> {
    other_urls_and(config, [])
}

/// [`other_urls`] and `more`, each once.
pub(crate) fn other_urls_and(
    config: &Config,
    more: impl IntoIterator<Item = String>,
) -> Vec<PeerUrl> {
    let others = config.initial_cluster.iter().filter(|(name, _)| *name != config.name);
    parse_urls(&BTreeSet::from_iter(others.flat_map(|(_, urls)| urls.clone()).chain(more)))
}

/// The first response that matches `--initial-cluster`. A member that lags may not know this one
/// yet, so all are asked before it is an error. etcd uses the first response.
async fn matching_cluster(fetch: &Fetch, config: &Config) -> anyhow::Result<ClusterInfo> {
    let mut mismatch = None;
    for url in fetch.working_first(other_urls(config)).await {
        match fetch.members(&url).await {
            Ok(cluster_info) => match check_members(config, &cluster_info).await {
                Ok(()) => return Ok(cluster_info),
                Err(error) => mismatch = Some(error),
            },
            Err(error) => {
                // A member that refuses the address in a certificate closes the connection without a reason.
                let may_be_refused =
                    url.scheme() == Scheme::Https && matches!(error, CallError::Http(_));
                let hint = may_be_refused.then_some(REFUSED_HINT);
                tracing::warn!(%url, error = with_sources(&error), hint, "failed to get cluster response");
            }
        }
    }

    // Scripts match etcd's error texts, so the advice is a line of its own.
    if mismatch.is_some() && config.has_settings_dir {
        tracing::error!(
            "this member has no data, and the cluster has other members than its settings list. To \
             bring it back into the cluster, run `drystone ctl member replace {}`, and start it again",
            drystone_common::text::shell_word(&config.name)
        );
    } else if mismatch.is_some() {
        tracing::error!(
            "--initial-cluster must list exactly the members shown by `etcdctl member list`. If \
             this member is not in that list, run {}",
            how_to_add(config)
        );
    } else {
        tracing::error!(
            "this member has no data, and no other member in --initial-cluster responds. Check \
             --data-dir, or start the other members first. To bootstrap a new, empty cluster, \
             {}",
            how_to_bootstrap(config.has_settings_dir)
        );
    }
    Err(mismatch.unwrap_or_else(|| {
        anyhow!(
            "cannot fetch cluster info from peer urls: could not retrieve cluster information \
             from the given URLs"
        )
    }))
}

/// After `init --join`, the other members wait to join, so a new cluster that lists them would never get a quorum.
fn how_to_bootstrap(has_settings_dir: bool) -> &'static str {
    if has_settings_dir {
        "run `drystone init --start-over` with all members, and copy their new settings directories"
    } else {
        "use --initial-cluster-state=new"
    }
}

/// Checks that `--initial-cluster` has exactly the members of the running cluster. Names may
/// differ.
async fn check_members(config: &Config, cluster_info: &ClusterInfo) -> anyhow::Result<()> {
    let context = || format!("error validating peerURLs {}", describe(cluster_info));
    if cluster_info.members.len() != config.initial_cluster.len() {
        return Err(anyhow!("member count is unequal")).with_context(context);
    }

    let listed = Vec::from_iter(config.initial_cluster.iter().map(|(_, urls)| urls.as_slice()));
    for member in &cluster_info.members {
        if let Err(last) = position_of(&member.peer_urls, &listed).await {
            let id = member.member();
            let urls = member.peer_urls.join(" ");
            return Err(anyhow!(
                "PeerURLs: no match found for existing member ({id}, [{urls}]), last resolver \
                 error ({last})"
            ))
            .with_context(context);
        }
    }
    Ok(())
}

/// Which of `lists` has the same addresses as `urls`; otherwise how the last one differs.
/// Names are resolved only if no texts are equal.
async fn position_of(urls: &[String], lists: &[&[String]]) -> Result<usize, String> {
    if let Some(at) = lists.iter().position(|list| same_text(urls, list)) {
        return Ok(at);
    }

    let mut last = String::from("<nil>");
    for (at, list) in lists.iter().enumerate() {
        match same_urls(urls, list).await {
            Ok(()) => return Ok(at),
            Err(reason) => last = reason,
        }
    }
    Err(last)
}

/// The entry of the running cluster that has this member's URLs.
async fn own_entry<'a>(
    config: &Config,
    cluster_info: &'a ClusterInfo,
) -> anyhow::Result<&'a MemberInfo> {
    let own = config.initial_cluster.iter().find(|(name, _)| *name == config.name);
    let (name, urls) = own.with_context(|| {
        format!("couldn't find local name {:?} in the initial cluster configuration", config.name)
    })?;

    let listed = Vec::from_iter(cluster_info.members.iter().map(|it| it.peer_urls.as_slice()));
    match position_of(urls, &listed).await {
        Ok(at) => Ok(&cluster_info.members[at]),
        Err(_) => bail!("the cluster has no member at {} ({name})", urls.join(",")),
    }
}

/// Checks that at least one other member responds, and that this member supports the cluster's
/// version. Returns the programs of those that respond.
pub(crate) async fn check_versions(
    fetch: &Fetch,
    cluster_info: &ClusterInfo,
    own: MemberId,
) -> anyhow::Result<Vec<Program>> {
    let others = cluster_info.members.iter().filter(|member| member.member() != own);
    let urls: Vec<PeerUrl> =
        others.clone().flat_map(|member| parse_urls(&member.peer_urls)).collect();
    let downgrade = join_all(urls.iter().map(|url| fetch.downgrade_enabled(url)));
    let versions = join_all(urls.iter().map(|url| fetch.version(url)));
    let others: Vec<_> =
        others.map(|member| (member.member(), member.peer_urls.as_slice())).collect();
    let (downgrade, versions, programs) =
        tokio::join!(downgrade, versions, supported(fetch, others.into_iter(), false));
    let programs = programs.context("incompatible with current running cluster")?;
    let is_downgraded = downgrade.into_iter().flatten().any(|enabled| enabled);
    let versions: Vec<VersionInfo> = versions.into_iter().flatten().collect();
    let is_newer =
        |program: &Program| matches!(program, Program::Etcd(it) if it.release() > OWN.release());
    if programs.iter().any(is_newer) {
        // The cluster must have this member's version already, and so write nothing newer.
        ensure!(
            versions_go_together(&versions, false),
            "incompatible with current running cluster: {DOWNGRADE_ADVICE}"
        );
        return Ok(programs);
    }
    if versions_go_together(&versions, is_downgraded) && !programs.is_empty() {
        return Ok(programs);
    }
    if is_downgraded {
        bail!("incompatible with current running cluster: finish or cancel its downgrade first");
    }
    let clusters: Vec<&str> = versions.iter().map(|version| version.cluster.as_str()).collect();
    tracing::error!(
        versions = clusters.join(","),
        own = %OWN,
        "the cluster version is unknown or not supported by this member. If the version is \
         unknown, make sure that the peer URLs shown by `etcdctl member list` are reachable, or \
         correct them with `etcdctl member update`. If the cluster version is newer than this \
         member's version, upgrade this member"
    );
    bail!("incompatible with current running cluster")
}

/// Whether this member supports the cluster's version. During a downgrade that must be one minor
/// version above its own.
///
/// A cluster without a version can be joined: it may need this member to decide on one, which is
/// never above the oldest member's.
fn versions_go_together(versions: &[VersionInfo], is_downgraded: bool) -> bool {
    let (major, minor) = OWN.release();
    let allowed = match is_downgraded {
        true => (major, minor + 1)..=(major, minor + 1),
        false => VERSION_MIN..=(major, minor),
    };
    let mut decided =
        versions.iter().filter_map(|version| version.cluster.parse::<ApiVersion>().ok());
    !versions.is_empty() && decided.all(|version| allowed.contains(&version.release()))
}

/// Formats the cluster as etcd does.
fn describe(cluster_info: &ClusterInfo) -> String {
    let members: Vec<String> = cluster_info
        .members
        .iter()
        .map(|member| {
            format!(
                "&{{ID:{} RaftAttributes:{{PeerURLs:[{}] IsLearner:{}}} \
                 Attributes:{{Name:{} ClientURLs:[{}]}}}}",
                member.member(),
                member.peer_urls.join(" "),
                member.is_learner,
                member.name,
                member.client_urls.join(" ")
            )
        })
        .collect();
    let members = members.join(" ");
    format!("{{ClusterID:{} Members:[{members}] RemovedMemberIDs:[]}}", cluster_info.cluster)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_config::Settings;

    fn config(cluster: &str) -> Config {
        let args = [
            "--name=c",
            "--initial-advertise-peer-urls=http://127.0.0.1:3",
            &format!("--initial-cluster={cluster}"),
            "--initial-cluster-state=existing",
        ];
        Settings::parse(args, []).unwrap().into_config()
    }

    fn cluster_info(members: &[(u64, &str)]) -> ClusterInfo {
        let members = members.iter().map(|(id, url)| MemberInfo {
            id: *id,
            peer_urls: vec![(*url).to_owned()],
            ..MemberInfo::default()
        });
        ClusterInfo {
            cluster: ClusterId(0xc),
            members: members.collect(),
            token_hash: None,
            sound_member: None,
        }
    }

    #[tokio::test]
    async fn another_cluster_is_refused_with_etcds_error() {
        let config = config("a=http://127.0.0.1:1,c=http://127.0.0.1:3");
        let one =
            check_members(&config, &cluster_info(&[(1, "http://127.0.0.1:1")])).await.unwrap_err();
        assert_eq!(
            format!("{one:#}"),
            "error validating peerURLs {ClusterID:c Members:[&{ID:1 \
             RaftAttributes:{PeerURLs:[http://127.0.0.1:1] IsLearner:false} \
             Attributes:{Name: ClientURLs:[]}}] RemovedMemberIDs:[]}: member count is unequal"
        );
        let other = cluster_info(&[(1, "http://127.0.0.1:1"), (2, "http://127.0.0.1:2")]);
        let other = format!("{:#}", check_members(&config, &other).await.unwrap_err());
        let inner = "PeerURLs: no match found for existing member (2, [http://127.0.0.1:2]), \
                     last resolver error (";
        assert!(other.contains(inner), "{other}");
    }

    #[tokio::test]
    async fn a_member_finds_itself_by_its_urls() {
        let config = config("a=http://127.0.0.1:1,c=http://127.0.0.1:3");
        let cluster_info = cluster_info(&[(7, "http://127.0.0.1:3"), (1, "http://127.0.0.1:1")]);
        check_members(&config, &cluster_info).await.unwrap();
        let own = own_entry(&config, &cluster_info).await.unwrap();
        assert_eq!(own.id, 7);
        let joining = Joining::new(&cluster_info, own.member(), &[]);
        assert_eq!(joining.others.len(), 1);
        assert_eq!(joining.others[0].0, MemberId(1));
    }

    #[test]
    fn versions_that_cannot_be_served_are_refused() {
        let version_info =
            |cluster: &str| VersionInfo { cluster: cluster.into(), ..VersionInfo::default() };
        let fits = |versions: &[&str], downgrade| {
            let versions: Vec<_> = versions.iter().map(|version| version_info(version)).collect();
            versions_go_together(&versions, downgrade)
        };
        assert!(fits(&["3.7.0"], false) && fits(&["3.5.0", "not_decided"], false));
        assert!(!fits(&[], false) && fits(&["not_decided"], false));
        assert!(!fits(&["3.8.0"], false) && !fits(&["3.7.0", "3.8.0"], false));
        assert!(fits(&["3.8.0"], true) && !fits(&["3.7.0"], true));
    }
}
