//! Elections by ranks.

use crate::net::{Net, STEPS_PER_TICK};
use drystone_raft::{Message, MessageKind, Role};
use drystone_types::{MemberId, Term};

/// Groups of three and of five, each with its leader and term.
fn groups() -> impl Iterator<Item = (Net, u64, u64)> {
    (0..40).map(|seed| {
        let mut net = Net::new(3 + seed % 2 * 2, seed);
        net.run_until("a leader", |net| net.leader().is_some());
        net.run(5 * STEPS_PER_TICK);
        net.nodes
            .values_mut()
            .flat_map(|it| &mut it.replica)
            .for_each(|it| it.set_fast_failover(true));
        let (leader, term) = leadership(&mut net).unwrap();
        (net, leader, term)
    })
}

fn leadership(net: &mut Net) -> Option<(u64, u64)> {
    let leader = net.leader()?;
    Some((leader, net.replica(leader)?.term().0))
}

#[test]
fn a_disconnected_leader_is_replaced_in_one_term_without_a_random_timeout() {
    for (mut net, leader, term) in groups() {
        net.crash(leader);
        net.run(STEPS_PER_TICK / 2);
        let replicas = net.nodes.values_mut().flat_map(|it| &mut it.replica);
        replicas.for_each(|it| it.report_disconnected(MemberId(leader)));
        net.run(3 * STEPS_PER_TICK);
        assert_eq!(leadership(&mut net).map(|(_, term)| term), Some(term + 1));
    }
}

#[test]
fn a_leader_that_a_response_deposes_campaigns_at_once_unless_it_is_from_its_successor() {
    for (n, (mut net, leader, term)) in groups().enumerate() {
        let follower = MemberId(*net.nodes.keys().find(|id| **id != leader).unwrap());
        let replica = net.replica(leader).unwrap();
        let is_successor = n < 20;
        if is_successor {
            replica.transfer_leader(follower).unwrap();
        }

        let kind = MessageKind::AppendResponse;
        replica.step(Message::new(kind, follower, MemberId(leader), Term(term + 1))).unwrap();
        assert_eq!(replica.role(), if is_successor { Role::Follower } else { Role::PreCandidate });
    }
}

#[test]
fn a_silent_leader_is_replaced_after_a_random_timeout() {
    let mut early = 0;
    for (mut net, leader, term) in groups() {
        let timeout = net.config.election_ticks as u64 * STEPS_PER_TICK;
        net.crash(leader);
        net.run(timeout + STEPS_PER_TICK);
        early += usize::from(leadership(&mut net).is_some());
        net.run_until("a new leader", |net| net.leader().is_some());
        assert!(leadership(&mut net).unwrap().1 > term);
    }
    assert!(early < 30, "{early} of 40 groups had a leader just after one election timeout");
}

#[test]
fn one_follower_that_loses_the_leader_again_and_again_does_not_depose_it() {
    for (mut net, leader, term) in groups() {
        let follower = leader % 3 + 1;
        for round in 0..12 {
            net.cut.extend([(leader, follower), (follower, leader)].into_iter().take(round % 3));
            net.replica(follower).unwrap().report_disconnected(MemberId(leader));
            net.run(2 * round as u64 * STEPS_PER_TICK);
            net.cut.clear();
            net.run(2 * STEPS_PER_TICK);
        }
        assert_eq!(leadership(&mut net), Some((leader, term)));
    }
}
