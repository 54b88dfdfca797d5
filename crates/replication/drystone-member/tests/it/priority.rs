//! Leader priorities.

use crate::ELECTION_TICKS;
use crate::bench::{Bench, ELECTION, ME, THREE, TWO, Works};
use crate::cluster::Cluster;
use drystone_raft::{Message, MessageKind};
use drystone_types::{Entry, LeaderPriorities, LogIndex, MemberId, Term};
use drystone_wal::testing::CrashMode;

/// Three members. The first one leads when they get their priorities.
struct Site {
    cluster: Cluster,
    ids: [MemberId; 3],
    priorities: LeaderPriorities,
}

impl Site {
    fn new(seed: u64, priorities: [u64; 3]) -> Self {
        let mut cluster = Cluster::new(3, seed, 1_000);
        cluster.ticks(ELECTION_TICKS);
        let mut ids: [MemberId; 3] = cluster.ids().try_into().unwrap();
        ids.sort_by_key(|id| Some(*id) != cluster.leader());
        let priorities = ids.into_iter().zip(priorities.map(|it| it.try_into().unwrap())).collect();
        let mut site = Self { cluster, ids, priorities };
        for id in ids {
            site.cluster.node(id).set_priorities(site.priorities.clone());
        }
        site
    }

    fn start(&mut self, id: MemberId) {
        self.cluster.start(id);
        self.cluster.node(id).set_priorities(self.priorities.clone());
    }

    /// The ticks until a member leads, if it does within so many.
    fn leads_within(&mut self, id: MemberId, ticks_max: usize) -> Option<usize> {
        (1..=ticks_max).find(|_| {
            self.cluster.tick();
            self.cluster.leader() == Some(id)
        })
    }
}

#[test]
fn a_leader_waits_ten_timeouts_for_the_best_member_and_an_arbiter_two_ticks() {
    for (own, ticks) in [(50, 10 * ELECTION + 1), (0, 2)] {
        let mut site = Site::new(1, [own, 70, 100]);
        assert_eq!(site.leads_within(site.ids[2], 1_000), Some(ticks));
        let term = site.cluster.node(site.ids[2]).leadership().term;
        site.cluster.ticks(30 * ELECTION);
        assert_eq!(site.cluster.node(site.ids[2]).leadership().term, term);
    }
}

#[test]
fn members_of_higher_priority_go_first_in_an_election_and_in_a_hand_over() {
    for seed in 0..10 {
        for (priorities, better) in [([100, 50, 60], 2), ([100, 60, 50], 1)] {
            let mut site = Site::new(seed, priorities);
            site.cluster.crash(site.ids[0], CrashMode::Keep);
            assert!(site.leads_within(site.ids[better], 4 * ELECTION).is_some(), "seed {seed}");

            let mut site = Site::new(seed, priorities);
            assert_eq!(site.cluster.node(site.ids[0]).hand_over(), Some(site.ids[better]));
        }
    }
}

#[test]
fn a_member_that_crashes_whenever_it_has_run_for_a_while_soon_leads_no_more() {
    let mut site = Site::new(1, [50, 0, 100]);
    let best = site.ids[2];
    let mut has_led = Vec::new();
    for _ in 0..6 {
        site.cluster.ticks(30 * ELECTION);
        has_led.push(site.cluster.leader() == Some(best));
        site.cluster.crash(best, CrashMode::Keep);
        site.cluster.ticks(ELECTION_TICKS);
        site.start(best);
    }
    assert_eq!(has_led, [true, true, false, false, false, false]);
    assert!(site.leads_within(best, 50 * ELECTION).is_some(), "it has stopped crashing");
}

#[test]
fn no_transfer_holds_up_writes_for_a_member_that_could_not_lead() {
    let mut site = Site::new(1, [50, 50, 100]);
    let [leader, other, best] = site.ids;
    site.cluster.node(best).set_quarantined(true);
    for request in 1..30 * ELECTION as u64 {
        site.cluster.tick();
        assert!(site.cluster.put(leader, request, "k"));
    }
    site.cluster.settle();
    assert_eq!(site.cluster.node(leader).hand_over(), Some(other));
    site.cluster.node(best).set_quarantined(false);
    assert!(site.leads_within(best, 12 * ELECTION).is_some());
}

#[test]
fn an_arbiter_with_the_newest_entries_leads_until_another_member_has_them() {
    let mut site = Site::new(1, [50, 50, 0]);
    let [leader, behind, arbiter] = site.ids;
    site.cluster.tick();
    assert!(!site.cluster.node(leader).needs_arbiter());
    site.cluster.crash(behind, CrashMode::Keep);
    assert!(site.cluster.put(leader, 1, "k"));
    site.cluster.ticks(ELECTION);
    assert!(site.cluster.node(leader).needs_arbiter());

    site.cluster.crash(leader, CrashMode::Keep);
    site.start(behind);
    assert!(site.leads_within(arbiter, ELECTION_TICKS).is_some());
    assert!(site.leads_within(behind, 4).is_some());
    assert_eq!(site.cluster.digest(behind).0, site.cluster.answers[&1]);
}

