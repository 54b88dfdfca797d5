//! Which follower gets the leadership when a leader gives it up.

use crate::bench::{Bench, ELECTION, ME, THREE, TWO};
use crate::cluster::Cluster;
use drystone_raft::MessageKind;
use drystone_types::MemberId;
use drystone_wal::testing::CrashMode;

/// A quiet cluster, its leader, and the followers in the order in which they win a tie.
fn elected(count: u16, catchup_entries: u64) -> (Cluster, MemberId, Vec<MemberId>) {
    let mut cluster = Cluster::new(count, 1, catchup_entries);
    let (leader, mut followers) = cluster.elect();
    followers.reverse();
    (cluster, leader, followers)
}

#[test]
fn a_member_that_has_just_stopped_is_not_chosen() {
    // Raft forgets which peers are active once in each election timeout.
    for phase in 0..ELECTION {
        let (mut cluster, leader, followers) = elected(5, 1_000);
        cluster.ticks(phase);
        cluster.crash(followers[0], CrashMode::Keep);
        cluster.crash(followers[1], CrashMode::Keep);
        // The transport notices one of them. The other only misses a heartbeat.
        cluster.tick();
        cluster.node(leader).unreachable(followers[0]);
        assert_eq!(cluster.node(leader).hand_over(), Some(followers[2]));
        cluster.settle();
        assert_eq!(cluster.leader(), Some(followers[2]));
    }
}

#[test]
fn the_next_follower_is_tried_when_one_does_not_take_over() {
    let (mut cluster, leader, followers) = elected(5, 1_000);
    cluster.crash(followers[0], CrashMode::Keep);
    cluster.node(followers[1]).set_quarantined(true);
    assert_eq!(cluster.node(leader).hand_over(), Some(followers[0]));
    cluster.ticks(6);
    assert_eq!(cluster.leader(), Some(followers[2]));
}

#[test]
fn the_next_follower_is_tried_at_once_when_one_is_lost() {
    let (mut cluster, leader, followers) = elected(3, 1_000);
    cluster.crash(followers[0], CrashMode::Keep);
    assert_eq!(cluster.node(leader).hand_over(), Some(followers[0]));
    cluster.node(leader).unreachable(followers[0]);
    cluster.tick();
    assert_eq!(cluster.leader(), Some(followers[1]));
}

#[test]
fn a_leader_that_finds_no_successor_takes_proposals_again() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.node.hand_over().unwrap();
    (0..=ELECTION).for_each(|_| bench.tick());
    bench.put();
    (0..3 * ELECTION).for_each(|_| bench.tick());
    assert!(bench.leads());
    assert_eq!(bench.sent(MessageKind::TimeoutNow), 4);
}

#[test]
fn a_leader_that_cannot_make_snapshots_hands_over_to_a_member_that_needs_none() {
    let (mut cluster, leader, followers) = elected(3, 10);
    let (away, other) = (followers[0], followers[1]);
    cluster.crash(away, CrashMode::Keep);
    for request in 1..100 {
        cluster.put(leader, request, "k");
        cluster.tick();
    }
    cluster.failing_snapshots.push(leader);
    cluster.start(away);
    cluster.ticks(ELECTION);
    assert_eq!(cluster.leader(), Some(other));
    assert_eq!(cluster.digest(away), cluster.digest(other));
}

#[test]
fn leadership_moves_ever_less_often_when_no_member_can_make_snapshots() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    let mut handed_over_at = Vec::new();
    for failures in 1..=800 {
        bench.node.snapshot_failed(TWO);
        if bench.node.status().transferee.is_some() {
            handed_over_at.push(failures);
            (0..=ELECTION).for_each(|_| bench.tick());
        }
    }
    assert_eq!(handed_over_at, [4, 8, 16, 32, 64, 128, 256, 512, 768]);
}

#[test]
fn the_follower_that_has_been_connected_longest_is_chosen() {
    for (restarted, stayed) in [(0, 1), (1, 0)] {
        let (mut cluster, leader, followers) = elected(3, 1_000);
        cluster.ticks(ELECTION);
        cluster.crash(followers[restarted], CrashMode::Keep);
        cluster.node(leader).unreachable(followers[restarted]);
        cluster.start(followers[restarted]);
        cluster.ticks(30 * ELECTION);
        assert_eq!(cluster.node(leader).hand_over(), Some(followers[stayed]));
    }
}
