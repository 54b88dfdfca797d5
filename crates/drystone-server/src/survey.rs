//! Asks all members for their state, for `cluster status` and the commands that depend on it. It needs no quorum.

mod disk;
mod facts;
mod local;
mod recovery;
mod report;

use crate::member::cluster::{Cluster, explain};
use crate::member::proposer::Proposer;
use crate::member::transport::parse_urls;
use drystone_access::Authority;
use drystone_api::adminpb as pb;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::AlarmRequest;
use drystone_config::Listeners;
use drystone_limits::memory::Memory;
use drystone_machine::Member;
use drystone_machine::command::Command;
use drystone_peer::{CallError, Fetch, PeerUrl};
use drystone_types::text::with_sources;
use futures::future::join_all;
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::timeout;

/// A member that needs longer for a linearizable read counts as catching up.
const READ_MAX: Duration = Duration::from_millis(drystone_admin::survey::RESPONSE_MS_MAX);
/// Below the default timeout of `ctl`, so that a hung member is reported and does not fail the command.
const RESPONSE_MAX: Duration = Duration::from_secs(3);

/// Why a member has no report.
#[derive(Clone, Default)]
struct NoReport {
    error: String,
    runs_apart: bool,
}

impl NoReport {
    fn apart(reason: impl std::fmt::Display) -> Self {
        Self { error: format!("the member is running, but {reason}"), runs_apart: true }
    }
}

impl From<String> for NoReport {
    fn from(error: String) -> Self {
        Self { error, runs_apart: false }
    }
}

#[derive(Debug)]
pub(crate) struct Surveyor {
    cluster: Arc<Cluster>,
    proposer: Arc<Proposer>,
    listeners: Arc<OnceLock<Listeners>>,
    memory: Arc<Memory>,
    file_probe: disk::Probe<pb::Details>,
    verification: report::Preparation,
    preload: report::Preparation,
    promise: parking_lot::Mutex<drystone_admin::recover::Promise>,
    /// The member that this one is replacing, or 0.
    pub(crate) replacing: AtomicU64,
}

impl Surveyor {
    pub(crate) fn new(
        proposer: Arc<Proposer>,
        listeners: Arc<OnceLock<Listeners>>,
        memory: Arc<Memory>,
    ) -> Self {
        Self {
            cluster: proposer.cluster.clone(),
            proposer,
            listeners,
            memory,
            file_probe: disk::Probe::default(),
            verification: report::Preparation::default(),
            preload: report::Preparation::default(),
            promise: parking_lot::Mutex::default(),
            replacing: AtomicU64::new(0),
        }
    }

    /// Commits an entry that changes nothing, so that the next survey [tests the disks](drystone_admin::quorum).
    pub(crate) async fn commit_test_entry(&self) -> Result<(), EtcdError> {
        let own = Authority::of_this_member();
        self.proposer.propose(&own, Command::Alarm(AlarmRequest::default())).await.map(drop)
    }

    pub(crate) async fn survey(&self) -> pb::ClusterSurvey {
        let before = self.cluster.members();
        let responses = join_all(before.iter().map(|member| self.ask(member))).await;
        let responses = BTreeMap::from_iter(before.iter().map(|it| it.id).zip(responses));

        // This member's own report has brought it up to date, so its view is read afterwards.
        let view = self.cluster.view();
        let describe = |member: &Member| {
            let response = responses.get(&member.id).cloned().transpose();
            let NoReport { error, runs_apart } = response.clone().err().unwrap_or_default();
            pb::Member { report: response.unwrap_or_default(), error, runs_apart, ..member.into() }
        };
        let alarms =
            BTreeSet::from_iter(view.alarms.list(None).map(|(_, alarm)| alarm.name().to_owned()));
        pb::ClusterSurvey {
            surveyor: self.cluster.member.0,
            members: view.membership.members().map(describe).collect(),
            former_members: view.former_members.clone(),
            alarms: alarms.into_iter().collect(),
            feature_level: view.membership.feature_level().0,
            is_mixed: view.membership.is_open_to_etcd(),
            max_learners: self.cluster.config.learners_max as u64,
            restores: Some(view.restores.clone()),
            ..pb::ClusterSurvey::default()
        }
    }

    async fn ask(&self, member: &Member) -> Result<pb::Report, NoReport> {
        if member.member_id() == self.cluster.member {
            return Ok(self.report().await);
        }

        let urls = parse_urls(&member.peer_urls);
        let requests = urls.iter().map(|url| self.ask_at(member, url)).collect();
        drystone_net::race(requests, Duration::ZERO)
            .await
            .unwrap_or_else(|| Err("the member has no valid peer URL".to_owned().into()))
    }

    async fn ask_at(&self, member: &Member, url: &PeerUrl) -> Result<pb::Report, NoReport> {
        let fetch = &self.cluster.fetch;
        let request = async {
            match fetch.report(url).await? {
                Some(encoded) => pb::Report::decode(encoded)
                    .map_err(|_| CallError::Malformed("expected a status report")),
                None => self.ask_older_release(fetch, member, url).await,
            }
        };
        let response =
            timeout(RESPONSE_MAX, request).await.map_err(|_| format!("{url} is not responding"))?;
        let report = response.map_err(|error| with_sources(&error))?;

        if report.cluster_id != self.cluster.id.0 {
            return Err(format!(
                "the process at {url} belongs to a different cluster ({:x}). If it was first \
                 started with the wrong settings, stop it and move its data directory out of the \
                 way",
                report.cluster_id
            )
            .into());
        }
        if report.member_id != member.id {
            return Err(NoReport::apart(format!(
                "it has a different member ID ({:x})",
                report.member_id
            )));
        }
        let has_named_lineage = self.cluster.histories.peers.get(member.member_id()).is_some();
        match self.cluster.refuses(member.member_id()).filter(|_| has_named_lineage) {
            Some(mismatch) => Err(NoReport::apart(explain(mismatch))),
            None => Ok(report),
        }
    }

    /// etcd makes a linearizable read before it says whether a downgrade is enabled.
    async fn ask_older_release(
        &self,
        fetch: &Fetch,
        member: &Member,
        url: &PeerUrl,
    ) -> Result<pb::Report, CallError> {
        let (info, read) =
            tokio::join!(fetch.members(url), timeout(READ_MAX, fetch.downgrade_enabled(url)));
        Ok(pb::Report {
            member_id: member.id,
            cluster_id: info?.cluster.0,
            is_current: matches!(read, Ok(Ok(_))),
            leader: self.cluster.raft.leader().unwrap_or_default().0,
            ..pb::Report::default()
        })
    }
}
