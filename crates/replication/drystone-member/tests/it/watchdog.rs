//! Followers replace a leader that sends heartbeats but makes no progress.

use crate::bench::{Bench, ELECTION, ME, PATIENCE, THREE, TWO, Works};
use drystone_raft::{Message, MessageKind};
use drystone_types::{Entry, LogIndex, Term};

/// The ticks until a follower asks for pre-votes, if its leader says that it cannot commit entry `awaited`.
fn ticks_until_challenge(
    bench: &mut Bench,
    awaited: u64,
    mut meanwhile: impl FnMut(&mut Bench, usize),
) -> Option<usize> {
    let term = bench.node.leadership().term;
    bench.sent.clear();
    (1..=20 * ELECTION).find(|&ticks| {
        let heartbeat = Message::new(MessageKind::Heartbeat, TWO, ME, term);
        let (index, reject_hint) = (LogIndex(awaited), LogIndex(ticks as u64));
        bench.node.receive(Message { index, reject_hint, ..heartbeat }).unwrap();
        meanwhile(bench, ticks);
        bench.tick();
        bench.sent(MessageKind::PreVote) > 0
    })
}

/// For how many ticks no write could have completed.
fn blocked_ticks(stalled: drystone_member::StalledTicks) -> usize {
    stalled.log.max(stalled.commits)
}

#[test]
fn a_leader_says_in_its_heartbeats_which_entry_it_cannot_commit() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    let last_notice = |bench: &Bench| {
        let heartbeat = bench.sent.iter().rfind(|it| it.kind == MessageKind::Heartbeat).unwrap();
        (heartbeat.index.0, heartbeat.reject_hint.0, blocked_ticks(bench.node.stalled_ticks()))
    };
    bench.acknowledge = false;
    bench.put();
    bench.ticks(25);
    assert_eq!(last_notice(&bench), (2, 25, 25));

    bench.acknowledge = true;
    bench.ticks(2);
    assert_eq!(last_notice(&bench), (0, 0, 0));
}

#[test]
fn an_election_does_not_restart_the_time_without_writes() {
    let mut bench = Bench::follower();
    let challenged = ticks_until_challenge(&mut bench, 1, |_, _| {}).unwrap();
    assert!(bench.leads());
    bench.acknowledge = false;
    bench.put();
    bench.ticks(5);
    assert_eq!(blocked_ticks(bench.node.stalled_ticks()), challenged + 5);

    // After one write, only the next stall counts.
    bench.acknowledge = true;
    bench.ticks(2);
    bench.acknowledge = false;
    bench.put();
    bench.ticks(5);
    assert_eq!(blocked_ticks(bench.node.stalled_ticks()), 5);
}

#[test]
fn a_healthy_follower_replaces_a_leader_that_commits_nothing() {
    let mut bench = Bench::follower();
    assert_eq!(ticks_until_challenge(&mut bench, 1, |_, _| {}), Some(PATIENCE + 2));
    assert!(bench.leads());
}

#[test]
fn a_follower_waits_for_as_long_as_the_missing_entry_is_arriving() {
    let arrive =
        |bench: &mut Bench, ticks: usize| bench.node.set_bytes_arrived(ticks.min(100) as u64);
    let ticks = ticks_until_challenge(&mut Bench::follower(), 1, arrive);
    assert_eq!(ticks, Some(100 + PATIENCE + 2));
}

#[test]
fn a_follower_with_a_slow_disk_keeps_its_slow_leader() {
    let mut bench = Bench::follower();
    bench.works = Works::NoLog;
    let entries = vec![Entry { term: Term(1), index: LogIndex(1), ..Entry::default() }];
    bench
        .node
        .receive(Message { entries, ..Message::new(MessageKind::Append, TWO, ME, Term(1)) })
        .unwrap();
    bench.settle();

    let sync = |bench: &mut Bench, ticks: usize| {
        if ticks == 2 * ELECTION {
            bench.log_moves();
        }
    };
    let ticks = ticks_until_challenge(&mut bench, 1, sync).unwrap();
    assert!(ticks > 5 * ELECTION, "{ticks}");
}

#[test]
fn elections_that_do_not_end_a_stall_become_rarer() {
    let mut bench = Bench::follower();
    let waits = [(); 4].map(|()| {
        let ticks = ticks_until_challenge(&mut bench, 100, |_, _| {}).unwrap();
        let next_term = Term(bench.node.leadership().term.0 + 1);
        bench.node.receive(Message::new(MessageKind::Heartbeat, TWO, ME, next_term)).unwrap();
        bench.settle();
        ticks
    });
    // After each election, its log has grown, which restarts the count one tick later.
    assert_eq!(waits, [17, 18, 33, 63]);
}

#[test]
fn elections_that_end_their_stall_do_not_lengthen_the_patience_on_slow_disks() {
    let mut bench = Bench::follower();
    for _ in 0..5 {
        let ticks = ticks_until_challenge(&mut bench, 100, |_, _| {}).unwrap();
        assert!(ticks <= PATIENCE + 3, "{ticks}");

        // Each commit of the next leader takes seven ticks.
        let term = Term(bench.node.leadership().term.0 + 1);
        for tick in 0..4 * ELECTION as u64 {
            let heartbeat = Message::new(MessageKind::Heartbeat, TWO, ME, term);
            let (index, reject_hint) = (LogIndex(100), LogIndex(tick % 8));
            bench.node.receive(Message { index, reject_hint, ..heartbeat }).unwrap();
            bench.tick();
        }
    }
}
