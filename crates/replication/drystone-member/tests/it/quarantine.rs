//! A quarantined member leads only when no other can, and only to hand over.

use crate::ELECTION_TICKS;
use crate::bench::{Bench, ELECTION, ME, TWO};
use crate::cluster::Cluster;
use drystone_raft::{Message, MessageKind};
use drystone_types::{MemberId, Term};
use drystone_wal::testing::CrashMode;

/// Of three members, a quarantined one has `entries` more than a sound one that has just restarted. The
/// third is down. Returns the first two.
fn ahead_in_quarantine(seed: u64, entries: u64) -> (Cluster, MemberId, MemberId) {
    let mut cluster = Cluster::new(3, seed, 10);
    let (leader, followers) = cluster.elect();
    cluster.crash(followers[0], CrashMode::Keep);
    for request in 1..=entries {
        assert!(cluster.put(leader, request, "k"));
        cluster.tick();
    }
    cluster.crash(followers[1], CrashMode::Keep);
    cluster.node(leader).set_quarantined(true);
    cluster.ticks(ELECTION);
    assert_eq!(cluster.leader(), None);
    cluster.start(followers[0]);
    (cluster, leader, followers[0])
}

/// The leader after each of so many ticks.
fn leaders(cluster: &mut Cluster, ticks: usize) -> Vec<Option<MemberId>> {
    let after_tick = |_| {
        cluster.tick();
        cluster.leader()
    };
    (0..ticks).map(after_tick).collect()
}

#[test]
fn a_quarantined_member_with_the_newest_entries_passes_them_on_and_hands_over() {
    for seed in 0..5 {
        let (mut cluster, quarantined, sound) = ahead_in_quarantine(seed, 3);
        let leaders = leaders(&mut cluster, ELECTION_TICKS);
        let led = leaders.iter().filter(|leader| **leader == Some(quarantined)).count();
        assert!((1..=ELECTION / 2).contains(&led), "{leaders:?}");
        assert_eq!(cluster.leader(), Some(sound));
        assert!(cluster.put(sound, 9, "k"));
        cluster.settle();
        assert_eq!(cluster.answers[&9], 5, "after the three writes that only it had");
    }
}

#[test]
fn a_quarantined_member_campaigns_whatever_else_its_former_leader_sends() {
    use MessageKind::{
        AppendResponse, Heartbeat, HeartbeatResponse, PreVote, PreVoteResponse, Vote,
    };
    for (kind, term, campaigns) in [
        (Heartbeat, 1, false),
        (PreVote, 2, true),
        (PreVoteResponse, 2, true),
        (Vote, 1, true),
        (AppendResponse, 1, true),
        (HeartbeatResponse, 1, true),
    ] {
        let mut bench = Bench::follower();
        bench.node.set_quarantined(true);
        for _ in 0..6 * ELECTION {
            if bench.sent(PreVote) == 0 {
                let _ = bench.node.receive(Message::new(kind, TWO, ME, Term(term)));
                bench.tick();
            }
        }
        assert_eq!(bench.sent(PreVote) > 0, campaigns, "{kind:?}");
    }
}

#[test]
fn a_quarantined_member_sends_no_snapshot_and_does_not_stay_leader() {
    let (mut cluster, quarantined, _) = ahead_in_quarantine(1, 100);
    let leaders = leaders(&mut cluster, 3 * ELECTION_TICKS);
    assert!(leaders.contains(&Some(quarantined)));
    assert!(leaders.windows(ELECTION).all(|leaders| leaders.contains(&None)), "{leaders:?}");
    assert_eq!(cluster.installed, 0);
}

#[test]
fn a_quarantined_member_is_not_elected_while_another_can_be() {
    for seed in 0..10 {
        let mut cluster = Cluster::new(3, seed, 10);
        let (leader, followers) = cluster.elect();
        cluster.node(followers[0]).set_quarantined(true);
        cluster.ticks(ELECTION_TICKS);
        cluster.crash(leader, CrashMode::Keep);
        assert!(!leaders(&mut cluster, ELECTION_TICKS).contains(&Some(followers[0])));
        assert_eq!(cluster.leader(), Some(followers[1]));
    }
}

#[test]
fn a_quarantined_single_voter_is_not_elected() {
    let mut cluster = Cluster::new(1, 1, 10);
    let id = cluster.ids()[0];
    cluster.node(id).set_quarantined(true);
    assert_eq!(leaders(&mut cluster, ELECTION_TICKS), [None; ELECTION_TICKS]);
}
