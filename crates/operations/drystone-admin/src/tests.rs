use crate::findings::{Check, Severity, findings};
use crate::quorum::{UNANSWERED_PROBES, can_stop, failures_tolerated};
use crate::recover::{Promise, best_survivor};
use crate::restore::plan::{Cost, Plan};
use crate::revisions::{is_bounded_by_clock, limited_bump, revision_after_loss};
use crate::{join, replace};
use drystone_api::adminpb::{ClusterSurvey, Details, Link, Member, Report};

/// One letter per member: `h`ealthy, `d`own, `b`ehind, or a healthy `l`earner.
pub(crate) fn cluster(states: &str) -> ClusterSurvey {
    let member = |(id, state): (u64, char)| {
        let details = Details { reachable: (1..10).collect(), free_bytes: 1, ..Details::default() };
        let report = Report {
            member_id: id,
            is_current: state != 'b',
            leader: 1,
            details: Some(details),
            ..Report::default()
        };
        Member {
            id,
            name: format!("m{id}"),
            peer_urls: vec![format!("http://m{id}:2380")],
            client_urls: vec![format!("http://m{id}:2379")],
            is_learner: state == 'l',
            report: (state != 'd').then_some(report),
            ..Member::default()
        }
    };
    ClusterSurvey {
        surveyor: 1,
        members: (1..).zip(states.chars()).map(member).collect(),
        max_learners: 1,
        ..Default::default()
    }
}

pub(crate) fn details(survey: &mut ClusterSurvey, at: usize) -> &mut Details {
    survey.members[at].report.as_mut().unwrap().details.as_mut().unwrap()
}

#[test]
fn the_first_member_can_stop_or_be_replaced_only_if_the_rest_keeps_a_quorum() {
    for (states, tolerated, stops, is_replaced) in [
        ("h", 0, false, false),
        ("hh", 0, false, true),
        ("hhh", 1, true, true),
        ("dhh", 0, true, true),
        ("hhd", 0, false, false),
        ("hhb", 0, false, false),
        ("hhdl", 0, false, false),
        ("hhhl", 1, true, false),
        ("lh", 0, true, true),
        ("hhhhh", 2, true, true),
        ("hhhhd", 1, true, true),
        ("hhhdd", 0, false, false),
    ] {
        let survey = cluster(states);
        let first = &survey.members[0];
        let found = (
            failures_tolerated(&survey),
            can_stop(&survey, first).is_ok(),
            replace::next_step(&survey, first, &[]).is_ok(),
        );
        assert_eq!(found, (tolerated, stops, is_replaced), "{states}");
    }
}

#[test]
fn the_only_link_between_two_members_cannot_stop() {
    let mut survey = cluster("hhh");
    details(&mut survey, 1).reachable = vec![1];
    details(&mut survey, 2).reachable = vec![1];

    assert!(can_stop(&survey, &survey.members[0]).unwrap_err().contains("cannot reach each other"));
    assert_eq!(can_stop(&survey, &survey.members[1]), Ok(()));
    assert_eq!(failures_tolerated(&survey), 0);
}

#[test]
fn a_link_does_not_count_if_either_end_loses_its_large_probes() {
    for (error, counts) in [(UNANSWERED_PROBES, false), ("connection refused", true)] {
        let mut survey = cluster("hhh");
        details(&mut survey, 1).links =
            vec![Link { to: 3, error: error.into(), ..Link::default() }];

        assert_eq!(can_stop(&survey, &survey.members[0]).is_ok(), counts);
        assert_eq!(failures_tolerated(&survey), usize::from(counts));
        assert_eq!(can_stop(&survey, &survey.members[1]), Ok(()));
    }
}

#[test]
fn a_replacement_gets_the_role_of_the_member_that_it_replaces() {
    for (states, votes) in [("hhh", true), ("hhl", false)] {
        let mut survey = cluster(states);
        let old = survey.members.pop().unwrap();
        let Ok(replace::Step::AddLearner(new)) = replace::next_step(&survey, &old, &[]) else {
            panic!()
        };
        survey.members.push(new.clone());

        assert_eq!(
            join::next_step(&survey.members, "m3", &old.peer_urls),
            Ok(join::Step::Start { id: new.id, votes })
        );
    }
}

