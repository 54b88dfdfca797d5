//! Which members the cluster can do without.

use crate::survey::{details, is_current, label, problem, surveyor, voters};
use drystone_api::adminpb::{ClusterSurvey, Member};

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
    let worst = voters(survey).map(|voter| largest_group(survey, voter)).min().unwrap_or(0);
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
    if largest_group(survey, member) >= needed {
        return Ok(());
    }

    let others = Vec::from_iter(voters(survey).filter(|voter| voter.id != member.id));
    let problems = Vec::from_iter(
        others.iter().filter_map(|it| Some(format!("{} is {}", label(it), problem(it)?))),
    );
    Err(if others.len() < needed {
        "a cluster with fewer than three voters needs all of them for a quorum. Add members before \
         you stop this member"
            .to_owned()
    } else if problems.is_empty() {
        "the other voters cannot reach each other, so the cluster would lose quorum. Check their peer URLs and DNS".to_owned()
    } else {
        format!(
            "{}, so the cluster would have no quorum. `drystone ctl cluster status` shows the cause",
            problems.join(" and ")
        )
    })
}

/// The most healthy voters that one of them could lead without `absent`.
fn largest_group(survey: &ClusterSurvey, absent: &Member) -> usize {
    let healthy =
        || voters(survey).filter(|voter| voter.id != absent.id && problem(voter).is_none());
    // etcd and Drystone 0.2 do not report their connections, so only a link between two of them is assumed.
    let calls = |from: &Member, to: &Member| details(from).map(|it| it.reachable.contains(&to.id));
    let is_linked = |a: &Member, b: &Member| calls(a, b).max(calls(b, a)).unwrap_or(true);
    let group = |leader: &Member| {
        healthy().filter(|it| it.id == leader.id || is_linked(leader, it)).count()
    };
    healthy().map(group).max().unwrap_or(0)
}
