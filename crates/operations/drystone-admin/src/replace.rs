//! `member replace` and `--auto-join`: removes a member, and adds a learner with its name.
//!
//! The learner's ID follows from the old one. So a retry finds its earlier work, and the old member can tell that an
//! operator wants it to start over.

use crate::quorum::{has_quorum, majority, require_others};
use crate::survey::{
    details, find, has_started, has_urls, label, labels, not_found, problem, require_space,
    runs_older_release, voters,
};
use drystone_api::adminpb::{ClusterSurvey, Member};
use drystone_common::text::shell_word;
use drystone_probe::mutant;

/// Adding it again and again visits all even numbers before it repeats one.
const ID_STEP: u64 = 0x9e37_79b9_7f4a_7c16;

/// The ID of the replacement for `old`. Its lowest bit says whether it becomes a voter, because the member list has no
/// other place for that.
pub fn successor(old: u64, votes: bool) -> u64 {
    (old & !1).wrapping_add(ID_STEP) | u64::from(votes)
}

/// Whether a replacement is to be promoted. Its ID records that.
pub fn will_vote(replacement: &Member) -> bool {
    replacement.id & 1 == 1
}

/// Whether `replacement` was added in place of the member `old`.
pub fn succeeds(replacement: &Member, old: u64) -> bool {
    replacement.id == successor(old, will_vote(replacement))
}

/// [`succeeds`], also if replacements in between were removed before they started.
pub fn descends_from(replacement: &Member, old: u64) -> bool {
    const GENERATIONS_MAX: usize = 16;
    std::iter::successors(Some(old), |id| Some(successor(*id, false)))
        .take(GENERATIONS_MAX)
        .any(|id| succeeds(replacement, id))
}

/// Whether this is a replacement that has not started yet. Other learners get their names when they start.
pub fn is_awaited(member: &Member) -> bool {
    member.is_learner && !member.name.is_empty() && !has_started(member)
}

/// The member that an operator means. One that was recently removed counts too.
pub fn resolve<'a>(survey: &'a ClusterSurvey, text: &str) -> Result<&'a Member, String> {
    let former = || {
        survey
            .former_members
            .iter()
            .rev()
            .find_map(|it| find(std::slice::from_ref(it), text).ok()?)
    };
    let advice = || {
        format!(
            "{}. To add a new member, start it with `drystone --join`",
            not_found(&survey.members, text)
        )
    };
    let member = find(&survey.members, text)?.or_else(former).ok_or_else(advice)?;

    // A replacement that is still catching up is the unfinished work of an earlier run.
    let is_unfinished = member.is_learner && will_vote(member) && member.report.is_some();
    let predecessor =
        survey.former_members.iter().find(|old| is_unfinished && succeeds(member, old.id));
    Ok(predecessor.unwrap_or(member))
}

/// The next membership change of a replacement.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Removes the old member.
    Remove,
    /// Adds the replacement.
    AddLearner(Member),
    /// Corrects the address of a replacement that has not started.
    Update(Member),
    /// The replacement has this ID. It asks for its own promotion.
    Done(u64),
}

/// [`next_change`] for an operator, who may name a member that is running.
pub fn next_step(
    survey: &ClusterSurvey,
    old: &Member,
    peer_urls: &[String],
) -> Result<Step, String> {
    if survey.is_mixed {
        return Err(
            "the cluster is in mixed mode. Use `member remove` and `member add` instead, or run \
             `migrate finish` first"
                .to_owned(),
        );
    }
    if !has_quorum(survey) {
        return Err("the cluster has no quorum. Start the missing members, or run `drystone utl \
                    recover` on a surviving member"
            .to_owned());
    }

    let step = next_change(survey, old, peer_urls, None)?;
    let present = survey.members.iter().find(|member| member.id == old.id);
    let Some(present) = present.filter(|_| step == Step::Remove) else { return Ok(step) };

    if runs_older_release(present) {
        return Err(
            "it runs an older release, which cannot rejoin automatically. Upgrade or stop the \
             member first"
                .to_owned(),
        );
    }
    if !present.is_learner && !mutant!("admin.replace_ignores_health") {
        require_others(survey, present, majority(voters(survey).count() - 1))?;
    }
    if peer_urls.is_empty() || has_urls(present, peer_urls) {
        check_room(survey, present)?;
    }
    Ok(step)
}

