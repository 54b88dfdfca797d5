//! What a survey means for the operator.

use std::collections::BTreeSet;

use drystone_common::etcd;
use drystone_go::format_bytes;

use super::survey::{Member, Survey};

/// The first segment of Drystone's log, and the reserve that a conversion leaves free.
const LOG_ROOM_BYTES: u64 = 48 << 20;

/// What must be resolved before the next member is replaced, each with its remedy.
pub(super) fn obstacles(survey: &Survey) -> Vec<String> {
    let mut all = differences(survey);
    for member in &survey.members {
        let Err(reason) = &member.reached else { continue };
        let remedy = if member.denial().is_some() {
            "run this command as a user with the root role"
        } else if survey.shares_client_url(member) {
            "several members advertise that same URL, so the request may have reached a different \
             member. This member may be healthy. Pass one address per member in --endpoints. If \
             the members listen only on loopback, forward their ports, for example with `ssh -L`"
        } else {
            "start the member, or remove it. If it is already running, check its log to see \
             whether it is still copying data, or why it is not serving"
        };
        all.push(format!("{member} {reason}: {remedy}"));
    }
    all.extend(survey.uncompared());
    let has_auth =
        survey.reached().any(|(_, it)| it.auth.as_ref().is_some_and(|auth| auth.enabled));
    let mut minors = BTreeSet::new();
    let own = format!("3.{}.0", etcd::MINOR_MAX);
    for (member, reached) in survey.reached() {
        if reached.status.leader == 0 {
            all.push(format!(
                "{member} has no leader: make sure that a majority of the members is running and \
                 can reach this member"
            ));
        }
        let Some(version) = reached.etcd() else { continue };
        // A newer etcd counts as the version that it was downgraded to.
        let minor = version[1].min(etcd::MINOR_MAX);
        if minor < version[1] && reached.status.storage_version != own {
            all.push(format!("{member}: {}", etcd::DOWNGRADE_ADVICE));
        }
        minors.insert(format!("{}.{minor}", version[0]));
        all.extend(etcd::obstacle(version, has_auth).map(|text| format!("{member}: {text}")));
    }
    let held = survey.drystones().next().map(|(_, it)| it.cluster_version.trim_end_matches(".0"));
    match Vec::from_iter(minors).as_slice() {
        [] => {}
        [minor] if !survey.is_open() || held.is_some_and(|held| held != minor) => all.push(format!(
            "the cluster is not open to etcd {minor}, so it does not accept members that run this \
             version: run `drystone ctl migrate reopen --to {minor}`"
        )),
        [_] => {}
        minors => all.push(format!("the members run different etcd versions ({}): finish the etcd \
                                    upgrade first", minors.join(" and "))),
    }
    if survey.reached().any(|(_, it)| {
        it.status.downgrade_info.as_ref().is_some_and(|it| it.enabled && it.target_version != own)
    }) {
        all.push(
            "a downgrade is in progress: finish it, or run `etcdctl downgrade cancel`".to_owned(),
        );
    }
    for alarm in survey.reached().flat_map(|(_, it)| it.alarms()).collect::<BTreeSet<_>>() {
        all.push(format!(
            "an alarm is active ({alarm}): fix the cause, then run `etcdctl alarm disarm`"
        ));
    }
    all
}

/// The obstacles that are differences of data, or may be.
pub(super) fn differences(survey: &Survey) -> Vec<String> {
    const REMEDY: &str = "and add it back with an empty data directory";
    let mut all = survey.unequal_state.clone();
    for (member, status) in survey.drystones() {
        if member.is_quarantined() {
            all.push(format!(
                "{member} is quarantined because its data differs from the majority: remove the \
                 member {REMEDY}"
            ));
            continue;
        }
        for found in status.comparisons.iter().filter(|it| !it.difference.is_empty()) {
            let other = survey.members.iter().find(|other| other.listed.id == found.member_id);
            all.extend(other.filter(|other| !other.is_quarantined()).map(|other| {
                format!(
                    "{member} and {other} differ in their {}: run `etcdctl endpoint hashkv \
                     --cluster` to see which member is in the minority, then remove that member \
                     {REMEDY}",
                    found.difference
                )
            }));
        }
    }
    all
}

