//! What the members report.

use drystone_api::adminpb::{ClusterSurvey, SurveyRequest, admin_client::AdminClient};
use drystone_api::drystonepb::migration_client::MigrationClient;
use drystone_api::drystonepb::{MigrationStatus, MigrationStatusRequest};
use drystone_api::etcdserverpb::StatusResponse;
use drystone_client::{Client, ErrorKind};
use drystone_inspect::{Cluster, Member, Recent, Result, http_get};
use drystone_metrics::Scrape;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const ANSWER_MAX: Duration = Duration::from_secs(1);
/// A survey waits three seconds for a member that hangs.
const SURVEY_MAX: Duration = Duration::from_secs(4);

pub(crate) struct Health {
    pub(crate) members: Vec<Member>,
    /// By member, as far as they answer.
    pub(crate) metrics: BTreeMap<u64, Scrape>,
    pub(crate) migration: BTreeMap<u64, MigrationStatus>,
    /// How far their clocks are ahead of this machine's.
    pub(crate) clock_offsets_ms: BTreeMap<u64, i64>,
    /// `None` for etcd, and for a user who is not root.
    pub(crate) recent: Option<Recent>,
    /// `None` for etcd, and for a user without the monitor privilege.
    pub(crate) survey: Option<ClusterSurvey>,
}

/// Whether a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Answers,
    /// The console does not reach it, as through a forward to another member, but its peers do.
    SeenByPeers,
    Down,
    /// The console does not reach it, and no member says whether its peers do.
    Unknown,
}

async fn ask(id: u64, client: Client) -> (Option<(u64, Scrape)>, Option<(u64, MigrationStatus)>) {
    let metrics = async {
        Scrape::parse(str::from_utf8(&http_get(&client, "/metrics").await.ok()?).ok()?).ok()
    };
    let attempt =
        |transport, request| async move { MigrationClient::new(transport).status(request).await };
    let migration =
        async { client.read_with("migration", MigrationStatusRequest {}, attempt).await.ok() };
    let (metrics, migration) =
        tokio::join!(timeout(ANSWER_MAX, metrics), timeout(ANSWER_MAX, migration));
    (Some(id).zip(metrics.ok().flatten()), Some(id).zip(migration.ok().flatten()))
}

impl Health {
    pub(crate) async fn of(cluster: &Cluster) -> Result<Self> {
        let members = cluster.members().await?;
        let asked: Vec<_> = members
            .iter()
            .filter_map(|it| Some(ask(it.id, it.reached.as_ref().ok()?.client.clone())))
            .collect();
        let clock = async |member: &Member| {
            Some((member.id, timeout(ANSWER_MAX, member.clock_offset_ms()).await.ok()??))
        };
        let clocks = Vec::from_iter(members.iter().map(clock));
        let surveys = members.iter().filter_map(|it| it.reached.as_ref().ok()).map(|reached| {
            let attempt = |to, request| async move { AdminClient::new(to).survey(request).await };
            timeout(SURVEY_MAX, reached.client.read_with("admin", SurveyRequest {}, attempt))
        });
        let (surveys, answers, clocks, recent) = tokio::join!(
            join_all(Vec::from_iter(surveys)),
            join_all(asked),
            join_all(clocks),
            timeout(ANSWER_MAX, Recent::of(&members))
        );
        let (metrics, migration): (Vec<_>, Vec<_>) = answers.into_iter().unzip();
        Ok(Self {
            metrics: metrics.into_iter().flatten().collect(),
            migration: migration.into_iter().flatten().collect(),
            clock_offsets_ms: clocks.into_iter().flatten().collect(),
            recent: recent.ok().and_then(Result::ok),
            members,
            survey: drystone_admin::survey::combine(&Vec::from_iter(
                surveys.iter().flatten().flatten(),
            )),
        })
    }

    pub(crate) fn cluster_id(&self) -> Option<u64> {
        self.statuses().find_map(|(_, status)| Some(status.header?.cluster_id))
    }

    pub(crate) fn presence(&self, member: &Member) -> Presence {
        if !member.reached.as_ref().is_err_and(|error| error.kind() != ErrorKind::Denied) {
            return Presence::Answers;
        }
        let id = format!("{:x}", member.id);
        let is_connected = |scrape: &Scrape| {
            scrape.value("etcd_network_active_peers", &[("Remote", &id)]) > Some(0.0)
        };
        if self.metrics.values().any(is_connected) {
            Presence::SeenByPeers
        } else if self.metrics.is_empty() {
            Presence::Unknown
        } else {
            Presence::Down
        }
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = (&Member, &StatusResponse)> {
        self.members
            .iter()
            .filter_map(|member| Some((member, &member.reached.as_ref().ok()?.status)))
    }

    pub(crate) fn leader(&self) -> Option<&Member> {
        let known = self
            .statuses()
            .map(|(_, it)| (it.raft_term, it.leader))
            .filter(|(_, leader)| *leader != 0);
        let (_, id) = known.max()?;
        self.members.iter().find(|member| member.id == id)
    }

    /// Committed entries that a member has not applied.
    pub(crate) fn lag(&self, status: &StatusResponse) -> u64 {
        let committed = self.statuses().map(|(_, status)| status.raft_index).max();
        committed.unwrap_or_default().saturating_sub(status.raft_applied_index)
    }

    /// The highest value that a member has.
    pub(crate) fn metric(&self, name: &str) -> Option<f64> {
        self.metrics.values().filter_map(|scrape| scrape.value(name, &[])).reduce(f64::max)
    }

    /// `None` if neither its metrics nor its own service can be read.
    pub(crate) fn is_drystone(&self, id: u64) -> Option<bool> {
        let by_metrics = self
            .metrics
            .get(&id)
            .map(|it| it.families.keys().any(|name| name.starts_with("drystone_")));
        by_metrics.or(self.migration.get(&id).map(|_| true))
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
