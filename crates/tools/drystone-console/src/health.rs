//! What the members report.

use crate::permissions::Permissions;
use drystone_admin::survey::{combine, details, is_basic, surveyor};
use drystone_api::adminpb::{ClusterSurvey, Report};
use drystone_api::etcdserverpb::StatusResponse;
use drystone_client::ErrorKind;
use drystone_inspect::{Cluster, Member, Recent, Result, http_get};
use drystone_metrics::Scrape;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(1);

pub(crate) struct Health {
    pub(crate) members: Vec<Member>,
    /// By member, as far as they answer.
    pub(crate) metrics: BTreeMap<u64, Scrape>,
    /// `None` for etcd, and for a user who is not root.
    pub(crate) recent: Option<Recent>,
    /// Without details for etcd, and for a user without the monitor privilege.
    pub(crate) survey: ClusterSurvey,
    /// Those of the user who asked. A tenant gets its own sizes and quota in place of a member's.
    pub(crate) permissions: Permissions,
    /// The console's `--endpoints`.
    endpoints: Vec<String>,
}

async fn scrape(member: &Member) -> Option<(u64, Scrape)> {
    let page = http_get(&member.reached.as_ref().ok()?.client, "/metrics");
    let page = timeout(ANSWER_MAX, page).await.ok()?.ok()?;
    Some((member.id, Scrape::parse(str::from_utf8(&page).ok()?).ok()?))
}

impl Health {
    pub(crate) async fn of(cluster: &Cluster, permissions: Permissions) -> Result<Self> {
        let (members, surveys, _) = cluster.surveys(Duration::ZERO).await?;
        let metrics = join_all(Vec::from_iter(members.iter().map(scrape)));
        let (metrics, recent) = tokio::join!(metrics, timeout(ANSWER_MAX, Recent::of(&members)));
        let endpoints = cluster.client().config().endpoints.iter();
        Ok(Self {
            permissions,
            endpoints: endpoints.map(|it| it.as_str().to_owned()).collect(),
            metrics: metrics.into_iter().flatten().collect(),
            recent: recent.ok().and_then(Result::ok),
            members,
            survey: combine(&Vec::from_iter(&surveys)).unwrap_or_default(),
        })
    }

    /// Whether the user has root or the monitor privilege, and so can be expected to look after the members.
    pub(crate) fn is_for_operator(&self) -> bool {
        !self.permissions.is_restricted || !is_basic(&self.survey)
    }

    /// Whether `--endpoints` has a client URL of this member, with or without its scheme.
    pub(crate) fn is_endpoint(&self, member: &Member) -> bool {
        let listed = self.survey.members.iter().filter(|it| it.id == member.id);
        let mut urls = listed.flat_map(|it| &it.client_urls);
        urls.any(|url| self.endpoints.iter().any(|endpoint| url.ends_with(endpoint)))
    }

    /// Whether neither the console nor the member's peers reach it. Through a forwarded port, the console alone
    /// reaches only one.
    pub(crate) fn is_down(&self, member: &Member) -> bool {
        member.reached.as_ref().is_err_and(|error| error.kind() != ErrorKind::Denied)
            && !self.metrics.is_empty()
            && !self.is_seen_by_peers(member)
    }

    pub(crate) fn is_seen_by_peers(&self, member: &Member) -> bool {
        let remote = [("Remote", &*format!("{:x}", member.id))];
        self.metrics.values().any(|it| it.value("etcd_network_active_peers", &remote) > Some(0.0))
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = (&Member, &StatusResponse)> {
        self.members
            .iter()
            .filter_map(|member| Some((member, &member.reached.as_ref().ok()?.status)))
    }

    pub(crate) fn leader(&self) -> Option<&Member> {
        let id = surveyor(&self.survey)?.report.as_ref()?.leader;
        self.members.iter().find(|member| member.id == id)
    }

    /// Committed entries that a member has not applied.
    pub(crate) fn lag(&self, status: &StatusResponse) -> u64 {
        let committed = self.statuses().map(|(_, status)| status.raft_index).max();
        committed.unwrap_or_default().saturating_sub(status.raft_applied_index)
    }

    pub(crate) fn detailed_report(&self, id: u64) -> Option<&Report> {
        self.survey.members.iter().find(|it| it.id == id && details(it).is_some())?.report.as_ref()
    }

    /// The highest value that a member has.
    pub(crate) fn metric(&self, name: &str) -> Option<f64> {
        self.metrics.values().filter_map(|scrape| scrape.value(name, &[])).reduce(f64::max)
    }

    /// `None` if neither its metrics nor its details can be read.
    pub(crate) fn is_drystone(&self, id: u64) -> Option<bool> {
        let by_metrics = self
            .metrics
            .get(&id)
            .map(|it| it.families.keys().any(|name| name.starts_with("drystone_")));
        by_metrics.or(self.detailed_report(id).map(|_| true))
    }

    pub(crate) fn quota_share(&self, id: u64, status: &StatusResponse) -> Option<f64> {
        self.quota_use(id, status).map(|(used, quota)| used as f64 / quota as f64)
    }

    /// The bytes that count against a member's quota, and the quota. etcd counts its whole file, Drystone the bytes
    /// in use.
    #[expect(clippy::cast_possible_truncation, reason = "the metric counts whole bytes")]
    pub(crate) fn quota_use(&self, id: u64, status: &StatusResponse) -> Option<(u64, u64)> {
        let used =
            if self.is_drystone(id) == Some(true) { status.db_size_in_use } else { status.db_size };
        // etcd 3.5 has the quota in its metrics only.
        let by_metrics = || self.metrics.get(&id)?.value("etcd_server_quota_backend_bytes", &[]);
        let quota =
            Some(status.db_size_quota as f64).filter(|quota| *quota != 0.0).or_else(by_metrics);
        Some((used.unsigned_abs(), quota.filter(|quota| *quota > 0.0)? as u64))
    }
}
