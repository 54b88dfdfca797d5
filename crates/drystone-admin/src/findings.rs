//! The one place that decides what is wrong with a cluster. Members only report facts.
//!
//! `cluster status`, the console, `utl doctor` and the metric `drystone_finding` all show these findings. Each
//! [`Check`] has an entry in `docs/operate/runbook.md`.

mod links;
mod member;
#[cfg(test)]
mod tests;

pub use links::failing_links;
pub use member::{of_member, of_quota};

use crate::quorum::{failures_tolerated, has_quorum};
use crate::replace::how_to_add;
use crate::survey::{details, is_leader, label, labels, runs_older_release, voters};
use drystone_api::adminpb::{ClientLoad, ClusterSurvey, Member};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Shorter stalls and link failures are normal during an election or a restart.
const LASTING_MS: u64 = 5_000;
/// So many bytes cost about as much as one more request.
const BYTES_PER_CALL: u64 = 4 << 10;
const BUSY_WEIGHT_MIN: u64 = 50;

/// The number is the exit code, as for monitoring plugins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Worth knowing, but no reason to stop a script: a past event, or an early sign.
    Notice = 0,
    Warning = 1,
    Critical = 2,
}

/// What a finding is about. Alerts and scripts rely on the names, so they never change.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray,
)]
#[strum(serialize_all = "snake_case")]
pub enum Check {
    // Only a survey of all members shows these.
    StatusUnknown,
    EndpointUnreachable,
    SeparateCluster,
    NoQuorum,
    NoTolerance,
    OnlyVoter,
    Alarm,
    MemberUnreachable,
    LinkSlow,
    ClockSkew,
    OlderRelease,
    SettingsDiffer,
    // A member knows these by itself.
    LinkFailing,
    MemberNotServing,
    WalStalled,
    StoreStopped,
    ApplyStalled,
    LeftBehind,
    WritesStalled,
    WalSlow,
    ApplyLag,
    FrequentElections,
    NeedsArbiter,
    MemoryShort,
    DiskLow,
    QuotaLow,
    CertificateExpiring,
    Quarantined,
    WalCorrupted,
    Repaired,
    DataUnconfirmed,
    OtherLineage,
    MembersDiffer,
    MixedMode,
    BackupFailing,
    BackupBehind,
    BackupGap,
    BackupImageOverdue,
    AuditFailing,
    AuditGap,
}

impl Check {
    pub fn all() -> impl Iterator<Item = Self> {
        <Self as strum::VariantArray>::VARIANTS.iter().copied()
    }

    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a member can find it without asking the others, and so exports it as a metric.
    pub fn is_local(self) -> bool {
        self >= Self::LinkFailing
    }

    /// Whether all members would report the same cause.
    fn is_shared(self) -> bool {
        use Check::*;
        matches!(self, WritesStalled | FrequentElections | QuotaLow | MembersDiffer | MixedMode)
            || matches!(self, BackupFailing | BackupBehind | BackupGap)
    }

    pub fn notice(self, text: impl Into<String>) -> Finding {
        Finding { check: self, severity: Severity::Notice, member: None, text: text.into() }
    }

