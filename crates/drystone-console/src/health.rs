//! What the members report, and the problems that follow from it.

use drystone_api::drystonepb::migration_client::MigrationClient;
use drystone_api::drystonepb::{MigrationStatus, MigrationStatusRequest};
use drystone_api::etcdserverpb::StatusResponse;
use drystone_client::{Client, ErrorKind};
use drystone_inspect::{Cluster, Member, Result, http_get, now_ms};
use drystone_metrics::Scrape;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const ANSWER_MAX: Duration = Duration::from_secs(1);
/// A leader keeps so many entries for followers by default.
const LAG_ENTRIES_MAX: u64 = 5_000;
const QUOTA_SHARE_MAX: f64 = 0.8;
const REPAIR_SHOWN_SECONDS: f64 = 86_400.0;
const SYNC_MS_MAX: f64 = 100.0;

/// Metrics, their limits as in `deploy/monitoring`, and what it means to exceed them.
const LIMITS: [(&str, f64, &str, &str); 3] = [
    (
        "drystone_backup_lag_seconds",
        300.0,
        "The backup is more than five minutes behind",
        BACKUP_ADVICE,
    ),
    (
        "drystone_backup_base_overdue_seconds",
        21_600.0,
        "The backup's next base image is overdue",
        BACKUP_ADVICE,
    ),
    (
        "drystone_migration_differing_members",
        0.0,
        "Members have different data",
        "Replace no further members, and run `drystone ctl migrate status`.",
    ),
];
const BACKUP_ADVICE: &str =
    "The leader's log says why. `drystone utl backup list URL` shows what can be restored.";

pub(crate) struct Health {
    pub(crate) members: Vec<Member>,
    /// By member, as far as they answer.
    pub(crate) metrics: BTreeMap<u64, Scrape>,
    pub(crate) migration: BTreeMap<u64, MigrationStatus>,
}

pub(crate) struct Problem {
    /// Whether clients get errors.
    pub(crate) is_severe: bool,
    pub(crate) what: String,
    pub(crate) advice: String,
}

fn severe(what: impl Into<String>, advice: impl Into<String>) -> Problem {
    Problem { is_severe: true, what: what.into(), advice: advice.into() }
}

fn warning(what: impl Into<String>, advice: impl Into<String>) -> Problem {
    Problem { is_severe: false, ..severe(what, advice) }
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
        let (metrics, migration): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().unzip();
        Ok(Self {
            members,
            metrics: metrics.into_iter().flatten().collect(),
            migration: migration.into_iter().flatten().collect(),
        })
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

    /// The used part of a member's quota. etcd counts its whole file, Drystone the bytes in use.
    pub(crate) fn quota_share(&self, id: u64, status: &StatusResponse) -> Option<f64> {
        let used =
            if self.is_drystone(id) == Some(true) { status.db_size_in_use } else { status.db_size };
        // etcd 3.5 has the quota in its metrics only.
        let by_metrics = || self.metrics.get(&id)?.value("etcd_server_quota_backend_bytes", &[]);
        let quota =
            Some(status.db_size_quota as f64).filter(|quota| *quota != 0.0).or_else(by_metrics);
        Some(used as f64 / quota.filter(|quota| *quota > 0.0)?)
    }

    /// The severe ones first.
    pub(crate) fn problems(&self, sync_ms: &BTreeMap<u64, f64>) -> Vec<Problem> {
        let mut problems = Vec::new();
        if self.leader().is_none() && self.statuses().next().is_some() {
            let voters = self.members.iter().filter(|member| !member.is_learner).count();
            let advice = format!(
                "Nothing can be written until {} of its {voters} voters run and reach each other. Start the missing ones. If they are lost, follow docs/operate/recovery.md.",
                voters / 2 + 1
            );
            problems.push(severe("The cluster has no leader", advice));
        }
        let has_alarm = |name| {
            self.statuses().any(|(_, it)| it.errors.iter().any(|error| error.contains(name)))
        };
        if has_alarm("NOSPACE") {
            problems.push(severe("Puts are refused: the quota is used up (NOSPACE)", "See what fills it under Space, delete, and run `drystone ctl compaction REVISION`. Drystone then clears the alarm; etcd needs `defrag` and `alarm disarm`."));
        }
        if has_alarm("CORRUPT") {
            problems.push(severe("Requests are refused: members have different data (CORRUPT)", "Find the member with `drystone ctl alarm list`, replace it, and run `alarm disarm`."));
        }
        let fullest = self
            .statuses()
            .filter_map(|(it, status)| self.quota_share(it.id, status))
            .fold(0.0, f64::max);
        if fullest > QUOTA_SHARE_MAX && !has_alarm("NOSPACE") {
            problems.push(warning(
                format!("{:.0} % of the quota is used", 100.0 * fullest),
                "See what fills it under Space. Compact, delete, or raise `--quota-backend-bytes`.",
            ));
        }
        problems.extend(
            self.members.iter().filter_map(|it| self.problem_of(it, sync_ms.get(&it.id).copied())),
        );
        let exceeded =
            LIMITS.into_iter().filter(|(name, limit, ..)| self.metric(name) > Some(*limit));
        problems.extend(exceeded.map(|(.., what, advice)| warning(what, advice)));
        problems.sort_by_key(|problem| !problem.is_severe);
        problems
    }

    fn problem_of(&self, member: &Member, sync_ms: Option<f64>) -> Option<Problem> {
        let metric = |name| self.metrics.get(&member.id).map_or(0.0, |scrape| scrape.total(name));
        let it = |what: &str| format!("Member {} {what}", member.name);
        Some(match member.reached.as_ref().map(|reached| &reached.status) {
            Err(error) if error.kind() == ErrorKind::Denied => {
                warning(it("does not show its status"), "That needs a user with the role root.")
            }
            Err(error) => warning(
                it("does not answer"),
                format!(
                    "Start it. If it runs, add its address to `--endpoints`. The error: {error}."
                ),
            ),
            Ok(status) if status.errors.iter().any(|error| error.starts_with("quarantined")) => {
                severe(
                    it("is quarantined"),
                    "Its data differs from the majority's. Unless it repairs itself, replace it as in docs/operate/recovery.md.",
                )
            }
            Ok(status) if status.leader == 0 && self.leader().is_some() => severe(
                it("does not hear the leader"),
                "Check the network and the certificates between the members.",
            ),
            Ok(status) if self.lag(status) > LAG_ENTRIES_MAX => warning(
                it("lags"),
                "That is normal after a restart. If it stays so, check its disk, CPU and network.",
            ),
            Ok(_) if sync_ms > Some(SYNC_MS_MAX) => warning(
                it("has a slow disk"),
                "A sync of its log takes more than 100 ms. Stop other work on that disk, or use a faster one.",
            ),
            Ok(_) if metric("drystone_log_damaged") > 0.0 => warning(
                it("has a damaged log"),
                "It could not start again. Its log says why it does not repair itself.",
            ),
            Ok(_)
                if now_ms() as f64 / 1e3 - metric("drystone_repair_seconds")
                    < REPAIR_SHOWN_SECONDS =>
            {
                warning(
                    it("has repaired damaged data within the last day"),
                    "Check its disk and memory. Its log names the damaged files, which can be removed.",
                )
            }
            Ok(_) => return None,
        })
    }
}
