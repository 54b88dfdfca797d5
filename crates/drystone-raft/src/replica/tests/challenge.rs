//! Pre-votes against a leader that is still heard.

use super::*;

/// Follows member 2 in term 1, and has one entry.
fn follower(voters: &[u64]) -> Replica {
    let mut replica = group(voters, &[]);
    replica.step(append(1, 0, 0, vec![entry(1, 1, "")], 1)).unwrap();
    settle(&mut replica);
    replica
}

fn request(kind: MessageKind) -> Message {
    Message { index: LogIndex(1), log_term: Term(1), ..from(THREE, kind, 2) }
}

#[test]
fn a_challenge_changes_nothing_until_a_majority_joins_it() {
    let mut replica = follower(&[1, 2, 3, 4, 5]);
    replica.challenge_leader(true);
    replica.tick();
    assert_eq!(settle(&mut replica).kinds(), [MessageKind::PreVote; 4]);

    replica.step(from(THREE, MessageKind::PreVoteResponse, 2)).unwrap();
    replica.step(from(THREE, MessageKind::PreVoteResponse, 2)).unwrap();
    assert_eq!((replica.leader(), replica.term()), (Some(TWO), Term(1)));
    let out = settle(&mut replica);
    assert!(out.messages.iter().all(|it| it.to == TWO));
    assert_eq!(out.of(MessageKind::PreVote, TWO).reject_hint, LogIndex(1), "it lacks one vote");

    replica.step(from(MemberId(4), MessageKind::PreVoteResponse, 2)).unwrap();
    assert_eq!((replica.role(), replica.term()), (Role::Candidate, Term(2)));
    assert_eq!(settle(&mut replica).kinds(), [MessageKind::Vote; 4]);
}

#[test]
fn only_a_challenger_answers_candidates_while_it_hears_its_leader() {
    let mut replica = follower(&[1, 2, 3]);
    replica.step(request(MessageKind::PreVote)).unwrap();
    assert_eq!(settle(&mut replica).kinds(), []);

    replica.challenge_leader(true);
    replica.step(request(MessageKind::PreVote)).unwrap();
    assert!(!settle(&mut replica).of(MessageKind::PreVoteResponse, THREE).reject);
    assert_eq!((replica.leader(), replica.term()), (Some(TWO), Term(1)));

    replica.challenge_leader(false);
    replica.step(request(MessageKind::Vote)).unwrap();
    assert_eq!(settle(&mut replica).kinds(), []);

    replica.challenge_leader(true);
    replica.step(request(MessageKind::Vote)).unwrap();
    assert!(!settle(&mut replica).of(MessageKind::VoteResponse, THREE).reject);
}

#[test]
fn a_late_pre_vote_does_not_depose_a_leader_that_has_recovered() {
    let mut replica = follower(&[1, 2, 3]);
    replica.challenge_leader(true);
    replica.tick();
    replica.challenge_leader(false);
    replica.step(from(THREE, MessageKind::PreVoteResponse, 2)).unwrap();
    assert_eq!((replica.leader(), replica.term()), (Some(TWO), Term(1)));
}

#[test]
fn a_leader_that_has_stepped_down_does_not_delay_the_election_by_asking_for_pre_votes() {
    let mut replica = follower(&[1, 2, 3]);
    replica.set_fast_failover(true);
    let ticks = replica.election_ticks();
    (1..ticks).for_each(|_| replica.tick());

    replica.step(Message { from: TWO, ..request(MessageKind::PreVote) }).unwrap();
    assert!(!settle(&mut replica).of(MessageKind::PreVoteResponse, TWO).reject);

    // The longest timeout is one tick short of two election timeouts.
    (0..ticks).for_each(|_| replica.tick());
    assert_eq!(replica.role(), Role::PreCandidate);
}