    pub fn warning(self, text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Warning, ..self.notice(text) }
    }

    pub fn critical(self, text: impl Into<String>) -> Finding {
        Finding { severity: Severity::Critical, ..self.notice(text) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub check: Check,
    pub severity: Severity,
    /// The ID of the member that needs attention. `None` for the cluster as a whole.
    pub member: Option<u64>,
    /// The cause and the next step. It may contain user names and error messages.
    pub text: String,
}

impl Finding {
    #[must_use]
    pub fn about(self, member: u64) -> Self {
        Self { member: Some(member), ..self }
    }
}

/// Everything that needs attention, the most severe first.
pub fn findings(survey: &ClusterSurvey) -> Vec<Finding> {
    let mut found = Vec::from_iter(survey.alarms.iter().map(|name| of_alarm(name)));
    found.extend(of_members(survey));
    found.extend(of_quorum(survey));

    let older = labels(survey.members.iter().filter(|member| runs_older_release(member)));
    if !older.is_empty() {
        found.push(Check::OlderRelease.warning(format!(
            "only basic checks are possible for members that run etcd or an older release: {older}"
        )));
    }
    found.extend(mismatched_settings(survey));

    sort(&mut found);
    found
}

/// The most severe first. Otherwise causes stay before their consequences.
pub fn sort(found: &mut [Finding]) {
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
}

fn of_alarm(name: &str) -> Finding {
    let advice = if name == "NOSPACE" {
        "The storage quota is full. Find what uses it with `drystone ctl du`, delete keys, then \
         run `drystone ctl compaction REVISION`. With etcd, also run `defrag` and `alarm disarm`"
    } else {
        "Find the affected member with `drystone ctl alarm list`, replace it, then run `alarm \
         disarm`"
    };
    Check::Alarm.critical(format!("the {name} alarm is blocking writes. {advice}"))
}

/// What the members and their links report, with each cause only once.
fn of_members(survey: &ClusterSurvey) -> Vec<Finding> {
    // The leader knows the most about the causes that all members share.
    let mut members = Vec::from_iter(&survey.members);
    members.sort_by_key(|member| (!is_leader(member), &member.name));
    let mut found = links::findings(survey);
    found.extend(members.into_iter().flat_map(of_member));

    let all = BTreeSet::from_iter(found.iter().map(|it| (it.check, it.member)));
    let has = |check| all.iter().any(|it| it.0 == check);
    let is_cluster_down = !has_quorum(survey) || has(Check::WritesStalled);
    let mut shared = BTreeSet::new();
    found.retain(|finding| {
        let also_has = |check| all.contains(&(check, finding.member));
        let member = survey.members.iter().find(|it| Some(it.id) == finding.member);
        let only_waits =
            member.and_then(|it| it.report.as_ref()).is_some_and(|it| it.problem.is_empty());
        let is_symptom = match finding.check {
            Check::MemberNotServing => {
                only_waits && (is_cluster_down || also_has(Check::LinkFailing))
            }
            Check::LeftBehind => also_has(Check::LinkFailing),
            Check::WalSlow => also_has(Check::WalStalled),
            Check::BackupFailing => has(Check::BackupBehind),
            Check::QuotaLow => survey.alarms.iter().any(|it| it == "NOSPACE"),
            _ => false,
        };
        !is_symptom && (!finding.check.is_shared() || shared.insert(finding.check))
    });
    found
}

fn of_quorum(survey: &ClusterSurvey) -> Option<Finding> {
    let voters = Vec::from_iter(voters(survey));
    if !has_quorum(survey) {
        let responding = voters.iter().filter(|it| it.report.is_some()).count();
        // A member that is cut off sees the same as the last survivor. Recovering it would split the cluster.
        let advice = if responding > voters.len() / 2 {
            "A majority is running, so check their disks and the network between them"
        } else {
            "Start the missing members. If they are running, this side is cut off from them. Only \
             if they are permanently lost, run `drystone utl recover --data-dir DIR` on a \
             surviving member"
        };
        return Some(Check::NoQuorum.critical(format!(
            "the cluster has no quorum. {responding} of {} voters responded. {advice}",
            voters.len()
        )));
    }

    let [alone] = voters[..] else {
        let text = "the cluster can lose quorum if one more member fails";
        return (failures_tolerated(survey) == 0).then(|| Check::NoTolerance.warning(text));
    };
    details(alone).filter(|it| it.was_recovered)?;
    let how = how_to_add(survey, !survey.former_members.is_empty())
        .map_or(" with `drystone ctl member replace`".to_owned(), |how| format!(" ({how})"));
    let text = format!(
        "{0} has been the only voter since its recovery: bring the other members back{how}. To \
         keep a single-member cluster, restart {0}",
        label(alone)
    );
    Some(Check::OnlyVoter.warning(text).about(alone.id))
}

/// The leader's figure, because the others check the backup only now and then. `None` without a continuous backup.
pub fn backup_age_seconds(survey: &ClusterSurvey) -> Option<u64> {
    let ages = survey
        .members
        .iter()
        .filter_map(|it| Some((is_leader(it), details(it)?.backup_age_seconds?)));
    ages.max().map(|(_, seconds)| seconds)
}

/// Compares clients that send many small requests with those that send few large ones.
pub fn weight(load: &ClientLoad) -> u64 {
    load.calls_per_second.saturating_add(load.bytes_per_second / BYTES_PER_CALL)
}

/// Such as `user app at 10.0.0.7 (Put, 950 requests and 1.2 MB per second)`. A busy client is not a problem, but it is
/// the first suspect when the cluster is slow.
pub fn busiest_client(survey: &ClusterSurvey) -> Option<String> {
    let mut sums = BTreeMap::<_, ClientLoad>::new();
    for load in survey.members.iter().filter_map(details).flat_map(|it| &it.busiest_client) {
        let sum = sums.entry((&load.client, &load.method)).or_default();
        sum.calls_per_second += load.calls_per_second;
        sum.bytes_per_second += load.bytes_per_second;
    }

    let ((client, method), sum) = sums.into_iter().max_by_key(|(_, sum)| weight(sum))?;
    let (calls, bytes) = (sum.calls_per_second, drystone_go::format_bytes(sum.bytes_per_second));
    let text = format!("{client} ({method}, {calls} requests and {bytes} per second)");
    (weight(&sum) >= BUSY_WEIGHT_MIN).then(|| printable(&text))
}

fn mismatched_settings(survey: &ClusterSurvey) -> impl Iterator<Item = Finding> {
    let flags = BTreeSet::from_iter(
        survey.members.iter().filter_map(details).flat_map(|it| it.settings.keys()),
    );
    flags.into_iter().filter_map(|flag| {
        let mut by_value = BTreeMap::<_, Vec<&Member>>::new();
        for member in &survey.members {
            if let Some(value) = details(member).and_then(|it| it.settings.get(flag)) {
                by_value.entry(value).or_default().push(member);
            }
        }

        let groups = Vec::from_iter(
            by_value.into_iter().map(|(value, members)| format!("{value} on {}", labels(members))),
        );
        let text = format!("--{flag} differs between members: {}", groups.join("; "));
        (groups.len() > 1).then(|| Check::SettingsDiffer.warning(text))
    })
}

/// Such as `450ms` or `4m58s`.
pub fn format_ms(ms: u64) -> String {
    let rounded = if ms < 1_000 { ms } else { ms - ms % 1_000 };
    drystone_go::format_duration(Duration::from_millis(rounded))
}

/// Text from another member, which must not break the line or control the terminal.
fn printable(error: &str) -> String {
    error.trim_end_matches('.').replace(char::is_control, " ")
}