#[test]
fn an_arbiter_does_not_hand_back_to_a_member_that_has_just_given_up() {
    let mut site = Site::new(1, [50, 50, 0]);
    let [leader, other, arbiter] = site.ids;
    site.cluster.crash(other, CrashMode::Keep);
    site.cluster.ticks(2 * ELECTION);
    assert_eq!(site.cluster.node(leader).hand_over(), Some(arbiter));
    assert_eq!(site.leads_within(leader, 1_000), Some(10 * ELECTION + 2));
}

#[test]
fn an_idle_leader_tests_the_disk_of_a_better_member_with_one_entry() {
    let mut site = Site::new(1, [50, 50, 100]);
    let before = site.cluster.node(site.ids[2]).status().last;
    site.cluster.ticks(9 * ELECTION);
    assert_eq!(site.cluster.node(site.ids[2]).status().last, before.next());
}

#[test]
fn a_follower_declines_from_a_slow_sync_until_a_fast_one() {
    let mut bench = Bench::follower();
    bench.node.set_priorities([(ME, 100.try_into().unwrap())].into_iter().collect());
    let mut declines_after_sync_of = |ticks| {
        let last = bench.node.status().last;
        let mut append = Message::new(MessageKind::Append, TWO, ME, Term(1));
        append.entries = vec![Entry { index: last.next(), term: Term(1), ..Entry::default() }];
        (append.index, append.commit) = (last, last.next());
        append.log_term = Term(u64::from(last > LogIndex(0)));
        bench.works = Works::NoLog;
        bench.node.receive(append).unwrap();
        bench.settle();
        for tick in 0..3 * ELECTION {
            if tick == ticks {
                bench.works = Works::All;
                bench.work();
            }
            bench.tick();
            bench.receive_heartbeat();
        }
        bench.sent.last().unwrap().reject
    };
    assert_eq!([3, 4, 3].map(&mut declines_after_sync_of), [false, true, false]);

    // Without further writes it would never get to a fast one.
    assert!(declines_after_sync_of(4));
    for _ in 0..10 * ELECTION {
        bench.tick();
        bench.receive_heartbeat();
    }
    assert!(!bench.sent.last().unwrap().reject);
}

#[test]
fn a_leader_does_not_hand_over_to_a_member_of_equal_priority() {
    for priorities in [[50, 50, 0], [0, 0, 0], [100, 100, 50]] {
        let mut site = Site::new(1, priorities);
        let before = site.cluster.node(site.ids[0]).leadership();
        site.cluster.ticks(30 * ELECTION);
        assert_eq!(site.cluster.node(site.ids[0]).leadership(), before);
    }
}

#[test]
fn a_member_that_reaches_fewer_voters_than_the_leader_gets_no_hand_over() {
    let mut site = Site::new(1, [60, 50, 100]);
    let [_, other, best] = site.ids;
    site.cluster.node(best).set_unreachable_voters(1);
    assert_eq!(site.leads_within(best, 30 * ELECTION), None);
    site.cluster.crash(other, CrashMode::Keep);
    assert!(site.leads_within(best, 12 * ELECTION).is_some(), "the leader reaches no more");
}

#[test]
fn an_arbiter_hands_over_as_quickly_each_time() {
    let mut site = Site::new(1, [100, 50, 0]);
    let [best, _, arbiter] = site.ids;
    for round in 0..20 {
        site.cluster.ticks(ELECTION);
        site.cluster.node(best).transfer_leader(arbiter).unwrap();
        site.cluster.settle();
        assert_eq!(site.cluster.leader(), Some(arbiter));
        assert!(site.leads_within(best, 3).is_some(), "round {round}");
    }
}

#[test]
fn an_arbiter_that_removes_the_leader_does_not_become_its_successor() {
    let mut site = Site::new(1, [100, 50, 0]);
    let [_, other, arbiter] = site.ids;
    site.cluster.node(arbiter).ask_for_leadership();
    site.cluster.settle();
    assert_eq!(site.cluster.leader(), Some(other));
}

#[test]
fn a_leader_with_a_slow_disk_needs_the_arbiter() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.node.set_priorities([(THREE, 0.try_into().unwrap())].into_iter().collect());
    for (works, needs_arbiter) in [(Works::All, false), (Works::NoLog, true)] {
        bench.works = works;
        bench.put();
        (0..5).for_each(|_| bench.tick());
        assert_eq!(bench.node.needs_arbiter(), needs_arbiter);
    }
}
