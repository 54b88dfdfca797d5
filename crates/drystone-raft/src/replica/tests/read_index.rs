//! Reads of followers, with and without a round of heartbeats.

use super::*;
use crate::error::StepError;

fn ask(replica: &mut Replica, peer: MemberId) -> Out {
    let entries = vec![entry(0, 0, "name")];
    replica.step(Message { entries, ..from(peer, MessageKind::ReadIndex, 0) }).unwrap();
    settle(replica)
}

fn is_answered(replica: &mut Replica, peer: MemberId) -> bool {
    ask(replica, peer).kinds().contains(&MessageKind::ReadIndexResponse)
}

/// A follower in term 3 with one entry, and the response to its read.
fn reading_follower() -> (Replica, Message) {
    let mut replica = group(&[1, 2, 3], &[]);
    replica.step(append(3, 0, 0, vec![entry(1, 3, "x")], 1)).unwrap();
    replica.read_index("read".into()).unwrap();
    let entries = settle(&mut replica).of(MessageKind::ReadIndex, TWO).entries.clone();
    let response = from(TWO, MessageKind::ReadIndexResponse, 3);
    (replica, Message { index: LogIndex(5), commit: LogIndex(1), entries, ..response })
}

#[test]
fn the_leader_of_three_answers_with_its_term_and_commit_index_and_asks_nobody() {
    let mut replica = leader();
    replica.propose_batch(vec!["committed".into(), "not yet".into()]).unwrap();
    replica.step(ack(TWO, 1, 2)).unwrap();
    settle(&mut replica);

    let expected = Message {
        index: LogIndex(2),
        commit: LogIndex(1),
        entries: vec![entry(0, 0, "name")],
        ..Message::new(MessageKind::ReadIndexResponse, ME, THREE, Term(1))
    };
    assert_eq!(ask(&mut replica, THREE).messages, [expected]);
}

#[test]
fn only_a_voter_that_forms_a_quorum_with_the_leader_is_answered_at_once() {
    for (voters, learners, is_quorum) in [
        (&[1, 2][..], &[][..], true),
        (&[1, 2, 3], &[4], true),
        (&[1, 3], &[2], false),
        (&[1, 2, 3, 4], &[], false),
        (&[1, 2, 3, 4, 5], &[], false),
    ] {
        let mut replica = group(voters, learners);
        elect(&mut replica, &members(&voters[1..]));
        for peer in members(&[&voters[1..], learners].concat()) {
            replica.step(ack(peer, 1, 1)).unwrap();
        }
        assert_eq!(is_answered(&mut replica, TWO), is_quorum, "{voters:?} {learners:?}");
    }
}

#[test]
fn a_fourth_voter_counts_once_it_is_applied() {
    let mut replica = leader();
    replica.propose_conf_change(&change_of(ConfChangeKind::AddNode, MemberId(4))).unwrap();
    assert!(is_answered(&mut replica, TWO));

    replica.step(ack(TWO, 1, 2)).unwrap();
    settle(&mut replica);
    assert!(!is_answered(&mut replica, TWO));
}

#[test]
fn a_request_confirms_no_other_read() {
    let mut replica = leader();
    replica.read_index("mine".into()).unwrap();
    assert_eq!(ask(&mut replica, TWO).reads, []);
}

#[test]
fn a_follower_that_gets_no_entries_gets_a_heartbeat_with_its_read() {
    let mut replica = leader();
    replica.report_unreachable(TWO);
    assert_eq!(ask(&mut replica, TWO).kinds(), [MessageKind::Heartbeat; 2]);
}

#[test]
fn a_response_from_an_earlier_term_confirms_nothing() {
    let (mut replica, response) = reading_follower();
    replica.step(Message { term: Term(2), ..response.clone() }).unwrap();
    assert_eq!(settle(&mut replica).reads, []);

    replica.step(response).unwrap();
    let confirmed = ReadState { context: "read".into(), index: LogIndex(5) };
    assert_eq!(settle(&mut replica).reads, [confirmed]);
}

#[test]
fn a_follower_that_has_lost_entries_notices_it_before_its_read_is_confirmed() {
    let (mut replica, response) = reading_follower();
    let error = StepError::LogLost { commit: LogIndex(5), last: LogIndex(1) };
    assert_eq!(replica.step(Message { commit: LogIndex(5), ..response }), Err(error));

    let out = settle(&mut replica);
    assert_eq!((out.reads, out.dropped), (vec![], vec!["read".into()]));
}