#[test]
fn the_best_survivor_has_the_highest_term_and_intact_data() {
    let mut survey = cluster("bbddd");
    assert_eq!(best_survivor(&survey).unwrap().id, 1);

    details(&mut survey, 0).last_index = 9;
    details(&mut survey, 1).last_term = 2;
    assert_eq!(best_survivor(&survey).unwrap().id, 2);

    details(&mut survey, 1).lacks_data = true;
    assert_eq!(best_survivor(&survey).unwrap().id, 1);
    assert!(best_survivor(&cluster("bbd")).unwrap_err().contains("majority"));
    assert!(best_survivor(&cluster("hhd")).unwrap_err().contains("has a quorum"));
}

#[test]
fn findings_name_expired_certificates_and_mismatched_settings() {
    let mut survey = cluster("hhh");
    assert_eq!(findings(&survey), []);

    for (at, value) in ["128", "128", "256"].into_iter().enumerate() {
        details(&mut survey, at).settings.insert("max-txn-ops".into(), value.into());
    }
    details(&mut survey, 1).certificate_seconds_left.insert("peer certificate".into(), -1);
    assert_eq!(
        Vec::from_iter(findings(&survey).into_iter().map(|it| (it.check, it.member))),
        [(Check::CertificateExpiring, Some(2)), (Check::SettingsDiffer, None)]
    );
    assert_eq!(
        Vec::from_iter(findings(&survey).into_iter().map(|it| (it.severity, it.text))),
        [
            (Severity::Critical, "the peer certificate of m2 has expired: renew it".into()),
            (
                Severity::Warning,
                "--max-txn-ops differs between members: 128 on m1, m2; 256 on m3".into()
            ),
        ]
    );
}

#[test]
fn a_second_total_loss_gets_a_higher_revision_from_the_same_snapshot() {
    let (now, hour) = (1_800_000_000_000, 3_600_000);
    let first = revision_after_loss(500, now);

    assert_eq!(revision_after_loss(500, now + hour), first + 72_000_000);
    assert_eq!(revision_after_loss(first + 9, now + hour), first + 72_000_000);
    assert_eq!(revision_after_loss(500, 0), 1_000_000_500);
}

#[test]
fn no_default_bump_gets_ahead_of_the_restore_after_a_total_loss() {
    let (now, minute, bump) = (1_800_000_000_000, 60_000, 2_000_000_000);
    assert_eq!(limited_bump(500, bump, now), bump);

    let restored = revision_after_loss(500, now);
    let resumed = restored + 9 + limited_bump(restored + 9, bump, now + minute);
    assert!(resumed > restored + 1_000_000);
    assert!(revision_after_loss(restored, now + 2 * minute) > resumed);

    // A large restore has just put the cluster ahead of the clock.
    let recovered = revision_after_loss(restored + 1_000_000, now);
    assert!((restored + 1_000_001..revision_after_loss(500, now + minute)).contains(&recovered));

    // An explicit bump, or a wrong clock.
    assert_eq!(limited_bump(restored + bump, bump, now), bump);
    assert_eq!(limited_bump(500, bump, 0), bump);
}

#[test]
fn a_resume_passes_a_copy_with_the_default_bump_whenever_either_happens() {
    let (exported_at, bump) = (1_800_000_000_000, 1_000_000_000);
    let leads = [0, 1, 70_000, 9_999_999, 10_000_001, bump / 2, bump, 3 * bump];
    let times =
        [0, 1, 4, 499, 501, 30_000, 60_000, 110_000, 400_000].map(|it| exported_at + it * 1_000);

    for lead in leads.into_iter().flat_map(|it| [it, -it]) {
        let revision = revision_after_loss(0, exported_at) + lead;
        for (at, copied_at) in times.into_iter().enumerate() {
            let of_copy = limited_bump(revision, bump, copied_at);
            for resumed_at in &times[at..] {
                let resumed = match is_bounded_by_clock(revision, exported_at) {
                    true => limited_bump(revision, 2 * bump, *resumed_at),
                    false => 2 * bump,
                };
                // The copy's own writes need room too.
                let has_run = *resumed_at > copied_at + 600_000;
                assert!(
                    resumed >= of_copy + i64::from(has_run) * 50_000,
                    "{lead} {at} {resumed_at}"
                );
            }
        }
    }
}