/// Decides the next step for `old` from the member list alone. Empty `peer_urls` keep the address. A member that
/// replaces itself has already written down its `new_id`.
pub fn next_change(
    survey: &ClusterSurvey,
    old: &Member,
    peer_urls: &[String],
    new_id: Option<u64>,
) -> Result<Step, String> {
    let is_new = |it: &&Member| match new_id {
        Some(id) => it.id == id,
        None => succeeds(it, old.id) || it.id == old.id && is_awaited(it),
    };
    let new = survey.members.iter().find(is_new);
    let peer_urls =
        if peer_urls.is_empty() { &new.unwrap_or(old).peer_urls } else { peer_urls }.to_vec();
    let others = || survey.members.iter().filter(|it| it.id != old.id && !is_new(it));
    check_address(old, &peer_urls, &Vec::from_iter(others()))?;

    if let Some(new) = new {
        return match (has_urls(new, &peer_urls), is_awaited(new)) {
            (true, _) => Ok(Step::Done(new.id)),
            (false, true) => Ok(Step::Update(Member { peer_urls, ..new.clone() })),
            (false, false) => Err(format!(
                "its replacement is already running at {}. Wait for that replacement to finish",
                new.peer_urls.join(",")
            )),
        };
    }

    // Everything that could refuse the addition is checked before the removal.
    let learners = Vec::from_iter(others().filter(|it| it.is_learner));
    if learners.len() as u64 >= survey.max_learners
        && !mutant!("admin.removed_without_room_for_learner")
    {
        return Err(format!(
            "the cluster has no room for another learner (--max-learners is {}). First promote or \
             remove an existing learner ({}), or start it if it is not running",
            survey.max_learners,
            labels(learners)
        ));
    }
    if old.name.is_empty() {
        return Err(
            "it has never started. Start the member, correct its peer URLs with `member update`, \
             or remove it with `member remove`"
                .to_owned(),
        );
    }

    if survey.members.iter().any(|member| member.id == old.id) {
        return Ok(Step::Remove);
    }

    let was_promised_a_vote =
        will_vote(old) && survey.former_members.iter().any(|it| succeeds(old, it.id));
    let id = new_id.unwrap_or(successor(old.id, !old.is_learner || was_promised_a_vote));
    if survey.former_members.iter().any(|former| former.id == id) {
        return Err(format!(
            "it has already been replaced. To replace the member that took its place, specify the \
             name {} instead of an ID",
            label(old)
        ));
    }

    // A name says that the ID encodes the role. A learner with an arbitrary ID gets none.
    let learner = Member { id, peer_urls, is_learner: true, ..Member::default() };
    let name = if succeeds(&learner, old.id) { old.name.clone() } else { String::new() };
    Ok(Step::AddLearner(Member { name, ..learner }))
}

/// The flags with which a member finds its cluster. With its usual settings alone, a first member that hears from
/// nobody bootstraps the cluster again, and any member may know only addresses that are gone.
pub fn join_flags(survey: &ClusterSurvey, name: &str) -> String {
    let others = voters(survey).filter(|voter| voter.name != name);
    let best = others.min_by_key(|voter| (problem(voter).is_some(), &voter.name));
    format!(
        "--join {} (if authentication is enabled, also --join-user or --join-cert-file)",
        best.map_or("URL".to_owned(), |voter| shell_word(voter.client_urls.join(",")))
    )
}

/// How to bring back removed members, unless `member replace` can. That command needs the cluster's record of them,
/// which low feature levels do not keep.
pub fn how_to_add(survey: &ClusterSurvey, are_recorded: bool) -> Option<String> {
    if survey.is_mixed {
        return Some(
            "run `drystone ctl member add NAME --learner --peer-urls URLS`, start the member with \
             an empty data directory and the settings that the command prints, and run `drystone \
             ctl member promote NAME`"
                .to_owned(),
        );
    }
    let join = join_flags(survey, "");
    (!are_recorded).then(|| format!("start each with an empty data directory and {join}"))
}

/// A running member keeps its old data beside the new.
fn check_room(survey: &ClusterSurvey, old: &Member) -> Result<(), String> {
    /// The new member may receive about this much through its log, in addition to a store.
    const LOG_BYTES_MAX: u64 = 64 << 20;

    let Some(room) = details(old).and_then(|it| it.successor_room_bytes) else { return Ok(()) };
    let others = survey.members.iter().filter(|it| it.id != old.id).filter_map(details);
    let sizes =
        others.map(|it| it.store_bytes + it.store_bytes / 10 + it.used_bytes.min(LOG_BYTES_MAX));

    require_space("the new member", sizes.max().unwrap_or(0), &label(old), room).map_err(|reason| {
        format!("{reason}. If you do not need the member's old data, stop the member and delete that data first")
    })
}

fn check_address(old: &Member, peer_urls: &[String], others: &[&Member]) -> Result<(), String> {
    let is_taken = |it: &&&Member| {
        it.peer_urls.iter().chain(&it.client_urls).any(|url| peer_urls.contains(url))
    };
    if let Some(other) = others.iter().find(is_taken) {
        return Err(format!(
            "{} already uses that URL. Specify a different URL with --peer-urls",
            label(other)
        ));
    }

    let is_secure = |urls: &[String]| urls.iter().all(|url| url.starts_with("https://"));
    if others.iter().chain([&old]).all(|it| is_secure(&it.peer_urls)) && !is_secure(peer_urls) {
        return Err("the members use TLS, so --peer-urls must begin with https://".to_owned());
    }
    Ok(())
}
