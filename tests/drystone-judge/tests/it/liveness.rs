//! Each rule for gray failures, kept and broken.

use drystone_judge::liveness::{Call, Conditions, Lease, Phase, Record, Span, Voter, check};
use std::time::Duration;

const FAST: Voter = Voter::Works(Duration::ZERO);
const SLOW: Voter = Voter::Works(Duration::from_millis(700));
const END: u64 = 30;

fn span(start: u64, end: u64) -> Span {
    Duration::from_secs(start)..Duration::from_secs(end)
}

/// Two calls per second to each member, with immediate answers.
fn calls<T: Copy>(members: &[usize], answer: T) -> Vec<Call<T>> {
    let at = |tick: u64| Duration::from_millis(tick * 500)..Duration::from_millis(tick * 500 + 10);
    let call = |tick, member| Call { member, span: at(tick), answer: Some(answer) };
    (0..2 * END).flat_map(|tick| members.iter().map(move |n| call(tick, *n))).collect()
}

fn set<T: Copy>(calls: &mut [Call<T>], members: &[usize], sent: &Span, answer: Option<T>) {
    for call in calls {
        if members.contains(&call.member) && sent.contains(&call.span.start) {
            call.answer = answer;
        }
    }
}

fn lease(renewals: Vec<Call<bool>>, lookups: Vec<Call<bool>>) -> Lease {
    Lease { id: 1, ttl: Duration::from_secs(3), granted: span(0, 0), renewals, lookups }
}

/// Three members that serve throughout, although these faults begin after 10 s.
fn record(voters: [Voter; 3], cuts: &[(usize, usize)]) -> Record {
    let faulty = Conditions { voters: voters.into(), cuts: cuts.into(), is_busy: false };
    Record {
        election_timeout: Duration::from_secs(1),
        phases: vec![
            Phase { span: span(0, 10), conditions: Conditions::healthy(3) },
            Phase { span: span(10, END), conditions: faulty },
        ],
        writes: calls(&[0, 1, 2], ()),
        terms: calls(&[0, 1, 2], 2),
        leases: vec![lease(calls(&[0, 1, 2], true), Vec::new())],
        ..Record::default()
    }
}

fn broken(record: &Record) -> Vec<&'static str> {
    check(record).verdict.violations().iter().map(|violation| violation.rule).collect()
}

#[track_caller]
fn assert_kept(record: &Record) {
    assert_eq!(check(record).verdict.to_string(), "");
}

#[test]
fn a_healthy_majority_must_write_soon_after_the_leaders_disk_hangs() {
    let mut record = record([Voter::Hung, FAST, FAST], &[(0, 1)]);
    set(&mut record.writes, &[0], &span(10, END), None);
    set(&mut record.writes, &[1, 2], &span(10, 15), None);
    assert_kept(&record);
    assert_eq!(check(&record).checked["majority-serves"], 2);

    set(&mut record.writes, &[2], &span(10, 18), None);
    assert_eq!(broken(&record), ["majority-serves"]);
}

#[test]
fn the_slack_is_added_to_the_five_election_timeouts() {
    let mut record = record([Voter::Hung, FAST, FAST], &[]);
    set(&mut record.writes, &[1, 2], &span(10, 16), None);
    assert_kept(&record);

    record.slack.catch_up = Duration::ZERO;
    assert_eq!(broken(&record), ["majority-serves"]);
}

#[test]
fn a_healthy_majority_must_renew_leases() {
    let mut record = record([Voter::Absent, FAST, FAST], &[]);
    set(&mut record.leases[0].renewals, &[1], &span(20, END), None);
    assert_eq!(broken(&record), ["majority-serves"]);
}

#[test]
fn a_backlog_delays_renewals_only_if_a_fault_may_have_changed_the_leader() {
    for (first, is_right) in [(Voter::Hung, true), (FAST, false)] {
        let mut record = record([first, FAST, FAST], &[]);
        record.phases[1].conditions.is_busy = true;
        set(&mut record.leases[0].renewals, &[0, 1, 2], &span(10, END), None);
        assert_eq!(!broken(&record).contains(&"majority-serves"), is_right);
    }
}

#[test]
fn in_a_partial_partition_either_majority_may_serve() {
    for (failing, is_right) in [(&[0][..], true), (&[1], true), (&[2], false), (&[0, 1], false)] {
        let mut record = record([FAST; 3], &[(0, 1)]);
        set(&mut record.writes, failing, &span(10, END), None);
        assert_eq!(broken(&record).is_empty(), is_right, "{failing:?}");
    }
}

#[test]
fn nothing_is_required_without_a_healthy_majority() {
    let mut record = record([Voter::Hung, FAST, FAST], &[(1, 2)]);
    set(&mut record.writes, &[0, 1, 2], &span(10, END), None);
    assert_kept(&record);
    assert_eq!(check(&record).checked["majority-serves"], 1);
}

#[test]
fn stalls_of_the_machine_extend_a_deadline_and_count_once() {
    let mut record = record([FAST; 3], &[]);
    set(&mut record.writes, &[0, 1, 2], &span(10, 20), None);
    record.stalls = vec![span(12, 15), span(11, 14)];
    assert_eq!(record.stalled(&span(0, END)), Duration::from_secs(4));
    assert_kept(&record);

    record.stalls = vec![span(12, 15), span(12, 15)];
    assert_eq!(broken(&record), ["majority-serves"]);
}

