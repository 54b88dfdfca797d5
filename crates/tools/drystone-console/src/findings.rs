//! Shows the findings of `cluster status`. The console has no rules of its own.

use crate::health::Health;
use crate::parts::with_commands;
use drystone_admin::findings::{self, Check, Finding, Severity, nearly_used_quota};
use drystone_admin::quorum::{self, has_quorum};
use drystone_admin::survey::is_basic;
use drystone_client::{Error, ErrorKind};
use drystone_inspect::Member;
use maud::{Html, html};

const BASIC: &str = "Only basic checks are possible. The others need the monitor privilege";
const ASK_OPERATOR: &str = "Contact the cluster's operator if this persists";

/// The members that a basic survey misses, although nothing shows that they are down.
fn unseen(health: &Health) -> Vec<u64> {
    let silent = health.members.iter().filter(|it| it.reached.is_err() && !health.is_down(it));
    silent.filter(|_| is_basic(&health.survey)).map(|member| member.id).collect()
}

/// `None` if that is unknown, or there is no quorum.
pub(crate) fn failures_tolerated(health: &Health) -> Option<usize> {
    let is_known = unseen(health).is_empty() && has_quorum(&health.survey);
    is_known.then(|| quorum::failures_tolerated(&health.survey))
}

/// What is wrong, the most severe first.
pub(crate) fn of(health: &Health) -> Vec<Finding> {
    let unseen = unseen(health);
    let mut found = findings::findings(&health.survey);
    found.retain(|finding| match finding.check {
        Check::OlderRelease => !is_basic(&health.survey),
        Check::NoTolerance => unseen.is_empty(),
        Check::NoQuorum => health.statuses().next().is_some(),
        _ => finding.member.is_none_or(|id| !unseen.contains(&id)),
    });

    let notice = |finding| Finding { severity: Severity::Notice, ..finding };
    let is_tenant = health.permissions.is_tenant;
    for member in &health.members {
        let listed = health.survey.members.iter().find(|it| it.id == member.id);
        match &member.reached {
            // A basic survey has no sizes.
            Ok(reached)
                if is_basic(&health.survey)
                    && !is_tenant
                    && found
                        .iter()
                        .all(|it| !matches!(it.check, Check::QuotaLow | Check::Alarm)) =>
            {
                let used = health.quota_use(member.id, &reached.status);
                let quota = used.and_then(|(used, quota)| nearly_used_quota(used, quota));
                found.extend(quota.map(|quota| Check::QuotaLow.found(listed, quota)));
            }
            Err(error) if found.iter().all(|it| it.member != Some(member.id)) => {
                let check = if unseen.contains(&member.id) {
                    Check::StatusUnknown
                } else {
                    Check::EndpointUnreachable
                };
                found.push(notice(check.found(listed, why_no_status(health, member, error))));
            }
            _ => {}
        }
    }

    if !health.is_for_operator() {
        for finding in &mut found {
            finding.text = format!("{}. {ASK_OPERATOR}", cause_and_advice(&finding.text).0);
        }
    }
    if is_tenant {
        found.extend(of_tenant_quota(health));
    }
    if is_basic(&health.survey)
        && health.members.iter().any(|it| health.is_drystone(it.id) == Some(true))
    {
        found.push(notice(Check::StatusUnknown.found(None, BASIC)));
    }

    findings::sort(&mut found);
    found
}

fn of_tenant_quota(health: &Health) -> Option<Finding> {
    let uses = health.statuses().filter_map(|(member, it)| health.quota_use(member.id, it));
    let (used, quota) = uses.max()?;
    let quota = nearly_used_quota(used, quota)?;
    let text = format!(
        "Your keys and their history use over 90% of your quota of {quota}. History is compacted \
         when a write needs the room. If writes fail, delete keys, or ask the cluster's operator \
         to raise your quota"
    );
    Some(Finding { text, ..Check::QuotaLow.found(None, "") })
}

fn cause_and_advice(text: &str) -> (&str, &str) {
    text.split_once(". ").unwrap_or((text, ""))
}

fn why_no_status(health: &Health, member: &Member, error: &Error) -> String {
    let name = &member.name;
    if error.kind() == ErrorKind::Denied {
        return format!("{name} denied access to its status. That requires root");
    }

    let peers = if health.is_seen_by_peers(member) { ", but its peers reach it" } else { "" };
    let cause = if error.is_deadline() { "it did not respond in time" } else { &error.to_string() };
    let advice = if health.is_endpoint(member) {
        "Check that it is running, and check the network in between"
    } else {
        "To see its status and metrics, add its address to `--endpoints`"
    };
    format!("{name} is unreachable from the console{peers}. {advice}. Error: {cause}")
}

pub(crate) fn tone(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "bad",
        Severity::Warning => "warn",
        Severity::Notice => "info",
    }
}

pub(crate) fn show(health: &Health, finding: &Finding) -> Html {
    let text =
        finding.text.strip_prefix("the ").map_or(finding.text.clone(), |it| format!("The {it}"));
    let (cause, advice) = cause_and_advice(&text);
    let more = match finding.check {
        Check::Alarm | Check::QuotaLow => Some(("space", "See what is using the space")),
        _ if health.permissions.is_restricted => None,
        Check::NoQuorum => Some(("help#quorum", "Recover from permanent quorum loss")),
        Check::MemberUnreachable | Check::Quarantined => Some(("help#replace", "Replace a member")),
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
