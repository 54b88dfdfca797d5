//! Replicas whose disks returned to an old state.

use super::*;
use crate::error::StepError;

/// A follower at term 3 that has one entry, and whose leader has recorded that it had five.
fn forgetful() -> Replica {
    let mut replica = group(&[1, 2, 3], &[]);
    replica.step(append(3, 0, 0, vec![entry(1, 3, "x")], 1)).unwrap();
    settle(&mut replica);
    let heartbeat = Message { commit: LogIndex(5), ..from(TWO, MessageKind::Heartbeat, 3) };
    let error = StepError::LogLost { commit: LogIndex(5), last: LogIndex(1) };
    assert_eq!(replica.step(heartbeat), Err(error));
    replica
}

/// Requests a vote with the longest possible log; returns whether it is granted.
fn votes(replica: &mut Replica, candidate: MemberId, term: u64) -> bool {
    let mut given = Vec::new();
    for kind in [MessageKind::PreVote, MessageKind::Vote] {
        let mut ask = from(candidate, kind, term);
        (ask.index, ask.log_term) = (LogIndex(99), Term(term - 1));
        replica.step(ask).unwrap();
        given.extend(settle(replica).messages);
    }
    given.iter().any(|answer| !answer.reject)
}

/// Stops the replica and starts another one from its disk.
fn restarted(replica: &Replica, hard_state: HardState) -> Replica {
    let entries = replica.entries_after(LogIndex(0)).unwrap();
    let conf_state = conf(&[1, 2, 3], &[]);
    start(Config::new(ME), Recovered { hard_state, conf_state, entries, ..Recovered::default() })
}

#[test]
fn who_lost_entries_neither_votes_nor_leads_until_a_later_leader_has_sent_them_again() {
    let mut replica = forgetful();
    assert!(replica.has_lost_entries());
    assert_eq!(replica.term(), Term(4), "it starts a new term, which deposes the leader");
    settle(&mut replica);
    replica.step(from(TWO, MessageKind::Heartbeat, 3)).unwrap();
    assert_eq!(settle(&mut replica).messages[0].term, Term(4));

    assert!(!votes(&mut replica, THREE, 5) && replica.campaign().is_err());
    (0..100).for_each(|_| replica.tick());
    assert_eq!((replica.role(), replica.term()), (Role::Follower, Term(4)));

    // Old entries are not sufficient: only one of the new term proves that all before it are there.
    replica.step(append(6, 1, 3, vec![entry(2, 3, "y"), entry(3, 3, "z")], 1)).unwrap();
    settle(&mut replica);
    assert!(replica.has_lost_entries() && !votes(&mut replica, THREE, 7));
    replica.step(append(6, 3, 3, vec![entry(4, 6, "")], 1)).unwrap();
    assert!(replica.has_lost_entries(), "it is not durable yet");
    settle(&mut replica);
    assert!(!replica.has_lost_entries());
    (0..10).for_each(|_| replica.tick());
    assert!(votes(&mut replica, THREE, 7));
}

#[test]
fn lost_entries_are_remembered_after_a_restart() {
    let mut replica = forgetful();
    let hard_state = replica.ready().unwrap().hard_state.expect("a new term and a vote");
    let mut replica = restarted(&replica, hard_state);
    assert!(replica.has_lost_entries() && !votes(&mut replica, THREE, 9));

    // A torn write: the missing entries without the hard state after them.
    replica.step(append(6, 1, 3, vec![entry(2, 6, "")], 1)).unwrap();
    let mut replica = restarted(&replica, hard_state);
    assert!(!replica.has_lost_entries() && votes(&mut replica, THREE, 9));
}

#[test]
fn entries_that_come_back_are_lost_once_at_most() {
    let mut replica = forgetful();
    replica.step(append(6, 1, 3, vec![entry(2, 6, "")], 1)).unwrap();
    settle(&mut replica);
    assert!(!replica.has_lost_entries());
    // This process ran all the time. Entry 5 was acknowledged by another process.
    let heartbeat = Message { commit: LogIndex(5), ..from(TWO, MessageKind::Heartbeat, 6) };
    let index = LogIndex(5);
    let last = LogIndex(2);
    assert_eq!(replica.step(heartbeat), Err(StepError::SecondProcess { index, last }));
}

#[test]
fn a_leader_that_lost_its_log_steps_down() {
    let mut replica = leader();
    let error = StepError::AckBeyondLog { from: TWO, index: LogIndex(7), last: LogIndex(1) };
    assert_eq!(replica.step(ack(TWO, 1, 7)), Err(error));
    assert_eq!((replica.role(), replica.term()), (Role::Follower, Term(2)));
    assert!(replica.has_lost_entries());
}

#[test]
fn a_term_with_two_leaders_is_left() {
    let mut follower = group(&[1, 2, 3], &[]);
    follower.step(from(TWO, MessageKind::Heartbeat, 1)).unwrap();
    for mut replica in [follower, leader()] {
        let leads = replica.leader().unwrap();
        let error = StepError::TwoLeaders { term: Term(1), claims: THREE, leads };
        assert_eq!(replica.step(from(THREE, MessageKind::Append, 1)), Err(error));
        assert_eq!((replica.role(), replica.leader()), (Role::Follower, None));
        settle(&mut replica);
        // Each of the two steps down at this response.
        replica.step(from(THREE, MessageKind::Append, 1)).unwrap();
        assert_eq!(settle(&mut replica).of(MessageKind::AppendResponse, THREE).term, Term(2));
        assert!(votes(&mut replica, THREE, 3), "it has lost nothing itself");
    }
}

#[test]
fn a_recovered_leader_keeps_leading_beside_a_follower_with_a_longer_log() {
    let mut replica = forgetful();
    replica.step(append(6, 1, 3, vec![entry(2, 6, "")], 1)).unwrap();
    settle(&mut replica);
    elect(&mut replica, &[TWO]);

    let error = StepError::AckBeyondLog { from: THREE, index: LogIndex(9), last: LogIndex(3) };
    assert_eq!(replica.step(ack(THREE, 7, 9)), Err(error));
    assert_eq!(replica.role(), Role::Leader);
}
