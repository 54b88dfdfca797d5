//! A member with a stalled log or apply side does not lead, and does not campaign.

use crate::bench::{Bench, ELECTION, ME, PATIENCE, THREE, TWO, Works};
use drystone_raft::{Message, MessageKind};
use drystone_types::{Entry, LogIndex, Term};

/// A follower that has received a committed entry and cannot finish its work on it.
fn stalled_follower(works: Works) -> Bench {
    let mut bench = Bench::follower();
    bench.works = works;
    let entries = vec![Entry { term: Term(1), index: LogIndex(1), ..Entry::default() }];
    let append = Message::new(MessageKind::Append, TWO, ME, Term(1));
    bench.node.receive(Message { entries, commit: LogIndex(1), ..append }).unwrap();
    bench.settle();
    bench
}

#[test]
fn a_leader_with_a_stalled_log_or_apply_side_hands_over_after_the_patience() {
    for works in [Works::NoLog, Works::NoApply] {
        let mut bench = Bench::leader(&[ME, TWO, THREE]);
        bench.works = works;
        bench.put();
        assert_eq!(bench.ticks_until_deposed(2 * ELECTION), Some(PATIENCE + 1), "{works:?}");
        assert_eq!(bench.sent(MessageKind::TimeoutNow), 1, "{works:?}");
    }
}

#[test]
fn a_stalled_leader_stays_while_no_follower_acknowledges_its_entries() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.works = Works::NoLog;
    bench.acknowledge = false;
    bench.put();
    assert_eq!(bench.ticks_until_deposed(30 * ELECTION), None);
}

#[test]
fn a_stalled_leader_without_a_successor_steps_down_half_an_election_timeout_later() {
    for works in [Works::NoLog, Works::NoApply] {
        let mut bench = Bench::leader(&[ME, TWO, THREE]);
        bench.works = works;
        bench.put();
        let led = (0..3 * ELECTION).take_while(|_| {
            bench.tick();
            bench.leads()
        });
        assert_eq!(led.count(), PATIENCE + ELECTION / 2, "{works:?}");
        let asked = bench.sent.iter().filter(|it| it.kind == MessageKind::TimeoutNow);
        let asked = Vec::from_iter(asked.map(|message| message.to));
        assert_eq!(asked, [THREE, TWO], "{works:?}");
        // And it leaves the election to the others.
        for _ in 0..if works == Works::NoLog { 10 * ELECTION } else { 3 * ELECTION } {
            bench.tick();
            assert!(!bench.leads(), "{works:?}");
        }
        bench.works = Works::All;
        bench.work();
        bench.ticks(3 * ELECTION);
        assert!(bench.leads(), "it may lead again once its work came back: {works:?}");
    }
}

#[test]
fn heartbeats_do_not_wait_for_the_log_nor_for_the_apply_side() {
    for works in [Works::NoLog, Works::NoApply] {
        let mut bench = Bench::leader(&[ME, TWO, THREE]);
        bench.works = works;
        bench.put();
        for _ in 0..ELECTION {
            let before = bench.sent(MessageKind::Heartbeat);
            bench.tick();
            assert_eq!(bench.sent(MessageKind::Heartbeat), before + 2, "{works:?}");
        }
    }
}

#[test]
fn a_leader_whose_disk_is_slow_but_moves_goes_on_leading() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.works = Works::NoLog;
    for tick in 1..=30 * ELECTION {
        if tick % 3 == 0 {
            bench.put();
        }
        if tick % ELECTION == 0 {
            bench.log_moves();
        }
        bench.tick();
        assert!(bench.leads() && bench.sent(MessageKind::TimeoutNow) == 0, "at tick {tick}");
    }
}

#[test]
fn a_leader_that_works_through_a_long_batch_goes_on_leading() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.works = Works::NoApply;
    bench.put();
    for tick in 1..=30 * ELECTION {
        bench.node.set_apply_progress((tick / 5) as u64);
        assert_eq!(bench.ticks_until_deposed(1), None, "at tick {tick}");
    }
    assert_eq!(bench.ticks_until_deposed(2 * ELECTION), Some(PATIENCE));
}

#[test]
fn an_idle_leader_goes_on_leading() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    for _ in 0..10 * ELECTION {
        bench.tick();
        assert!(bench.leads());
    }
    assert_eq!(bench.sent(MessageKind::TimeoutNow), 0);
}

#[test]
fn a_lone_voter_with_a_hung_disk_goes_on_leading() {
    let mut bench = Bench::leader(&[ME]);
    bench.works = Works::NoLog;
    bench.put();
    for _ in 0..10 * ELECTION {
        bench.tick();
        assert!(bench.leads());
    }
}

#[test]
fn a_member_with_a_stalled_log_or_apply_side_neither_campaigns_nor_takes_over_leadership() {
    for works in [Works::NoLog, Works::NoApply] {
        let mut bench = stalled_follower(works);
        for _ in 0..=ELECTION {
            bench.tick();
            bench.receive_heartbeat();
        }
        let asked =
            |bench: &Bench| bench.sent(MessageKind::PreVote) + bench.sent(MessageKind::Vote);
        bench.receive_timeout_now();
        assert_eq!((asked(&bench), bench.node.leadership().term), (0, Term(1)), "{works:?}");
        bench.ticks(if works == Works::NoLog { 10 * ELECTION } else { 3 * ELECTION });
        assert_eq!((asked(&bench), bench.leads()), (0, false), "{works:?}");
        // Its work comes back, and it is like any other.
        bench.works = Works::All;
        bench.work();
        bench.ticks(3 * ELECTION);
        assert!(bench.leads(), "{works:?}");
    }
}

/// Regression: it never campaigned, although the others could not win against its longer log.
#[test]
fn a_member_with_a_stalled_apply_side_leads_as_a_last_resort_and_hands_over() {
    let mut bench = stalled_follower(Works::NoApply);
    for _ in 0..=ELECTION {
        bench.tick();
        bench.receive_heartbeat();
    }

    let ticks = (1..=5 * ELECTION).find(|_| {
        bench.tick();
        bench.leads()
    });
    assert!(ticks > Some(3 * ELECTION), "{ticks:?}");
    assert!(bench.ticks_until_deposed(ELECTION).is_some());
    assert_eq!(bench.sent(MessageKind::TimeoutNow), 1);
}

#[test]
fn votes_that_come_while_the_apply_side_is_stalled_do_not_make_a_leader() {
    let mut bench = stalled_follower(Works::NoApply);
    for _ in 0..ELECTION {
        bench.tick();
        bench.receive_heartbeat();
    }
    // It campaigns just before the stall is noticed; the votes come after.
    bench.node.receive(Message::new(MessageKind::TimeoutNow, TWO, ME, Term(1))).unwrap();
    let effects = bench.node.effects();
    let asked = effects.append.iter().flat_map(|append| &append.then_send);
    let asked: Vec<_> = asked.filter(|m| m.kind == MessageKind::Vote).cloned().collect();
    assert_eq!(asked.len(), 2, "{effects:?}");
    effects.append.iter().for_each(|append| bench.node.persisted(append.number));
    bench.node.tick();
    bench.settle();
    asked.into_iter().for_each(|message| bench.answer(message));
    bench.settle();
    assert_eq!((bench.leads(), bench.node.leadership().term), (false, Term(2)));
}
