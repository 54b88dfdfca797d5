//! The first election after a restart.

use super::*;
use crate::replica::cold_start::HAS_SEEN_LEADER;
use drystone_types::HardState;

/// A restarted replica in term 2 that has asked for pre-votes. It knows that entry 1 is committed.
fn restarted(voters: &[u64], second: Entry) -> Replica {
    let recovered = Recovered {
        hard_state: HardState { term: Term(2), vote: MemberId(0), commit: LogIndex(1) },
        conf_state: conf(voters, &[]),
        entries: vec![entry(1, 2, ""), second],
        applied: LogIndex(1),
        ..Recovered::default()
    };
    let mut replica = start(Config::new(ME), recovered);
    replica.wait_for_all_voters();
    replica.campaign().unwrap();
    replica
}

fn grant(peer: MemberId) -> Message {
    from(peer, MessageKind::PreVoteResponse, 3)
}

fn rejection(peer: MemberId, commit: u64, term: u64) -> Message {
    let response = from(peer, MessageKind::PreVoteResponse, 2);
    Message { reject: true, commit: LogIndex(commit), log_term: Term(term), ..response }
}

/// Ticks until one of three voters becomes a candidate, if each pre-vote round gets these responses.
fn ticks_until_candidate(responses: &[Message]) -> Option<usize> {
    let mut replica = restarted(&[1, 2, 3], entry(2, 2, ""));
    (0..1_000).find(|_| {
        if settle(&mut replica).kinds().contains(&MessageKind::PreVote) {
            responses.iter().for_each(|response| replica.step(response.clone()).unwrap());
        }
        replica.tick();
        replica.role() == Role::Candidate
    })
}

#[test]
fn the_first_election_waits_a_bounded_time_for_all_voters() {
    assert_eq!(ticks_until_candidate(&[grant(TWO), grant(THREE)]), Some(0));
    assert_eq!(ticks_until_candidate(&[grant(TWO)]), Some(20));
    assert_eq!(ticks_until_candidate(&[grant(TWO), rejection(THREE, 9, 2)]), Some(300));
}

#[test]
fn the_first_election_need_not_wait_for_an_election_timeout() {
    for (has_fast_failover, expected) in [(true, 0..1), (false, 2..12)] {
        let mut replica = group(&[1, 2, 3], &[]);
        replica.set_fast_failover(has_fast_failover);
        replica.hasten_first_election();
        let ticks = (0..30).find(|_| {
            let has_asked = settle(&mut replica).kinds().contains(&MessageKind::PreVote);
            replica.tick();
            has_asked
        });
        assert!(expected.contains(&ticks.unwrap()), "{ticks:?}");
    }
}

#[test]
fn a_voter_that_kept_running_ends_the_wait() {
    let response = Message { reject_hint: HAS_SEEN_LEADER, ..grant(TWO) };
    assert_eq!(ticks_until_candidate(&[response]), Some(0));
}

#[test]
fn the_last_voter_learns_from_the_removed_one_that_the_removal_is_committed() {
    let removal = change_of(ConfChangeKind::RemoveNode, TWO);
    // A commit index from another term names a different entry.
    for (term, role) in [(2, Role::Leader), (1, Role::PreCandidate)] {
        let mut replica = restarted(&[1, 2], change_entry(2, 2, &removal));
        settle(&mut replica);
        replica.step(rejection(TWO, 2, term)).unwrap();
        for _ in 0..30 {
            settle(&mut replica);
            replica.tick();
        }
        assert_eq!(replica.role(), role);
    }
}