#[test]
fn a_promise_goes_to_the_first_candidate_and_lasts_until_a_new_leader() {
    let mut promise = Promise::default();
    assert_eq!([7, 8, 7].map(|candidate| promise.give(candidate, 3, 2)), [7; 3]);
    // Elections without a quorum raise only the term.
    assert_eq!(promise.give(8, 9, 3), 7);
    assert_eq!(promise.holder(10), None);
    assert_eq!(promise.give(8, 10, 10), 8);
}

#[test]
fn a_member_is_replaced_in_place_only_if_a_second_copy_fits() {
    let mut survey = cluster("hhh");
    details(&mut survey, 1).store_bytes = 100_000_000;
    // The files are much smaller than the data in them.
    details(&mut survey, 1).used_bytes = 2_000_000_000;

    let elsewhere = ["http://new:2380".to_owned()];
    for (room, urls, fits) in [
        (Some(170_000_000), &[][..], false),
        (Some(180_000_000), &[], true),
        (Some(0), &elsewhere, true),
        (None, &[], true),
    ] {
        details(&mut survey, 0).successor_room_bytes = room;
        assert_eq!(replace::next_step(&survey, &survey.members[0], urls).is_ok(), fits, "{room:?}");
    }
}

#[test]
fn a_rollback_needs_room_for_a_copy_and_so_does_a_recovery_outside_mixed_mode() {
    let kept = drystone_api::adminpb::Kept { bytes: 900, ..Default::default() };
    for (store_room_bytes, fits) in [(3599, false), (3600, true)] {
        let mut survey = cluster("bdd");
        *details(&mut survey, 0) =
            Details { used_bytes: 900, store_bytes: 100, store_room_bytes, ..Details::default() };

        assert_eq!(best_survivor(&survey).is_ok(), fits);
        assert!(best_survivor(&ClusterSurvey { is_mixed: true, ..survey.clone() }).is_ok());
        assert_eq!(crate::restore::check_rollback(&survey, &kept, Cost::default()).is_ok(), fits);
    }
}

#[test]
fn the_checks_allow_for_keys_that_outweigh_their_values() {
    use drystone_backend::{Backend, Batch, MemBackend, Read};
    use drystone_mvcc::{Config, NoLeases, Put, Store};

    let backend = std::sync::Arc::new(MemBackend::new());
    let mut store = Store::open(backend.clone(), Config::default()).unwrap();
    let mut batch = Batch::new();
    for number in 0..2_000 {
        store.put(&mut batch, &Put::new(format!("{number:0800}"), ""), &NoLeases).unwrap();
    }
    backend.write(&batch).unwrap();
    store.publish();

    let (used_bytes, mut stored_bytes) = (store.live_bytes(), store.live_bytes());
    let mut count = |key: &[u8], value: &[u8]| {
        stored_bytes += (key.len() + value.len()) as u64;
        std::ops::ControlFlow::Continue(())
    };
    backend.scan_summaries(&[], &mut count).unwrap();
    assert!(stored_bytes > used_bytes * 3 / 2);

    // While it compacts, RocksDB may hold all of a small copy twice, but only a part of a large one.
    assert!(2 * stored_bytes <= crate::survey::copy_bytes_max(used_bytes));
    assert_eq!(crate::survey::copy_bytes_max(1 << 30), (2 << 30) + (128 << 20));

    // A restore also writes its source to the log.
    let source = &crate::source::Source::open(backend, "snapshot", |_| {}).unwrap();
    let restore = crate::restore::Restore { source, state: &Default::default() };
    let peak_bytes = 2 * (stored_bytes + source.description.bytes);
    let (ample, source_bytes) = (peak_bytes * 11 / 10, source.description.bytes);
    // The WAL may have a smaller disk of its own, which neither summaries nor compactions use.
    for (store_room, wal_room, fits) in [
        (peak_bytes - 1, ample, false),
        (ample, ample, true),
        (ample, source_bytes * 21 / 10, true),
        (ample, source_bytes, false),
    ] {
        let mut survey = cluster("hdd");
        let facts = details(&mut survey, 0);
        facts.free_bytes = store_room.min(wal_room);
        (facts.store_room_bytes, facts.max_request_bytes) = (store_room, 1 << 20);
        assert_eq!(restore.check(&survey, Cost::default()).is_ok(), fits);
    }
}