/// What does not stop a migration, but may harm it.
pub(super) fn notes(survey: &Survey) -> Vec<String> {
    let versions: BTreeSet<_> = survey.reached().filter_map(|(_, it)| it.etcd()).collect();
    let mut all: Vec<String> = versions.into_iter().flat_map(etcd::caveats).collect();
    if survey.drystones().any(|(_, status)| status.has_backup)
        && survey.reached().any(|(member, it)| member.is_leader() && it.etcd().is_some())
    {
        all.push(
            "the continuous backup is paused while an etcd member is the leader: save snapshots \
             in the meantime"
                .to_owned(),
        );
    }
    if survey.drystones().any(|(_, status)| status.has_backup)
        && survey.drystones().any(|(member, status)| member.is_leader() && !status.has_backup)
    {
        all.push(
            "the continuous backup is paused because the leader has no --backup-url: restart the \
             leader with that flag"
                .into(),
        );
    }
    all
}

/// What no member can be asked about.
pub(super) fn preparations(survey: &Survey) -> Vec<String> {
    let bytes = survey.reached().map(|(_, it)| it.status.db_size.unsigned_abs()).max().unwrap_or(0);
    let log = format_bytes(LOG_ROOM_BYTES);
    let mut all = vec![
        "save a snapshot first: `etcdctl snapshot save FILE`".to_owned(),
        format!(
            "each Drystone member needs {} of free disk space: twice the database size, plus \
             {log} for its WAL and a reserve. A --wal-dir on a separate disk also needs {log}. \
             Large values need more space, because the WAL keeps the last 5,000 writes",
            format_bytes(bytes.saturating_mul(2).saturating_add(LOG_ROOM_BYTES))
        ),
        "start Drystone with the same timing, limit and authentication flags as etcd".to_owned(),
        "set --corrupt-check-time to get a CORRUPT alarm when an etcd member's data diverges; \
         CompactHashCheck alone does not raise that alarm"
            .to_owned(),
        "etcd's data files were not checked. If they are corrupted, Drystone rejects them before \
         it changes anything"
            .to_owned(),
    ];
    if survey.reached().any(|(_, it)| it.etcd().is_some_and(|[_, minor, _]| minor < 6)) {
        all.push(
            "leftover v2 API keys were not checked. etcd 3.5 keeps them even when the v2 API is \
             disabled, and Drystone rejects data that contains them. To list them, restart a \
             member with --enable-v2 and request /v2/keys?recursive=true"
                .to_owned(),
        );
    }
    if survey.members.iter().filter(|member| !member.listed.is_learner).count() < 3 {
        all.push(
            "the cluster has fewer than three voters, so writes pause while a voter is converted \
             in place"
                .to_owned(),
        );
    }
    all
}

pub(super) fn next_step(survey: &Survey, has_obstacles: bool) -> String {
    let etcds = survey.reached().filter(|(_, it)| it.etcd().is_some()).map(|(member, _)| member);
    let drystones = || survey.drystones().map(|(member, _)| member);
    let is_unchecked =
        |member: &&Member| survey.members.len() > 1 && survey.last_equal(member).is_none();
    if has_obstacles {
        return "resolve the obstacles before you replace any member".to_owned();
    }
    if !survey.is_open() {
        return "none; `drystone ctl migrate reopen --to VERSION` lets etcd members join again"
            .to_owned();
    }
    if let Some(member) = drystones().find(is_unchecked) {
        let when = if survey.is_large() {
            " (at this database size, that can take two compactions)"
        } else {
            ""
        };
        return format!("wait until the hash of {member} matches another member's hash{when}");
    }
    if let Some(learner) = survey.members.iter().find(|member| member.listed.is_learner) {
        return format!(
            "promote {learner} with `etcdctl member promote {}`, or remove it",
            learner.id()
        );
    }
    match etcds.min_by_key(|member| member.is_leader()) {
        Some(_) if drystones().next().is_none() => {
            "run `drystone ctl migrate check`, then add Drystone as a learner, or convert a member in place".to_owned()
        }
        // Nothing shows whether a Drystone was converted or added, not even the number of members.
        Some(member) => format!(
            "replace {member}, either in place or with a new learner (unless you are rolling back \
             to etcd). If you have already promoted a new Drystone member to replace it, run \
             `etcdctl member remove {}`, but never before that promotion",
            member.id()
        ),
        None => "run `drystone ctl migrate finish` when you no longer need the option to roll back \
                 to etcd".to_owned(),
    }
}
