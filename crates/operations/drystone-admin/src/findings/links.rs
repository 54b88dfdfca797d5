//! The findings that follow from what the members report about each other.

use super::{Check, Finding, LASTING_MS, format_ms};
use crate::survey::{details, label, labels, last_contact_ms, problem};
use drystone_api::adminpb::{ClusterSurvey, Link, Member};

/// etcd's limit.
const CLOCK_SKEW_MS_MAX: u64 = 1_000;
/// A link is slow if fewer round trips than this fit into the election timeout.
const ROUND_TRIPS_PER_ELECTION: u64 = 5;

/// One direction between two members, as the caller sees it.
#[derive(Clone, Copy)]
struct Edge<'a> {
    from: &'a Member,
    to: &'a Member,
    link: &'a Link,
}

impl Edge<'_> {
    fn touches(&self, member: &Member) -> bool {
        [self.from.id, self.to.id].contains(&member.id)
    }
}

/// Whether the link has been failing for longer than an election or a restart takes.
pub fn is_failing(link: &Link) -> bool {
    link.failing_ms >= LASTING_MS
}

pub(super) fn findings(survey: &ClusterSurvey) -> Vec<Finding> {
    let silent = survey.members.iter().filter(|member| member.report.is_none());
    let mut found = Vec::from_iter(silent.map(|member| of_silent_member(survey, member)));

    for (member, others, Edge { from, to, link }) in blame(survey, is_failing) {
        let is_leaderless = member.report.as_ref().is_some_and(|it| it.leader == 0);
        let state = if is_leaderless { "is cut off from" } else { "has failing links with" };
        let call = format!("{} has been unable to call {}", label(from), to.peer_urls.join(","));
        let (time, error) = (format_ms(link.failing_ms), &link.error);
        let observed = format!("{state} {others}. {call} for {time}: {error}");
        found.push(Check::LinkFailing.found(Some(member), observed));
    }
    for (member, others, edge) in blame(survey, |it| it.clock_skew_ms > CLOCK_SKEW_MS_MAX) {
        let observed = format!("that of {others} by {}", format_ms(edge.link.clock_skew_ms));
        found.push(Check::ClockSkew.found(Some(member), observed));
    }

    let timeouts =
        survey.members.iter().filter_map(|it| details(it)?.settings.get("election-timeout"));
    let timeout_ms = timeouts.filter_map(|it| it.parse::<u64>().ok()).min().unwrap_or(u64::MAX);
    let ms_max = timeout_ms / ROUND_TRIPS_PER_ELECTION;
    let is_slow = |link: &Link| link.failing_ms == 0 && link.round_trip_ms > ms_max;
    for (member, others, edge) in blame(survey, is_slow) {
        let observed = format!("{others} takes {}", format_ms(edge.link.round_trip_ms));
        found.push(Check::LinkSlow.found(Some(member), observed));
    }
    found
}

fn of_silent_member(survey: &ClusterSurvey, member: &Member) -> Finding {
    let separator = if member.error.is_empty() { "" } else { ": " };
    let state = format!("{}{separator}{}", problem(member).unwrap_or_default(), member.error);

    // A member that has just stopped was heard a moment ago too, but its links have not been failing for long.
    let mut links = survey.members.iter().filter_map(details).flat_map(|it| &it.links);
    let is_running = links.any(|link| link.to == member.id && is_failing(link))
        && last_contact_ms(survey, member.id).is_some_and(|ms| ms < LASTING_MS / 2);
    let (check, observed) = if member.runs_apart {
        (Check::MemberUnreachable, state)
    } else if is_running {
        (Check::LinkFailing, format!("calls the other members, but is {state}"))
    } else {
        (Check::MemberUnreachable, format!("{state}. Start it, or check its machine and network"))
    };
    check.found(Some(member), observed)
}

/// Of the bad links between members that have responded: the member that most of them share, the names of its peers,
/// and one of those links. Then the same for the rest.
fn blame(
    survey: &ClusterSurvey,
    is_bad: impl Fn(&Link) -> bool,
) -> Vec<(&Member, String, Edge<'_>)> {
    let mut edges = Vec::<Edge<'_>>::new();
    for from in &survey.members {
        for link in details(from).into_iter().flat_map(|it| &it.links).filter(|it| is_bad(it)) {
            let to = survey.members.iter().find(|it| it.id == link.to && it.report.is_some());
            edges.extend(to.map(|to| Edge { from, to, link }));
        }
    }

    let mut blamed = Vec::new();
    // On a tie, it is the one that suffers. The last of equals wins, which is the one that is called.
    while let Some(member) = edges.iter().flat_map(|edge| [edge.from, edge.to]).max_by_key(|it| {
        (edges.iter().filter(|edge| edge.touches(it)).count(), problem(it).is_some())
    }) {
        let own = Vec::from_iter(edges.extract_if(.., |edge| edge.touches(member)));
        let is_peer = |it: &&Member| it.id != member.id && own.iter().any(|edge| edge.touches(it));
        let example = own.iter().find(|edge| edge.to.id == member.id).unwrap_or(&own[0]);
        blamed.push((member, labels(survey.members.iter().filter(is_peer)), *example));
    }
    blamed
}
