//! Members whose disks went back in time, with their real log and store.

use crate::ELECTION_TICKS;
use crate::cluster::Cluster;
use drystone_types::MemberId;
use drystone_wal::testing::CrashMode;

/// Of three members one was down while 30 writes were answered, and another got an older copy of
/// its disks: the leader, the one that lost the writes, and the one that was down.
fn forgetful() -> (Cluster, MemberId, MemberId, MemberId) {
    let mut cluster = Cluster::new(3, 11, 1_000);
    let (leader, others) = cluster.elect();
    let (away, loser) = (others[0], others[1]);
    cluster.crash(away, CrashMode::Keep);
    cluster.crash(loser, CrashMode::Keep);
    let copy = cluster.copy(loser);
    cluster.start(loser);
    for request in 1..=30 {
        assert!(cluster.put(leader, request, &format!("k{request}")));
        cluster.tick();
    }
    assert_eq!(cluster.answers.len(), 30);
    cluster.crash(loser, CrashMode::Keep);
    cluster.put_back(loser, copy);
    cluster.start(loser);
    cluster.tick();
    (cluster, leader, loser, away)
}

#[test]
fn a_member_with_an_old_copy_of_its_disks_elects_no_leader_that_lacks_acknowledged_writes() {
    let (mut cluster, leader, loser, away) = forgetful();
    cluster.crash(leader, CrashMode::Keep);
    cluster.start(away);
    cluster.ticks(3 * ELECTION_TICKS);
    assert_eq!(cluster.leader(), None);
    cluster.crash(loser, CrashMode::Lose);
    cluster.start(loser);
    cluster.ticks(3 * ELECTION_TICKS);
    assert_eq!(cluster.leader(), None, "it knows it after a restart");

    cluster.start(leader);
    cluster.ticks(3 * ELECTION_TICKS);
    assert_eq!(cluster.leader(), Some(leader));
    let whole = cluster.digest(leader);
    assert_eq!(whole.0, 31, "every answered write is there");
    assert_eq!((cluster.digest(loser), cluster.digest(away)), (whole, whole));
    // With all it had acknowledged, it votes again.
    cluster.crash(leader, CrashMode::Keep);
    cluster.ticks(3 * ELECTION_TICKS);
    assert!(cluster.leader().is_some());
}

#[test]
fn a_member_that_is_forced_to_go_on_alone_gets_its_vote_back() {
    let (mut cluster, leader, loser, _) = forgetful();
    cluster.crash(leader, CrashMode::Keep);
    cluster.crash(loser, CrashMode::Keep);
    cluster.force(loser);
    cluster.start(loser);
    cluster.ticks(ELECTION_TICKS);
    assert_eq!(cluster.leader(), Some(loser));
}

#[test]
fn volume_snapshots_from_different_moments_come_back_with_the_newest_data() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(if seed % 2 == 0 { 3 } else { 5 }, seed, 1_000);
        let mut copies = Vec::new();
        let mut newest = None;
        for (request, id) in (1..).zip(cluster.ids()) {
            cluster.ticks(3 * ELECTION_TICKS);
            assert!(cluster.put(cluster.leader().unwrap(), request, "k"));
            cluster.ticks(2);
            newest = Some(cluster.digest(id));
            cluster.crash(id, CrashMode::Keep);
            copies.push((id, cluster.copy(id)));
            cluster.start(id);
        }

        cluster.ids().into_iter().for_each(|id| cluster.crash(id, CrashMode::Keep));
        // The oldest copies start first, and have a majority before the newest one runs.
        for (id, copy) in copies {
            cluster.put_back(id, copy);
            cluster.start(id);
            cluster.ticks(8);
        }
        cluster.ticks(3 * ELECTION_TICKS);

        assert!(cluster.leader().is_some(), "seed {seed}");
        for id in cluster.ids() {
            assert_eq!(Some(cluster.digest(id)), newest, "seed {seed}");
        }
    }
}
