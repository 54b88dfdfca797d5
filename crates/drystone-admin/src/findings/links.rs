//! The findings that follow from what the members report about each other.

use super::{Check, Finding, LASTING_MS, format_ms, printable};
use crate::survey::{details, label, labels, last_contact_ms, problem};
use drystone_api::adminpb::{ClusterSurvey, Details, Link, Member};

/// etcd's limit.
const CLOCK_SKEW_MS_MAX: u64 = 1_000;
const DEFAULT_ELECTION_TIMEOUT_MS: u64 = 1_000;
/// An election needs several round trips.
const ROUND_TRIPS_PER_ELECTION_MIN: u64 = 5;

/// One direction between two members.
#[derive(Clone, Copy)]
struct Edge<'a> {
    from: &'a Member,
    to: &'a Member,
    link: &'a Link,
}

pub fn failing_links(facts: &Details) -> impl Iterator<Item = &Link> {
    facts.links.iter().filter(|link| link.failing_ms >= LASTING_MS)
}

pub(super) fn findings(survey: &ClusterSurvey) -> Vec<Finding> {
    let silent = survey.members.iter().filter(|member| member.report.is_none());
    let mut found = Vec::from_iter(silent.map(|member| of_silent_member(survey, member)));

    let failing = edges(survey, |facts| failing_links(facts).collect());
    found.extend(blame(failing, |member, others, Edge { from, to, link }| {
        let is_leaderless = member.report.as_ref().is_some_and(|it| it.leader == 0);
        let state = if is_leaderless { "is cut off from" } else { "has failing links with" };
        Check::LinkFailing.warning(format!(
            "{} {state} {others}. {} has been unable to call {} at {} for {}: {}. Check the peer \
             URLs, the peer certificates and the firewalls",
            label(member),
            label(from),
            label(to),
            to.peer_urls.join(","),
            format_ms(link.failing_ms),
            printable(&link.error)
        ))
    }));

    let slow = edges(survey, |facts| {
        let timeout_ms = facts.settings.get("election-timeout").and_then(|it| it.parse().ok());
        let ms_max =
            timeout_ms.unwrap_or(DEFAULT_ELECTION_TIMEOUT_MS) / ROUND_TRIPS_PER_ELECTION_MIN;
        facts.links.iter().filter(|it| it.failing_ms == 0 && it.round_trip_ms > ms_max).collect()
    });
    found.extend(blame(slow, |member, others, edge| {
        Check::LinkSlow.notice(format!(
            "{}: a round trip to {others} takes {}. Check the network and its CPU, or raise \
             --election-timeout",
            label(member),
            format_ms(edge.link.round_trip_ms)
        ))
    }));

    let skewed = edges(survey, |facts| {
        facts.links.iter().filter(|it| it.clock_skew_ms > CLOCK_SKEW_MS_MAX).collect()
    });
    found.extend(blame(skewed, |member, others, edge| {
        Check::ClockSkew.notice(format!(
            "the clock of {} differs from that of {others} by {}. Synchronize the clocks, because \
             they date changes and backups",
            label(member),
            format_ms(edge.link.clock_skew_ms)
        ))
    }));
    found
}

fn of_silent_member(survey: &ClusterSurvey, member: &Member) -> Finding {
    let mut text = format!("{} is {}", label(member), problem(member).unwrap_or_default());
    if !member.error.is_empty() {
        text = format!("{text}: {}", printable(&member.error));
    }

    // A member that has just stopped was heard a moment ago too, but its links have not been failing for long.
    let mut links = survey.members.iter().filter_map(details).flat_map(failing_links);
    let is_running = links.any(|link| link.to == member.id)
        && last_contact_ms(survey, member).is_some_and(|ms| ms < LASTING_MS / 2);
    let finding = if member.runs_apart {
        Check::MemberUnreachable.warning(text)
    } else if is_running {
        Check::LinkFailing.warning(format!(
            "{text}. It is running and calls the other members, so check its peer URL ({}) and its \
             firewall",
            member.peer_urls.join(",")
        ))
    } else {
        Check::MemberUnreachable
            .warning(format!("{text}. Start it, or check its machine and network"))
    };
    finding.about(member.id)
}

/// The selected links between members that have responded.
fn edges(survey: &ClusterSurvey, select: fn(&Details) -> Vec<&Link>) -> Vec<Edge<'_>> {
    let mut edges = Vec::new();
    for from in &survey.members {
        for link in details(from).map(select).unwrap_or_default() {
            let to = survey.members.iter().find(|it| it.id == link.to && it.report.is_some());
            edges.extend(to.map(|to| Edge { from, to, link }));
        }
    }
    edges
}

/// Describes the member that the most edges share, with its peers and one of those edges. Repeats for the rest.
fn blame(
    mut edges: Vec<Edge<'_>>,
    describe: impl Fn(&Member, &str, Edge<'_>) -> Finding,
) -> Vec<Finding> {
    let touches =
        |edge: &Edge<'_>, member: &Member| [edge.from.id, edge.to.id].contains(&member.id);
    let mut found = Vec::new();
    // On a tie, it is the one that suffers. The last of equals wins, which is the one that is called.
    while let Some(member) = edges.iter().flat_map(|edge| [edge.from, edge.to]).max_by_key(|it| {
        (edges.iter().filter(|edge| touches(edge, it)).count(), problem(it).is_some())
    }) {
        let own = Vec::from_iter(edges.extract_if(.., |edge| touches(edge, member)));
        let mut others = Vec::from_iter(own.iter().flat_map(|edge| [edge.from, edge.to]));
        others.retain(|it| it.id != member.id);
        others.sort_by_key(|it| it.id);
        others.dedup_by_key(|it| it.id);

        let example = own.iter().find(|edge| edge.to.id == member.id).unwrap_or(&own[0]);
        found.push(describe(member, &labels(others), *example).about(member.id));
    }
    found
}
