//! Reads the members of a survey.

use drystone_api::adminpb::{ClusterSurvey, Details, Member, Report};

/// A member that needs longer for a linearizable read, or for its disk, cannot be counted on.
pub const RESPONSE_MS_MAX: u64 = 2_000;

/// The [`problem`] of a member whose disk hangs.
pub const WAITING_FOR_DISK: &str = "waiting for its disk";

/// A member's name, or its ID until it has one.
pub fn label(member: &Member) -> String {
    if member.name.is_empty() {
        format!("{:x}", member.id)
    } else {
        drystone_common::text::escape(member.name.as_bytes())
    }
}

/// [`label`] for a command line.
pub fn argument(member: &Member) -> String {
    if member.name.is_empty() {
        label(member)
    } else {
        drystone_common::text::shell_word(&member.name)
    }
}

/// The sorted [`label`]s of the members, separated by commas.
pub fn labels<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    let mut labels = Vec::from_iter(members.into_iter().map(label));
    labels.sort();
    labels.join(", ")
}

/// The facts in the report of a member. etcd has none.
pub fn details(member: &Member) -> Option<&Details> {
    member.report.as_ref()?.details.as_ref()
}

/// The members that are not learners.
pub fn voters(survey: &ClusterSurvey) -> impl Iterator<Item = &Member> {
    survey.members.iter().filter(|member| !member.is_learner)
}

/// A member publishes its client URLs at its first start.
pub fn has_started(member: &Member) -> bool {
    !member.client_urls.is_empty()
}

/// Whether the member has exactly these peer URLs, in any order.
pub fn has_urls(member: &Member, peer_urls: &[String]) -> bool {
    member.peer_urls.len() == peer_urls.len()
        && peer_urls.iter().all(|url| member.peer_urls.contains(url))
}

/// Why the cluster cannot count on a member. It completes the sentence "m1 is ...".
pub fn problem(member: &Member) -> Option<&str> {
    match &member.report {
        None if has_started(member) => Some("unreachable"),
        None => Some("not started"),
        Some(report) if is_waiting_for_disk(report) => Some(WAITING_FOR_DISK),
        Some(report) if report.leader == 0 => Some("without a leader"),
        Some(report) if !report.problem.is_empty() => Some(&report.problem),
        Some(report) => (!report.is_current).then_some("catching up"),
    }
}

/// Whether the disk of a member holds up its reads or its log.
pub fn is_waiting_for_disk(report: &Report) -> bool {
    report.problem == WAITING_FOR_DISK
        || report.details.as_ref().is_some_and(|it| it.wal_stalled_ms >= RESPONSE_MS_MAX)
}

/// Whether the member reports itself as the leader.
pub fn is_leader(member: &Member) -> bool {
    member.report.as_ref().is_some_and(|report| report.leader == member.id)
}

/// The time since any other member heard from this one.
pub fn last_contact_ms(survey: &ClusterSurvey, member_id: u64) -> Option<u64> {
    let links = survey.members.iter().filter_map(details).flat_map(|it| &it.links);
    links.filter(|link| link.to == member_id).filter_map(|link| link.last_contact_ms).min()
}

/// The cluster ID in the first report; 0 without any report.
pub fn cluster_id(survey: &ClusterSurvey) -> u64 {
    survey.members.iter().find_map(|it| it.report.as_ref()).map_or(0, |report| report.cluster_id)
}

/// Whether it has only what etcd's API tells.
pub fn is_basic(survey: &ClusterSurvey) -> bool {
    survey.members.iter().all(|member| details(member).is_none())
}

/// The member that made the survey.
pub fn surveyor(survey: &ClusterSurvey) -> Option<&Member> {
    survey.members.iter().find(|member| member.id == survey.surveyor)
}

/// Whether the member reports that it has caught up.
pub fn is_current(member: &Member) -> bool {
    member.report.as_ref().is_some_and(|report| report.is_current)
}

/// The survey to go by. A member that is behind may have an old membership, etcd's API passes on no
/// links or other details, and a member that sees few healthy ones may be on the wrong side of a partition.
pub fn healthiest<'a>(
    surveys: impl IntoIterator<Item = &'a ClusterSurvey>,
) -> Option<&'a ClusterSurvey> {
    surveys.into_iter().max_by_key(|survey| {
        let own = surveyor(survey);
        let healthy = survey.members.iter().filter(|it| problem(it).is_none()).count();
        (
            own.is_some_and(is_current),
            own.and_then(details).map(|it| !it.links.is_empty()),
            healthy,
            survey.feature_level,
        )
    })
}

/// The [`healthiest`] survey, with what the members that it could not reach say about their own trouble.
pub fn combine(surveys: &[&ClusterSurvey]) -> Option<ClusterSurvey> {
    let mut best = healthiest(surveys.iter().copied())?.clone();
    let cluster = cluster_id(&best);
    for member in best.members.iter_mut().filter(|it| it.report.is_none() && !it.runs_apart) {
        let reports = surveys.iter().flat_map(|it| &it.members).filter_map(|it| it.report.as_ref());
        // One that is current may serve in a cluster of its own, and must not count as healthy in this one.
        let is_own = |it: &&Report| (it.cluster_id, it.member_id) == (cluster, member.id);
        member.report = reports.filter(is_own).find(|it| !it.is_current).cloned();
    }
    Some(best)
}

/// The member with this hexadecimal ID, or else with this name.
pub fn find<'a>(members: &'a [Member], text: &str) -> Result<Option<&'a Member>, String> {
    let id = u64::from_str_radix(text, 16).ok();
    if let Some(member) = members.iter().find(|member| Some(member.id) == id) {
        return Ok(Some(member));
    }

    match Vec::from_iter(members.iter().filter(|member| !text.is_empty() && member.name == text))[..]
    {
        [] => Ok(None),
        [member] => Ok(Some(member)),
        _ => Err(format!(
            "several members are named {text}: use the ID from `drystone ctl member list`"
        )),
    }
}

/// The error for a name or ID that [`find`] does not find.
pub fn not_found(members: &[Member], text: &str) -> String {
    format!("there is no member {text:?}. The cluster's members are {}", labels(members))
}

/// Whether the member responds without [`details`], as etcd does.
pub(crate) fn runs_older_release(member: &Member) -> bool {
    member.report.is_some() && details(member).is_none()
}

/// The most disk space that a copy of keys takes. It writes each record, and its summary, which repeats the key and is no larger.
///
/// The store's size is no bound, because a copy may find far fewer values to store as deltas: it meets them in another
/// order, and the keys under a newer quota no longer share their bases.
pub(crate) fn copy_bytes_max(record_bytes: u64) -> u64 {
    with_compactions(record_bytes.saturating_mul(2))
}

/// RocksDB keeps the inputs of a compaction until it has written the outputs: 48 MiB each for records and summaries.
pub(crate) fn with_compactions(written_bytes: u64) -> u64 {
    written_bytes.saturating_add(written_bytes.min(128 << 20))
}

/// Fails if the member `name` has too little disk space for `task`.
pub(crate) fn require_space(
    task: &str,
    needed_bytes: u64,
    name: &str,
    free_bytes: u64,
) -> Result<(), String> {
    if needed_bytes <= free_bytes {
        return Ok(());
    }
    Err(format!(
        "{task} needs {} MB of disk space, but {name} has only {} MB available. Free some space, \
         or enlarge the disk",
        needed_bytes.div_ceil(1_000_000),
        free_bytes / 1_000_000
    ))
}