#[test]
fn only_a_fault_or_a_stall_excuses_an_election() {
    let with_election = |voters| {
        let mut record = record(voters, &[]);
        set(&mut record.terms, &[0, 1, 2], &span(15, END), Some(3));
        record
    };
    assert_eq!(broken(&with_election([FAST; 3])), ["leader-stays"]);
    assert_eq!(broken(&with_election([SLOW; 3])), ["leader-stays"]);
    assert_kept(&with_election([SLOW, FAST, FAST]));
    assert_kept(&Record { stalls: vec![span(13, 14)], ..with_election([FAST; 3]) });
}

#[test]
fn a_member_that_catches_up_with_an_old_term_is_no_election() {
    let mut record = record([FAST; 3], &[]);
    set(&mut record.terms, &[2], &span(0, 20), Some(1));
    assert_kept(&record);
}

#[test]
fn a_member_that_cannot_write_must_not_stay_ready() {
    let mut record = record([FAST; 3], &[(0, 1), (0, 2)]);
    set(&mut record.writes, &[0], &span(10, END), None);
    record.readiness = calls(&[0], ());
    assert_eq!(broken(&record), ["ready-serves"]);

    set(&mut record.readiness, &[0], &span(15, END), None);
    assert_kept(&record);
    assert_eq!(check(&record).checked["ready-serves"], 1);
}

/// A lease is renewed through these members without success from 10 s on, and is gone at `second`.
fn lose_lease(record: &mut Record, members: &[usize], second: u64) {
    let mut renewals = calls(members, true);
    set(&mut renewals, members, &span(10, second), None);
    set(&mut renewals, members, &span(second, END), Some(false));
    record.leases.push(lease(renewals, Vec::new()));
}

#[test]
fn a_lease_must_outlast_a_pause_of_all_members() {
    let mut record = record([Voter::Absent; 3], &[]);
    lose_lease(&mut record, &[1], 25);
    assert_eq!(broken(&record), ["lease-kept"]);
}

#[test]
fn a_lease_may_expire_if_its_renewals_were_not_sent_or_could_not_arrive() {
    let lost = |cuts, members| {
        let mut record = record([FAST; 3], cuts);
        lose_lease(&mut record, members, 14);
        record
    };
    assert_eq!(broken(&lost(&[(0, 1)], &[2])), ["lease-kept"]);
    assert_kept(&lost(&[(0, 1)], &[1]));
    assert_kept(&Record { stalls: vec![span(10, 12)], ..lost(&[], &[1]) });

    let mut record = lost(&[], &[1]);
    record.leases[1].renewals.retain(|call| call.answer.is_some());
    assert_kept(&record);
}

#[test]
fn a_lease_must_last_for_its_ttl_after_a_successful_renewal() {
    let mut record = record([Voter::Hung; 3], &[(0, 1)]);
    lose_lease(&mut record, &[1], 11);
    assert_eq!(broken(&record), ["lease-early"]);
}

#[test]
fn renewals_must_not_wait_for_a_busy_apply_thread() {
    let mut record = record([FAST; 3], &[]);
    record.phases[1].conditions.is_busy = true;
    set(&mut record.writes, &[0, 1, 2], &span(10, END), None);
    assert_kept(&record);
    assert!(check(&record).checked["renewal-prompt"] > 0);

    record.leases[0].renewals[70].span.end += Duration::from_secs(3);
    assert_eq!(broken(&record), ["renewal-prompt"]);
}

#[test]
fn a_dead_clients_lease_must_expire_on_time_in_a_healthy_cluster() {
    let expiring_at = |second, voters| {
        let mut lookups = calls(&[0], true);
        set(&mut lookups, &[0], &span(second, END), Some(false));
        let mut record = record(voters, &[]);
        record.leases.push(Lease { granted: span(10, 10), ..lease(Vec::new(), lookups) });
        record
    };
    assert_kept(&expiring_at(14, [FAST; 3]));
    assert_eq!(check(&expiring_at(14, [FAST; 3])).checked["lease-punctual"], 1);
    assert_eq!(broken(&expiring_at(17, [FAST; 3])), ["lease-punctual"]);
    assert_eq!(broken(&expiring_at(12, [FAST; 3])), ["lease-early"]);
    assert_kept(&expiring_at(17, [Voter::Absent, FAST, FAST]));
}

#[test]
fn under_faults_only_outages_and_elections_prolong_a_dead_clients_lease() {
    let mut record = record([Voter::Absent, FAST, FAST], &[]);
    record.leases.push(Lease { granted: span(10, 10), ..lease(Vec::new(), calls(&[1], true)) });
    set(&mut record.leases[1].lookups, &[1], &span(24, END), Some(false));
    assert_eq!(broken(&record), ["lease-bounded"]);

    let mut elected = record.clone();
    set(&mut elected.terms, &[0, 1, 2], &span(17, END), Some(3));
    assert_kept(&elected);

    set(&mut record.leases[0].renewals, &[0, 1, 2], &span(11, 16), None);
    assert_kept(&record);
}
