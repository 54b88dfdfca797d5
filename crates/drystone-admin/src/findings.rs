//! What `cluster status` reports as wrong.

use crate::quorum::{failures_tolerated, has_quorum};
use crate::replace::how_to_add;
use crate::survey::{details, label, labels, problem, runs_older_release, voters};
use drystone_api::adminpb::{ClusterSurvey, Details, Member};
use std::collections::{BTreeMap, BTreeSet};

const DAY_SECONDS: i64 = 24 * 60 * 60;
const CERTIFICATE_DAYS_MIN: i64 = 14;
const BACKUP_AGE_SECONDS_MAX: u64 = 15 * 60;

/// The number is the exit code, as for monitoring plugins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Warning = 1,
    Critical = 2,
}

pub type Finding = (Severity, String);

/// Everything that needs attention, the most severe first.
pub fn findings(survey: &ClusterSurvey) -> Vec<Finding> {
    let mut found = Vec::new();
    if !has_quorum(survey) {
        let text = "the cluster has no quorum. Start the missing members. If they are \
                    permanently lost, run `drystone utl recover --data-dir DIR` on a surviving \
                    member";
        found.push((Severity::Critical, text.to_owned()));
    } else if voters(survey).count() > 1 && failures_tolerated(survey) == 0 {
        found.push(warning("the cluster can lose quorum if one more member fails".to_owned()));
    } else if let [alone] = Vec::from_iter(voters(survey))[..]
        && details(alone).is_some_and(|it| it.was_recovered)
    {
        let how = how_to_add(survey, !survey.former_members.is_empty())
            .map_or(" with `drystone ctl member replace`".to_owned(), |how| format!(" ({how})"));
        found.push(warning(format!(
            "{0} has been the only voter since its recovery: bring the other members \
             back{how}. To keep a single-member cluster, restart {0}",
            label(alone)
        )));
    }
    for alarm in &survey.alarms {
        found.push((
            Severity::Critical,
            format!("the {alarm} alarm is blocking writes: see `drystone ctl alarm list`"),
        ));
    }

    for member in &survey.members {
        if let Some(problem) = problem(member) {
            let cause =
                if member.error.is_empty() { String::new() } else { format!(": {}", member.error) };
            found.push(warning(format!("{} is {problem}{cause}", label(member))));
        }
        if let Some(details) = details(member) {
            check_resources(&label(member), details, &mut found);
        }
    }

    if let Some(age) = backup_age_seconds(survey).filter(|age| *age > BACKUP_AGE_SECONDS_MAX) {
        let text = format!("the backup is {} minutes behind: check the leader's log", age / 60);
        found.push(warning(text));
    }
    let older = labels(survey.members.iter().filter(|member| runs_older_release(member)));
    if !older.is_empty() {
        found.push(warning(format!(
            "only basic checks are possible for members that run etcd or an older release: {older}"
        )));
    }
    found.extend(mismatched_settings(survey).map(warning));

    found.sort_by_key(|(severity, _)| std::cmp::Reverse(*severity));
    found
}

fn warning(text: String) -> Finding {
    (Severity::Warning, text)
}

fn check_resources(name: &str, details: &Details, found: &mut Vec<Finding>) {
    for (purpose, seconds) in &details.certificate_seconds_left {
        let days = seconds / DAY_SECONDS;
        if *seconds <= 0 {
            // A bundle may have an old CA that nothing uses.
            let severity =
                if purpose.ends_with(" ca") { Severity::Warning } else { Severity::Critical };
            found.push((severity, format!("the {purpose} of {name} has expired: renew it")));
        } else if days < CERTIFICATE_DAYS_MIN {
            let text = format!("the {purpose} of {name} expires in {days} days: renew it");
            found.push(warning(text));
        }
    }

    if details.quota_bytes > 0 && details.used_bytes > details.quota_bytes / 10 * 9 {
        found.push(warning(format!(
            "{name} is using over 90% of its storage quota: compact the history, or raise \
             --quota-backend-bytes"
        )));
    }
    if details.free_bytes == 0 {
        found.push(warning(format!(
            "the disk on {name} is nearly full: check its free space and its free inodes"
        )));
    }
}

/// The worst that any member reports. `None` without a continuous backup.
pub fn backup_age_seconds(survey: &ClusterSurvey) -> Option<u64> {
    survey.members.iter().filter_map(|member| details(member)?.backup_age_seconds).max()
}

fn mismatched_settings(survey: &ClusterSurvey) -> impl Iterator<Item = String> {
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
        (groups.len() > 1)
            .then(|| format!("--{flag} differs between members: {}", groups.join("; ")))
    })
}
