//! Disks that return to an old state.

use crate::basics::led;
use crate::net::{Net, STEPS_PER_TICK};
use drystone_types::LogIndex;

/// Long enough for several elections.
const A_WHILE: u64 = 200 * STEPS_PER_TICK;

/// Three replicas, of which one was down while 30 entries were committed, and another has lost
/// them: the net, the leader that has them, the one that lost them, and the one that was down.
fn forgetful() -> (Net, u64, u64, u64) {
    let (mut net, leader) = led(3, 7);
    let others: Vec<_> = net.nodes.keys().copied().filter(|id| *id != leader).collect();
    let (away, loser) = (others[0], others[1]);
    net.crash(away);
    let image = net.image(loser);
    for _ in 0..30 {
        assert!(net.propose(leader));
    }
    let newest = LogIndex(net.checks.newest_commit() + 30);
    net.run_until("30 entries", |net| {
        net.nodes.values().filter(|node| node.store.index >= newest).count() == 2
    });
    net.crash(loser);
    net.put_back(loser, image);
    net.start(loser);
    net.run_until("the loss is known", |net| {
        net.nodes[&loser].replica.as_ref().unwrap().has_lost_entries()
    });
    (net, leader, loser, away)
}

#[test]
fn two_members_that_lack_acknowledged_entries_elect_no_leader() {
    let (mut net, leader, loser, away) = forgetful();
    net.crash(leader);
    net.start(away);
    net.run(A_WHILE);
    assert_eq!(net.leader(), None);
    // Nor after a restart.
    net.crash(loser);
    net.start(loser);
    net.run(A_WHILE);
    assert_eq!(net.leader(), None);

    let newest = LogIndex(net.checks.newest_commit());
    net.start(leader);
    net.run_until("all replicas have all entries", |net| {
        net.nodes.values().all(|node| node.store.index > newest)
    });
    // The replica that had lost entries counts again.
    assert_eq!(net.leader(), Some(leader));
    net.crash(leader);
    net.run_until("a new leader", |net| net.leader().is_some());
}

#[test]
fn lost_entries_are_sent_again_while_the_others_continue() {
    let (mut net, _, loser, away) = forgetful();
    net.start(away);
    let newest = LogIndex(net.checks.newest_commit());
    net.run_until("all replicas have all entries", |net| {
        net.nodes.values().all(|node| node.store.index > newest)
    });
    assert!(!net.replica(loser).unwrap().has_lost_entries());
}
