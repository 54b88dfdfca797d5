//! Members that the log no longer reaches, and what the log costs meanwhile.

use crate::ELECTION_TICKS;
use crate::bench::applier_config;
use crate::cluster::Cluster;
use drystone_backend::MemBackend;
use drystone_member::Applier;
use drystone_types::MemberId;
use drystone_wal::testing::CrashMode;
use std::sync::Arc;

/// Bytes of applied entries that members keep for slow followers here.
const LOG_BYTES_MAX: u64 = 16 << 10;
/// A put and its place in the log.
const ENTRY_BYTES_MAX: u64 = 300;

/// Puts at the leader, one each tick, and holds every member to its bound of memory.
fn write(cluster: &mut Cluster, leader: MemberId, requests: std::ops::Range<u64>) {
    for request in requests {
        assert!(cluster.put(leader, request, &format!("k{}", request % 7)));
        cluster.tick();
        for id in cluster.ids().into_iter().filter(|id| cluster.is_up(*id)) {
            let bytes = cluster.log_bytes(id);
            assert!(bytes <= LOG_BYTES_MAX + ENTRY_BYTES_MAX, "{bytes}");
        }
    }
}

/// A leader, and another member that was away until it needs a snapshot, which is on its way.
fn behind(seed: u64) -> (Cluster, MemberId, MemberId) {
    let mut cluster = Cluster::narrow(3, seed, 10, LOG_BYTES_MAX);
    let (leader, followers) = cluster.elect();
    let away = followers[0];
    cluster.crash(away, CrashMode::Keep);
    write(&mut cluster, leader, 1..100);
    cluster.slow_snapshots = true;
    cluster.start(away);
    cluster.ticks(10);
    (cluster, leader, away)
}

#[test]
fn one_snapshot_is_enough_however_much_is_written_while_it_is_on_its_way() {
    let (mut cluster, leader, away) = behind(3);
    write(&mut cluster, leader, 100..1_000);
    cluster.deliver_snapshots();
    cluster.ticks(20);
    assert_eq!(cluster.digest(away), cluster.digest(leader));
    assert_eq!(cluster.installed, 1);
    // Nobody needs the old entries any more.
    write(&mut cluster, leader, 1_000..1_100);
    cluster.crash(away, CrashMode::Keep);
    write(&mut cluster, leader, 1_100..1_200);
    cluster.start(away);
    cluster.ticks(20);
    assert_eq!(cluster.installed, 2);
}

#[test]
fn entries_leave_memory_unless_the_leader_knows_of_a_peer_that_needs_them() {
    const REPLICATED_BYTES_MAX: u64 = LOG_BYTES_MAX / 16 + ENTRY_BYTES_MAX;
    let mut cluster = Cluster::narrow(3, 3, 1_000, LOG_BYTES_MAX);
    let (leader, followers) = cluster.elect();
    let (away, next) = (followers[0], followers[1]);
    write(&mut cluster, leader, 1..40);
    assert!(cluster.log_bytes(leader) <= REPLICATED_BYTES_MAX);
    cluster.crash(away, CrashMode::Keep);
    write(&mut cluster, leader, 40..80);
    assert!(cluster.log_bytes(leader) > 2 * REPLICATED_BYTES_MAX);
    assert!(cluster.log_bytes(next) <= REPLICATED_BYTES_MAX);

    // The next leader reads them from its disk.
    cluster.crash(leader, CrashMode::Keep);
    cluster.start(away);
    cluster.ticks(4 * ELECTION_TICKS);
    assert_eq!(cluster.leader(), Some(next));
    assert_eq!(cluster.digest(away), cluster.digest(next));
    assert_eq!(cluster.installed, 0);
}

#[test]
fn replicated_entries_leave_memory_when_they_are_old() {
    let mut cluster = Cluster::new(3, 3, 1_000);
    let (leader, followers) = cluster.elect();
    let (away, next) = (followers[0], followers[1]);
    cluster.crash(away, CrashMode::Keep);
    write(&mut cluster, leader, 1..10);
    assert!(cluster.log_bytes(next) > 0);
    cluster.ticks(51);
    assert_eq!(cluster.log_bytes(next), 0);
    assert!(cluster.log_bytes(leader) > 0);

    cluster.crash(leader, CrashMode::Keep);
    cluster.start(away);
    cluster.ticks(4 * ELECTION_TICKS);
    assert_eq!(cluster.digest(away), cluster.digest(next));
    assert_eq!(cluster.installed, 0);
}

#[test]
fn entries_do_not_pile_up_between_two_ticks() {
    let mut cluster = Cluster::narrow(3, 3, 1_000, LOG_BYTES_MAX);
    let (leader, _) = cluster.elect();
    for request in 1..200 {
        assert!(cluster.put(leader, request, "key"));
        cluster.settle();
        let bytes = cluster.log_bytes(leader);
        assert!(bytes <= LOG_BYTES_MAX / 16 + 2 * ENTRY_BYTES_MAX, "{bytes}");
    }
}

/// Two of them would take twice the memory.
#[test]
fn the_state_that_a_snapshot_replaces_is_gone_before_the_new_one_is_read() {
    let store = Arc::new(MemBackend::new());
    let held = Arc::downgrade(&store);
    let mut applier = Applier::<u64>::open(store, applier_config(1, 1)).unwrap();
    applier.clear().unwrap();
    assert_eq!(held.strong_count(), 0);
    applier.install(Arc::new(MemBackend::new())).unwrap();
}

#[test]
fn a_member_that_never_got_its_snapshot_gets_another() {
    let (mut cluster, leader, away) = behind(4);
    cluster.crash(away, CrashMode::Keep);
    cluster.deliver_snapshots();
    write(&mut cluster, leader, 100..300);
    cluster.start(away);
    cluster.ticks(20);
    assert_eq!(cluster.digest(away), cluster.digest(leader));
}
