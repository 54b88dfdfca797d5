use super::*;
use crate::quorum::can_stop;
use crate::survey::{combine, healthiest};
use crate::tests::{cluster, details};
use drystone_api::adminpb::{Details, Disk, Link, MemoryHolder};

/// Such as `wal_stalled 3, no_tolerance`.
fn names(survey: &ClusterSurvey) -> String {
    let name = |it: Finding| match it.member {
        Some(id) => format!("{} {id}", it.check.name()),
        None => it.check.name().to_owned(),
    };
    Vec::from_iter(findings(survey).into_iter().map(name)).join(", ")
}

fn fail(survey: &mut ClusterSurvey, from: usize, to: u64, last_contact_ms: u64) {
    let (error, last_contact_ms) = ("connection\nrefused".to_owned(), Some(last_contact_ms));
    let link = Link { to, failing_ms: 30_000, error, last_contact_ms, ..Link::default() };
    details(survey, from - 1).links.push(link);
}

fn disks(sizes: [(u64, u64); 2]) -> Vec<Disk> {
    sizes.map(|(free_bytes, bytes)| Disk { free_bytes, bytes }).into()
}

#[test]
fn a_member_that_is_too_old_for_a_rolling_upgrade_is_reported_and_still_counts() {
    for (version, expected) in [
        ("0.3.0", "unsupported_upgrade 2"),
        ("0.4.1", "unsupported_upgrade 2"),
        ("0.5.0", ""),
        ("0.10.0", ""),
        ("1.0.0", ""),
        (env!("CARGO_PKG_VERSION"), ""),
    ] {
        let mut survey = cluster("hhh");
        survey.members[1].report.as_mut().unwrap().version = version.to_owned();
        assert_eq!(names(&survey), expected, "{version}");
        assert!(can_stop(&survey, &survey.members[0]).is_ok(), "{version}");
    }
}

#[test]
fn the_previous_release_is_updated_with_each_new_one() {
    let own = [env!("CARGO_PKG_VERSION_MAJOR"), env!("CARGO_PKG_VERSION_MINOR")];
    let [major, minor] = own.map(|number| number.parse::<u32>().unwrap());
    assert!((major, minor.saturating_sub(1)) <= PREVIOUS_RELEASE || minor == 0);
}

#[test]
fn each_fact_has_its_finding_and_none_below_its_limit() {
    type Fact = fn(&mut Details, u64);
    let facts: [(&str, u64, Fact); 14] = [
        ("wal_stalled 2, no_tolerance", 2_000, |it, n| it.wal_stalled_ms = n),
        ("apply_stalled 2", 5_000, |it, n| it.apply_stalled_ms = n),
        ("writes_stalled 2", 5_000, |it, n| it.commit_stalled_ms = n),
        ("wal_slow 2", 201, |it, n| it.wal_sync_ms = n),
        ("apply_lag 2", 4_001, |it, n| it.commit_index = n),
        ("quota_low 2", 91, |it, n| (it.used_bytes, it.quota_bytes) = (n, 100)),
        ("disk_low 2", 1, |it, n| it.disks = disks([(50, 60), (100 - n, 1_000)])),
        ("disk_low 2", 1, |it, n| it.disks = disks([((4 << 30) - n, 1 << 40), (50, 60)])),
        ("data_unconfirmed 2", 901, |it, n| it.unconfirmed_seconds = n),
        ("backup_behind 2", 301, |it, n| it.backup_age_seconds = Some(n)),
        ("backup_behind 2", 1_441, |it, n| {
            (it.backup_age_seconds, it.backup_usual_age_seconds) = (Some(n), 1_440);
        }),
        ("backup_image_overdue 2", 21_601, |it, n| it.backup_image_overdue_seconds = n),
        ("repaired 2", 1, |it, n| it.repair_age_seconds = Some(86_400 - n)),
        ("memory_short 2", 1, |it, n| it.memory_holder = (n > 0).then(MemoryHolder::default)),
    ];
    for (expected, limit, set) in facts {
        let mut survey = cluster("hhh");
        set(details(&mut survey, 1), limit - 1);
        assert_eq!(names(&survey), "", "{expected}");
        set(details(&mut survey, 1), limit);
        assert_eq!(names(&survey), expected);
    }
}

#[test]
fn a_hung_disk_hides_its_symptoms_but_no_other_problem() {
    let mut survey = cluster("hhb");
    let facts = details(&mut survey, 2);
    (facts.wal_stalled_ms, facts.wal_sync_ms, facts.free_bytes) = (298_400, 900, 0);
    (facts.is_left_behind, facts.is_audit_failing) = (true, true);

    assert_eq!(names(&survey), "wal_stalled 3, audit_failing 3, no_tolerance");
    // Syncs of a few seconds are stalled only part of the time, so alerts need the steady finding too.
    assert!(of_member(&survey.members[2]).iter().any(|it| it.check == Check::WalSlow));
    let text = "m3: a WAL sync has not finished for 4m58s. Check its disk";
    assert_eq!(findings(&survey)[0].text, text);
    assert!(can_stop(&survey, &survey.members[1]).unwrap_err().contains("waiting for its disk"));
}

/// A survey without links lacks the facts that would show a problem, so it must not win by looking healthier.
#[test]
fn a_survey_with_the_newer_facts_is_preferred_to_one_without() {
    let of_old_member = cluster("hhh");
    let mut of_new_member = cluster("hhb");
    details(&mut of_new_member, 0).links.push(Link::default());
    for surveys in [[&of_old_member, &of_new_member], [&of_new_member, &of_old_member]] {
        assert_eq!(healthiest(surveys), Some(&of_new_member));
    }
}

