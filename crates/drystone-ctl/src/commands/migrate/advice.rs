//! What a survey means for the operator.

use std::collections::BTreeSet;

use drystone_go::format_bytes;
use drystone_types::etcd;

use super::survey::{Member, Survey};

/// The first segment of Drystone's log, and the reserve that a conversion leaves free.
const LOG_ROOM_BYTES: u64 = 48 << 20;

/// What must be resolved before the next member is replaced, each with its remedy.
pub(super) fn obstacles(survey: &Survey) -> Vec<String> {
    let mut all = differences(survey);
    for member in &survey.members {
        let Err(reason) = &member.reached else { continue };
        let remedy = if survey.shares_client_url(member) {
            "it shares that URL with other members, so it may be healthy. Pass one address per member in \
             --endpoints. If they listen only on loopback, forward their ports, for example with `ssh -L`"
        } else {
            "start it, or remove it. If it runs, its log shows how far it has copied the data, or why it \
             does not serve"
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
            all.push(format!("{member} has no leader: a majority must run, and reach it"));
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
            "the cluster is not open to etcd {minor}: run `drystone ctl migrate reopen --to {minor}`"
        )),
        [_] => {}
        minors => all.push(format!("members run etcd {}: finish that upgrade", minors.join(" and "))),
    }
    if survey.reached().any(|(_, it)| {
        it.status.downgrade_info.as_ref().is_some_and(|it| it.enabled && it.target_version != own)
    }) {
        all.push(
            "a downgrade is in progress: finish it, or run `etcdctl downgrade cancel`".to_owned(),
        );
    }
    for alarm in survey.reached().flat_map(|(_, it)| it.alarms()).collect::<BTreeSet<_>>() {
        all.push(format!("{alarm} is set: remove its cause, and run `etcdctl alarm disarm`"));
    }
    all
}

/// The obstacles that are differences of data, or may be.
pub(super) fn differences(survey: &Survey) -> Vec<String> {
    const REMEDY: &str = "and add it again with an empty data directory";
    let mut all = survey.unequal_state.clone();
    for (member, status) in survey.drystones() {
        if member.is_quarantined() {
            all.push(format!(
                "{member} differs from the majority, and is quarantined: remove it, {REMEDY}"
            ));
            continue;
        }
        for found in status.comparisons.iter().filter(|it| !it.difference.is_empty()) {
            let other = survey.members.iter().find(|other| other.listed.id == found.member_id);
            all.extend(other.filter(|other| !other.is_quarantined()).map(|other| {
                format!(
                    "{member} and {other} differ in their {}: remove the one that `etcdctl endpoint \
                     hashkv --cluster` shows in the minority, {REMEDY}",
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
            "the continuous backup archives nothing while etcd leads: save snapshots".to_owned(),
        );
    }
    if survey.drystones().any(|(_, status)| status.has_backup)
        && survey.drystones().any(|(member, status)| member.is_leader() && !status.has_backup)
    {
        all.push(
            "the leader has no --backup-url, so nothing is archived: restart it with one".into(),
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
            "each Drystone needs {} of free disk space: twice the database, and {log} for its log and a \
             reserve. A --wal-dir on another disk needs {log} too. Large values need more, since \
             the log keeps the last 5,000 writes",
            format_bytes(bytes.saturating_mul(2).saturating_add(LOG_ROOM_BYTES))
        ),
        "give Drystone etcd's flags for timing, limits and auth".to_owned(),
        "Drystone raises CORRUPT for an etcd that differs only with --corrupt-check-time; \
         CompactHashCheck is not enough"
            .to_owned(),
        "not checked: etcd's files. Drystone refuses damaged ones before it changes anything"
            .to_owned(),
    ];
    if survey.reached().any(|(_, it)| it.etcd().is_some_and(|[_, minor, _]| minor < 6)) {
        all.push(
            "not checked: old keys of the v2 API, which etcd 3.5 keeps while that API is off. Drystone \
             refuses data with such keys. To list them, restart a member with --enable-v2, and get \
             /v2/keys?recursive=true"
                .to_owned(),
        );
    }
    if survey.members.iter().filter(|member| !member.listed.is_learner).count() < 3 {
        all.push(
            "with fewer than three voters, writes pause while one is converted in place".to_owned(),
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
        return "resolve the obstacles, and replace no member until then".to_owned();
    }
    if !survey.is_open() {
        return "none; `drystone ctl migrate reopen --to VERSION` lets etcd join again".to_owned();
    }
    if let Some(member) = drystones().find(is_unchecked) {
        let when =
            if survey.is_large() { "; at this size that can take two compactions" } else { "" };
        return format!("wait until {member} has an equal hash{when}");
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
            "replace {member}, in place or by a new learner, unless you are going back to etcd. Only if \
             you have already promoted a new Drystone for it, run `etcdctl member remove {}`",
            member.id()
        ),
        None => "run `drystone ctl migrate finish` when you no longer need the way back".to_owned(),
    }
}