#[test]
fn a_member_whose_file_system_hangs_is_not_taken_to_be_full() {
    let kept = drystone_api::adminpb::Kept { bytes: 900, ..Default::default() };
    for (problem, fits) in [("", false), (crate::survey::WAITING_FOR_DISK, true)] {
        let mut survey = cluster("hdd");
        *details(&mut survey, 0) = Details { store_bytes: 100, ..Details::default() };
        survey.members[0].report.as_mut().unwrap().problem = problem.to_owned();
        assert_eq!(crate::restore::check_rollback(&survey, &kept, Cost::default()).is_ok(), fits);
    }
}

#[test]
fn the_copies_of_a_switch_need_room_and_count_toward_the_quota() {
    let kept = drystone_api::adminpb::Kept::default();
    let cost = Cost { copied_bytes: 900, live_bytes: 950 };
    for (store_room_bytes, quota_bytes, fits) in
        [(3600, 950, true), (3599, 950, false), (3600, 949, false), (3600, 0, true)]
    {
        let mut survey = cluster("hdd");
        *details(&mut survey, 0) =
            Details { store_bytes: 100, store_room_bytes, quota_bytes, ..Details::default() };
        assert_eq!(crate::restore::check_rollback(&survey, &kept, cost).is_ok(), fits);
    }
}

#[test]
fn a_rollback_is_promised_only_if_it_fits_after_the_restore() {
    let kept = drystone_api::adminpb::Kept { bytes: 900, ..Default::default() };
    let way_back = Cost { copied_bytes: 10, live_bytes: 900 };
    let plan = Plan { replaced_bytes: kept.bytes, way_back, ..Plan::default() };
    let with_room = |store_room_bytes| {
        let mut survey = cluster("hdd");
        *details(&mut survey, 0) = Details { store_room_bytes, ..Details::default() };
        survey
    };

    for (room, fits) in [(4139, false), (4140, true)] {
        assert_eq!(crate::restore::check_way_back(&with_room(room), &plan, 500).is_ok(), fits);
        let rollback = crate::restore::check_rollback(&with_room(room - 500), &kept, way_back);
        assert_eq!(rollback.is_ok(), fits);
    }
}

#[test]
fn a_member_that_replaces_itself_takes_the_steps_of_an_operator() {
    // The second ID is that of a member of an earlier release.
    for (new_id, name) in [(replace::successor(3, true), "m3"), (30, "")] {
        // The other members need a quorum, but no good health, and the cluster may be in mixed mode.
        let mut survey = ClusterSurvey { is_mixed: true, ..cluster("hbdl") };
        let old = survey.members[2].clone();
        let next = |survey: &_| replace::next_change(survey, &old, &old.peer_urls, Some(new_id));

        assert!(next(&survey).unwrap_err().contains("no room for another learner"));
        survey.members.pop();
        assert_eq!(next(&survey), Ok(replace::Step::Remove));
        survey.members.pop();
        let Ok(replace::Step::AddLearner(new)) = next(&survey) else { panic!() };
        assert_eq!((new.id, &*new.name), (new_id, name));
        survey.members.push(new);
        assert_eq!(next(&survey), Ok(replace::Step::Done(new_id)));

        survey.is_mixed = false;
        let by_operator = replace::next_step(&survey, &old, &[]).ok();
        assert_eq!(by_operator, (name == "m3").then_some(replace::Step::Done(new_id)));
    }
}

#[test]
fn a_member_is_told_to_join_through_another_healthy_voter() {
    assert!(replace::join_flags(&cluster("hdlh"), "m1").starts_with("--join http://m4:2379 "));
}

#[test]
fn the_status_after_a_recovery_names_a_way_that_the_cluster_accepts() {
    for (is_mixed, is_recorded, advice) in [
        (false, true, "member replace"),
        (false, false, "--join http://m1:2379"),
        (true, true, "member add NAME --learner"),
        (true, false, "member add NAME --learner"),
    ] {
        let mut survey = ClusterSurvey { is_mixed, ..cluster("h") };
        survey.former_members.extend(is_recorded.then(Member::default));
        details(&mut survey, 0).was_recovered = true;
        let [found] = &findings(&survey)[..] else { panic!() };
        assert!(found.text.contains(advice), "{found:?}");
    }
}