#[test]
fn failing_links_are_blamed_on_the_member_that_they_share() {
    for (links, expected) in [
        (&[(1, 3), (2, 3)][..], "link_failing 3"),
        (&[(3, 1), (3, 2)], "link_failing 3"),
        (&[(1, 2)], "link_failing 2"),
        (&[(1, 2), (3, 4)], "link_failing 4, link_failing 2"),
    ] {
        let mut survey = cluster("hhhhh");
        links.iter().for_each(|(from, to)| fail(&mut survey, *from, *to, 0));
        assert_eq!(names(&survey), expected);
        assert!(findings(&survey)[0].text.contains("for 30s: connection refused"));
    }
}

#[test]
fn a_link_is_slow_beyond_a_fifth_of_the_election_timeout() {
    for (timeout_ms, expected) in [("1000", 1), ("2000", 0)] {
        let mut survey = cluster("hhh");
        for from in 0..3 {
            details(&mut survey, from)
                .settings
                .insert("election-timeout".into(), timeout_ms.into());
        }
        for from in 0..2 {
            details(&mut survey, from).links =
                vec![Link { to: 3, round_trip_ms: 400, ..Link::default() }];
        }

        let found = findings(&survey);
        assert_eq!(found.len(), expected, "{found:?}");
        assert!(
            found.iter().all(|it| it.text.starts_with("m3: a round trip to m1, m2 takes 400ms"))
        );
    }
}

#[test]
fn a_follower_without_a_link_to_the_leader_has_one_finding() {
    let mut survey = cluster("hhb");
    fail(&mut survey, 1, 3, 30_000);
    fail(&mut survey, 3, 1, 30_000);
    details(&mut survey, 2).is_left_behind = true;
    assert_eq!(names(&survey), "link_failing 3, no_tolerance");
}

#[test]
fn a_silent_member_that_is_still_heard_has_a_wrong_address() {
    for (last_contact_ms, expected) in [(100, "link_failing 3"), (30_000, "member_unreachable 3")] {
        let mut survey = cluster("hhd");
        fail(&mut survey, 1, 3, last_contact_ms);
        assert_eq!(names(&survey), format!("{expected}, no_tolerance"));
    }
}

#[test]
fn a_member_that_is_cut_off_adds_its_report_but_never_its_health() {
    let mut majority = cluster("hhd");
    fail(&mut majority, 1, 3, 30_000);
    let mut alone = ClusterSurvey { surveyor: 3, ..cluster("ddb") };
    alone.members[2].report.as_mut().unwrap().leader = 0;

    let survey = combine(&[&alone, &majority]).unwrap();
    assert_eq!(names(&survey), "link_failing 3, no_tolerance");
    assert!(findings(&survey)[0].text.starts_with("m3 is cut off from m1."));
    assert!(findings(&alone)[0].text.contains("If they are running, this side is cut off"));
    assert_eq!(combine(&[&cluster("ddh"), &majority]), Some(majority));
}

#[test]
fn neither_an_old_membership_nor_etcds_view_lets_a_needed_member_stop() {
    let current = cluster("hhbh");
    let stale = ClusterSurvey { surveyor: 3, ..cluster("hhbl") };
    assert!(can_stop(&current, &current.members[3]).is_err());
    assert!(can_stop(&stale, &stale.members[3]).unwrap_err().contains("not up to date"));
    assert_eq!(can_stop(&stale, &stale.members[2]), Ok(()));

    let isolated = ClusterSurvey { surveyor: 3, ..cluster("ddbl") };
    assert!(can_stop(&isolated, &isolated.members[3]).is_err());

    let mut mixed = cluster("hhh");
    mixed.members[2].report.as_mut().unwrap().details = None;
    assert_eq!(can_stop(&mixed, &mixed.members[0]), Ok(()));
    details(&mut mixed, 1).reachable = vec![1];
    assert!(can_stop(&mixed, &mixed.members[0]).unwrap_err().contains("cannot reach each other"));

    let mut by_etcd = cluster("hhhh");
    by_etcd.members.iter_mut().flat_map(|it| &mut it.report).for_each(|it| it.details = None);
    for other in [&stale, &by_etcd] {
        assert_eq!(combine(&[&current, other]).as_ref(), Some(&current));
        assert_eq!(combine(&[other, &current]).as_ref(), Some(&current));
    }
}

#[test]
fn names_and_errors_stay_text() {
    let member = Member { name: "{}\n".to_owned(), ..Member::default() };
    let finding = Check::MemberNotServing.found(Some(&member), "{member}\x1b[0m");
    assert_eq!(finding.text, r"{}\x0a is {member} [0m");
}

#[test]
fn recovery_is_not_advised_while_a_majority_runs() {
    let survey = cluster("bbd");
    assert_eq!(names(&survey), "no_quorum, member_unreachable 3");
    assert!(!findings(&survey)[0].text.contains("recover"));
}

#[test]
fn a_failing_backup_is_reported_once_with_the_leaders_error() {
    for (seconds, expected) in [(30, "backup_failing 1"), (400, "backup_behind 1")] {
        let mut survey = cluster("hhh");
        survey.members.reverse();
        (0..3).for_each(|at| details(&mut survey, at).backup_age_seconds = Some(seconds));
        details(&mut survey, 2).backup_error = "403 Forbidden".to_owned();
        assert_eq!(names(&survey), expected);
        let found = &findings(&survey)[0];
        assert!(found.text.contains("m1") && found.text.contains(": 403 Forbidden"), "{found:?}");
    }
}
