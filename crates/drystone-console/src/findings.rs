//! Shows the findings of `cluster status`. The console has no rules of its own.

use crate::health::{Health, Presence};
use crate::parts::with_commands;
use drystone_admin::findings::{Check, Finding, Severity, findings, of_quota, sort};
use drystone_admin::quorum::{failures_tolerated, has_quorum};
use drystone_api::adminpb::{self as pb, ClusterSurvey};
use drystone_client::ErrorKind;
use drystone_inspect::{Member, report_by_etcd_api};
use futures::future::join_all;
use maud::{Markup, html};
use std::time::Duration;

const READ_MAX: Duration = Duration::from_millis(drystone_admin::survey::RESPONSE_MS_MAX);

/// What is wrong, the most severe first.
pub(crate) struct Diagnosis {
    pub(crate) findings: Vec<Finding>,
    /// `None` if that is unknown, or there is no quorum.
    pub(crate) failures_tolerated: Option<usize>,
}

impl Diagnosis {
    pub(crate) async fn of(health: &Health) -> Self {
        let mut own = match &health.survey {
            Some(survey) => Self {
                findings: findings(survey),
                failures_tolerated: has_quorum(survey).then(|| failures_tolerated(survey)),
            },
            None => Self::basic(health).await,
        };

        let is_explained =
            |member: &&Member| own.findings.iter().any(|it| it.member == Some(member.id));
        let others = health.members.iter().filter(|it| !is_explained(it));
        let unreachable = Vec::from_iter(others.filter_map(without_status));
        own.findings.extend(unreachable);
        sort(&mut own.findings);
        own
    }

    /// The same rules, applied to what any user can learn through etcd's API.
    async fn basic(health: &Health) -> Self {
        let is_unknown = |it: &Member| it.reached.is_err() && health.presence(it) != Presence::Down;
        let describe = async |member: &Member| {
            let (report, error) = match &member.reached {
                Ok(reached) => {
                    let mut status = reached.status.clone();
                    status.errors.retain(|error| !error.contains("alarm:"));
                    let report =
                        report_by_etcd_api(&reached.client, status, member.is_learner, READ_MAX);
                    (Some(report.await), String::new())
                }
                Err(error) => (None, error.to_string()),
            };
            let (id, name, is_learner) = (member.id, member.name.clone(), member.is_learner);
            let client_urls = vec![String::new()];
            pb::Member { id, name, is_learner, client_urls, report, error, ..Default::default() }
        };
        let has_alarm = |name: &&str| {
            health.statuses().any(|(_, it)| it.errors.iter().any(|error| error.contains(name)))
        };
        let survey = ClusterSurvey {
            members: join_all(Vec::from_iter(health.members.iter().map(describe))).await,
            alarms: ["NOSPACE", "CORRUPT"].into_iter().filter(has_alarm).map(Into::into).collect(),
            ..ClusterSurvey::default()
        };

        // A member that only the console cannot see proves nothing.
        let unknown = Vec::from_iter(health.members.iter().filter(|it| is_unknown(it)));
        let mut found = findings(&survey);
        found.retain(|finding| match finding.check {
            Check::OlderRelease => false,
            Check::NoTolerance => unknown.is_empty(),
            Check::NoQuorum => health.statuses().next().is_some(),
            _ => unknown.iter().all(|it| finding.member != Some(it.id)),
        });
        let quotas = health.statuses().filter_map(|(member, status)| {
            let (used_bytes, quota_bytes) = health.quota_use(member.id, status)?;
            of_quota(&member.name, used_bytes, quota_bytes).filter(|_| survey.alarms.is_empty())
        });
        found.extend(quotas.take(1));
        if health.members.iter().any(|it| health.is_drystone(it.id) == Some(true)) {
            found.push(Check::StatusUnknown.notice(
                "only basic checks are possible. Disks, links, certificates and the backup need \
                 the monitor privilege",
            ));
        }

        let is_known = unknown.is_empty() && has_quorum(&survey);
        let failures_tolerated = is_known.then(|| failures_tolerated(&survey));
        Self { findings: found, failures_tolerated }
    }
}

fn without_status(member: &Member) -> Option<Finding> {
    let (name, error) = (&member.name, member.reached.as_ref().err()?);
    let finding = if error.kind() == ErrorKind::Denied {
        Check::StatusUnknown
            .notice(format!("{name} denied access to its status. That requires root"))
    } else {
        Check::EndpointUnreachable.notice(format!(
            "{name} is unreachable from the console. To see its status and metrics, add its \
             address to `--endpoints`. Error: {error}"
        ))
    };
    Some(finding.about(member.id))
}

pub(crate) fn tone(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "bad",
        Severity::Warning => "warn",
        Severity::Notice => "info",
    }
}

pub(crate) fn show(finding: &Finding) -> Markup {
    let text =
        finding.text.strip_prefix("the ").map_or(finding.text.clone(), |it| format!("The {it}"));
    let (cause, advice) = text.split_once(". ").unwrap_or((&text, ""));
    let more = match finding.check {
        Check::NoQuorum => Some(("help#quorum", "Recover from permanent quorum loss")),
        Check::MemberUnreachable | Check::Quarantined => Some(("help#replace", "Replace a member")),
        Check::Alarm | Check::QuotaLow => Some(("space", "See what is using the space")),
        Check::MemoryShort | Check::ApplyLag => Some(("load", "See which clients cause the load")),
        _ => None,
    };
    html! {
        .notice.(tone(finding.severity)) {
            strong { (with_commands(cause)) }
            p {
                @if !advice.is_empty() { (with_commands(advice)) ". " }
                @if let Some((address, text)) = more { a href=(address) { (text) } " " }
                code { (finding.check.name()) }
            }
        }
    }
}
