use crate::findings::{Severity, findings};
use crate::quorum::{can_stop, failures_tolerated};
use crate::recover::best_survivor;
use crate::restore::revision_after_loss;
use crate::{join, replace};
use drystone_api::adminpb::{ClusterSurvey, Details, Member, Report};

/// One letter per member: `h`ealthy, `d`own, `b`ehind, or a healthy `l`earner.
fn cluster(states: &str) -> ClusterSurvey {
    let member = |(id, state): (u64, char)| {
        let details = Details { reachable: (1..10).collect(), free_bytes: 1, ..Details::default() };
        let report = Report {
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

fn details(survey: &mut ClusterSurvey, at: usize) -> &mut Details {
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
        findings(&survey),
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
