//! Which members the cluster can do without.
//!
//! An idle member shows nothing about its disk. So whoever acts on one of these decisions first commits an entry, and
//! then takes the survey. A member applies only entries that it has synced, so it is current only if its disk works.
//! The entry lists the alarms, which changes nothing in etcd or in any release. Mere reports commit nothing.

use crate::survey::{details, is_current, label, problem, surveyor, voters};
use drystone_api::adminpb::{ClusterSurvey, Member};

/// The error of a link whose probes get no response. It is a text, because a surveyor that runs 0.5 passes that on.
pub const UNANSWERED_PROBES: &str = "probes get no response in time, because the path drops large \
                                     packets (MTU) or the peer URL does not lead to the member";

const SPLIT: &str = "the other voters cannot reach each other, or not in time, so the cluster could lose \
                     quorum. Check their peer URLs, DNS, and whether large packets pass between them";

/// The size of a quorum.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Whether any member has just completed a linearizable read.
pub fn has_quorum(survey: &ClusterSurvey) -> bool {
    survey.members.iter().any(is_current)
}

/// How many more voters can fail, whichever they are, without a loss of quorum.
pub fn failures_tolerated(survey: &ClusterSurvey) -> usize {
    let needed = majority(voters(survey).count());
    let worst = voters(survey).map(|voter| healthy_group(survey, voter.id)).min().unwrap_or(0);
    (worst + 1).saturating_sub(needed)
}

/// Succeeds if the other voters have a quorum among themselves.
pub fn can_stop(survey: &ClusterSurvey, member: &Member) -> Result<(), String> {
    if !member.is_learner {
        require_others(survey, member, majority(voters(survey).count()))?;
    }

    // It may not know of a promotion or a removal. But a member that is behind is not counted on itself.
    match surveyor(survey).filter(|it| !is_current(it) && it.id != member.id) {
        Some(behind) => Err(format!(
            "{} is not up to date, so its member list may be old. Ask a member that has a leader",
            label(behind)
        )),
        None => Ok(()),
    }
}

/// Succeeds if `needed` voters besides `member` are healthy and connected.
pub(crate) fn require_others(
    survey: &ClusterSurvey,
    member: &Member,
    needed: usize,
) -> Result<(), String> {
    if healthy_group(survey, member.id) >= needed {
        return Ok(());
    }

    let others = Vec::from_iter(other_voters(survey, member.id));
    Err(if others.len() < needed {
        "a cluster with fewer than three voters needs all of them for a quorum. Add members before \
         you stop this member"
            .to_owned()
    } else if others.iter().all(|it| problem(it).is_none()) {
        SPLIT.to_owned()
    } else {
        explain_problems(&others)
    })
}

fn explain_problems(members: &[&Member]) -> String {
    let problems =
        members.iter().filter_map(|it| Some(format!("{} is {}", label(it), problem(it)?)));
    format!(
        "{}, so the cluster would have no quorum. `drystone ctl cluster status` shows the cause",
        Vec::from_iter(problems).join(" and ")
    )
}

fn other_voters(survey: &ClusterSurvey, absent: u64) -> impl Iterator<Item = &Member> {
    voters(survey).filter(move |voter| voter.id != absent)
}

/// The most healthy voters that one of them could lead without `absent`.
fn healthy_group(survey: &ClusterSurvey, absent: u64) -> usize {
    let healthy = other_voters(survey, absent).filter(|voter| problem(voter).is_none());
    largest_group(&Vec::from_iter(healthy), calls)
}

fn calls(from: &Member, to: &Member) -> Option<bool> {
    // One end's word is enough, because etcd and Drystone 0.5 send only small probes.
    let loses_probes = |from: &Member, to: &Member| {
        let mut links = details(from).into_iter().flat_map(|it| &it.links);
        links.any(|link| link.to == to.id && link.error == UNANSWERED_PROBES)
    };
    if loses_probes(from, to) || loses_probes(to, from) {
        return Some(false);
    }
    details(from).map(|it| it.reachable.contains(&to.id))
}

/// The most of `members` that one of them could lead. Raft works if either end of a link can call the other.
///
/// `calls` is `None` for a member that does not report its connections, such as etcd. Only a link between two of those
/// is assumed.
pub fn largest_group<T: Copy>(members: &[T], calls: impl Fn(T, T) -> Option<bool>) -> usize {
    let is_linked = |a, b| calls(a, b).max(calls(b, a)).unwrap_or(true);
    let group = |(at, leader): (usize, &T)| {
        let all = members.iter().enumerate();
        all.filter(|(other, member)| *other == at || is_linked(*leader, **member)).count()
    };
    members.iter().enumerate().map(group).max().unwrap_or(0)
}
