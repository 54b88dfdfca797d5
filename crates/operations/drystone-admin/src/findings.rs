//! The one place that decides what is wrong with a cluster. Members only report facts.
//!
//! `cluster status`, the console, `utl doctor` and the metric `drystone_finding` all show these findings. Each
//! [`Check`] has an entry in `docs/operate/runbook.md`.

mod checks;
mod links;
mod member;
#[cfg(test)]
mod tests;

pub use checks::{Check, Finding, Scope, Severity};
pub use links::is_failing;
pub use member::{nearly_used_quota, of_member};

use crate::quorum::{failures_tolerated, has_quorum};
use crate::replace::how_to_add;
use crate::survey::{
    details, is_basic, is_leader, is_waiting_for_disk, labels, runs_older_release, voters,
};
use drystone_api::adminpb::{ClusterSurvey, Member};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Shorter stalls and link failures are normal during an election or a restart.
const LASTING_MS: u64 = 5_000;
/// So many bytes cost about as much as one more request.
const BYTES_PER_CALL: u64 = 4 << 10;
const BUSY_WEIGHT_MIN: u64 = 50;
/// The major and minor version of the previous release. Rolling upgrades are supported from there.
const PREVIOUS_RELEASE: (u32, u32) = (0, 5);

/// Everything that needs attention, the most severe first.
pub fn findings(survey: &ClusterSurvey) -> Vec<Finding> {
    let mut found = Vec::from_iter(survey.alarms.iter().map(|name| of_alarm(survey, name)));
    found.extend(of_members(survey));
    found.extend(of_quorum(survey));

    let older = labels(survey.members.iter().filter(|member| runs_older_release(member)));
    found.extend((!older.is_empty()).then(|| Check::OlderRelease.found(None, older)));
    found.extend(survey.members.iter().filter_map(unsupported_upgrade));
    found.extend(mismatched_settings(survey));

    sort(&mut found);
    found
}

/// The most severe first. Otherwise causes stay before their consequences.
pub fn sort(found: &mut [Finding]) {
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
}

fn of_alarm(survey: &ClusterSurvey, name: &str) -> Finding {
    let has_etcd = survey.members.iter().any(runs_older_release);
    let disarm = if has_etcd { ". With etcd, also run `defrag` and `alarm disarm`" } else { "" };
    let advice = match name {
        "NOSPACE" => &format!(
            "The quota is full: see `drystone ctl du`, delete keys, and run `compaction REV`{disarm}"
        ),
        _ => "Replace the member that `drystone ctl alarm list` names, then run `alarm disarm`",
    };
    Check::Alarm.found(None, format!("the {name} alarm is blocking writes. {advice}"))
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
        let report = member.and_then(|member| member.report.as_ref());
        let only_waits =
            report.is_some_and(|report| report.problem.is_empty() && !is_waiting_for_disk(report));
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
        !is_symptom && (finding.check.scope() != Scope::Shared || shared.insert(finding.check))
    });
    found
}

/// Such a member is only reported. Refusing it could cost the cluster its quorum.
fn unsupported_upgrade(member: &Member) -> Option<Finding> {
    // A report without details may have etcd's version.
    let version = &member.report.as_ref().filter(|report| report.details.is_some())?.version;
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().ok());
    let release = (numbers.next()??, numbers.next()??);
    (release < PREVIOUS_RELEASE).then(|| Check::UnsupportedUpgrade.found(Some(member), version))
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
        let observed = format!("{responding} of {} voters responded. {advice}", voters.len());
        return Some(Check::NoQuorum.found(None, observed));
    }

    let [alone] = voters[..] else {
        return (failures_tolerated(survey) == 0).then(|| Check::NoTolerance.found(None, ""));
    };
    details(alone).filter(|it| it.was_recovered)?;
    let how = how_to_add(survey, !survey.former_members.is_empty())
        .map_or(" with `drystone ctl member replace`".to_owned(), |how| format!(" ({how})"));
    Some(Check::OnlyVoter.found(Some(alone), how))
}

/// The leader's figure, because the others check the backup only now and then. `None` without a continuous backup.
pub fn backup_age_seconds(survey: &ClusterSurvey) -> Option<u64> {
    let ages = survey
        .members
        .iter()
        .filter_map(|it| Some((is_leader(it), details(it)?.backup_age_seconds?)));
    ages.max().map(|(_, seconds)| seconds)
}

/// How far the continuous backup is behind, or that it is off or unknown.
pub fn describe_backup(survey: &ClusterSurvey) -> String {
    let without = if is_basic(survey) { "unknown" } else { "off" };
    backup_age_seconds(survey).map_or(without.to_owned(), |seconds| format!("{seconds}s behind"))
}

/// Such as `user app at 10.0.0.7 (Put, 950 requests and 1.2 MB per second)`. A busy client is not a problem, but it is
/// the first suspect when the cluster is slow.
pub fn busiest_client(survey: &ClusterSurvey) -> Option<String> {
    let mut sums = BTreeMap::<_, (u64, u64)>::new();
    for load in survey.members.iter().filter_map(details).flat_map(|it| &it.clients) {
        let (calls, bytes) = sums.entry((&load.user, &load.host, &load.method)).or_default();
        (*calls, *bytes) = (*calls + load.calls_per_second, *bytes + load.bytes_per_second);
    }

    let weight = |(calls, bytes): &(u64, u64)| calls + bytes / BYTES_PER_CALL;
    let busy = sums.into_iter().filter(|(_, sum)| weight(sum) >= BUSY_WEIGHT_MIN);
    let ((user, host, method), (calls, bytes)) = busy.max_by_key(|(_, sum)| weight(sum))?;
    let user = if user.is_empty() { String::new() } else { format!("user {user} at ") };
    let bytes = drystone_go::format_bytes(bytes);
    let text = format!("{user}{host} ({method}, {calls} requests and {bytes} per second)");
    Some(drystone_common::text::escape(text.as_bytes()))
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
        (groups.len() > 1).then(|| Check::SettingsDiffer.found(None, text))
    })
}

/// Such as `450ms` or `4m58s`.
pub fn format_ms(ms: u64) -> String {
    let rounded = if ms < 1_000 { ms } else { ms - ms % 1_000 };
    drystone_go::format_duration(Duration::from_millis(rounded))
}
