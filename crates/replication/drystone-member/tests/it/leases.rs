//! Leases end after a quorum has confirmed the leader, a bounded number at a time, and before
//! anything else.

use crate::bench::{Bench, ME, THREE, TWO, Works, applier_config};
use crate::cluster::Cluster;
use bytes::Bytes;
use drystone_api::drystonepb::tenancy_change::Change;
use drystone_api::etcdserverpb::{
    InternalRaftRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RequestHeader,
};
use drystone_api::transferpb::{Step, Write, step::Action};
use drystone_backend::MemBackend;
use drystone_machine::MachineConfig;
use drystone_machine::command::Command;
use drystone_member::{Applier, Decision, LeaderCommand, Leadership};
use drystone_raft::{Config, MessageKind, ProposeError};
use drystone_types::{Entry, LeaseId, LogIndex, Term};
use drystone_wal::testing::CrashMode;
use prost::Message as _;
use std::sync::Arc;
use std::time::Duration;

fn end(bench: &Bench, id: i64) -> LeaderCommand {
    LeaderCommand {
        decision: Decision::Revoke(LeaseId(id)),
        term: bench.node.leadership().term,
        decided_at: LogIndex(0),
    }
}

/// The leases that appended entries end.
fn ended(bench: &Bench) -> Vec<i64> {
    let requests = bench.appended.iter().map(|entry| InternalRaftRequest::decode(&entry.data[..]));
    requests.flatten().filter_map(|request| Some(request.lease_revoke?.id)).collect()
}

#[test]
fn a_lease_ends_only_after_a_quorum_answered_a_round_that_began_after_the_decision() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.answers_heartbeats = false;
    bench.node.read(1).unwrap();
    bench.settle();
    let command = end(&bench, 7);
    bench.node.propose_as_leader(command).unwrap();
    bench.ticks(3);
    assert!(ended(&bench).is_empty(), "no member has answered");
    // The answers to the read's round came too early for the decision.
    bench.catch_up();
    bench.answers_heartbeats = false;
    bench.settle();
    assert_eq!((&bench.served[..], &ended(&bench)[..]), (&[1][..], &[][..]));
    bench.catch_up();
    bench.settle();
    assert_eq!(ended(&bench), [7]);
}

#[test]
fn a_renewal_waits_only_for_the_entries_that_concern_its_lease() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.works = Works::NoApply;
    let put = Some(PutRequest { key: "k".into(), lease: 9, ..Default::default() });
    let requests = [
        InternalRaftRequest {
            lease_grant: Some(LeaseGrantRequest { id: 7, ttl: 5 }),
            ..Default::default()
        },
        InternalRaftRequest {
            lease_revoke: Some(LeaseRevokeRequest { id: 8 }),
            ..Default::default()
        },
        InternalRaftRequest { put, ..Default::default() },
    ];
    for request in requests {
        bench.node.propose(request.encode_to_vec().into()).unwrap();
    }
    bench.settle();

    let awaited = [&[7][..], &[8], &[9], &[7, 8, 9]].map(|ids| {
        bench.node.confirm_renewal(ids.iter().copied().map(LeaseId).collect(), 1).unwrap();
        let heartbeats = bench.node.effects().send;
        heartbeats.into_iter().for_each(|heartbeat| bench.answer(heartbeat));
        bench.node.effects().reads[0].0.0
    });
    assert_eq!(awaited, [2, 3, 0, 3]);
}

#[test]
fn the_batches_of_an_import_do_not_stop_the_lease_clock() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.works = Works::NoApply;
    let mut runs_behind = |command: Command| {
        let mut request = InternalRaftRequest::default();
        let extension = command.put_into(&mut request);
        bench.node.propose([request.encode_to_vec(), extension].concat().into()).unwrap();
        bench.settle();
        [(); 2].map(|()| bench.node.can_confirm_renewals())
    };
    let step = |action| Command::Transfer(Step { action: Some(action), ..Step::default() }.into());

    let batches = [
        step(Action::Write(Write { leases: [(7, 60)].into(), pairs: Vec::new() })),
        Command::Tenancy(Change::ClearTenant(Default::default())),
        Command::Tenancy(Change::ImportKeys(Default::default())),
    ];
    assert_eq!(batches.map(&mut runs_behind), [[true, true]; 3]);
    assert_eq!(runs_behind(step(Action::Finish(0))), [true, false]);
}

#[test]
fn a_lease_ends_although_large_entries_are_applied_while_its_quorum_is_asked() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.answers_heartbeats = false;
    let command = end(&bench, 7);
    bench.node.propose_as_leader(command).unwrap();
    for _ in 0..8 {
        bench.node.propose(Bytes::from(vec![0; 1 << 20])).unwrap();
        bench.settle();
        bench.node.flushed(LogIndex(0));
    }
    bench.catch_up();
    bench.settle();
    assert_eq!(ended(&bench), [7]);
}

#[test]
fn a_leader_that_lost_its_term_while_it_asked_ends_no_lease() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.answers_heartbeats = false;
    let command = end(&bench, 7);
    bench.node.propose_as_leader(command.clone()).unwrap();
    bench.settle();
    let term = Term(bench.node.leadership().term.0 + 1);
    let heartbeat = drystone_raft::Message::new(MessageKind::Heartbeat, TWO, ME, term);
    bench.node.receive(heartbeat).unwrap();
    bench.catch_up();
    bench.settle();
    assert!(ended(&bench).is_empty());
    assert_eq!(bench.node.propose_as_leader(command), Err(ProposeError::Dropped));
}

#[test]
fn ends_of_leases_wait_for_room_in_front_of_what_clients_propose() {
    let config =
        Config { uncommitted_bytes_max: 1 << 20, unapplied_bytes_max: 2 << 20, ..Config::new(ME) };
    let mut bench = Bench::with(&[ME, TWO, THREE], config).elected();
    bench.acknowledge = false;
    let large = Bytes::from(vec![0; 1 << 19]);
    while bench.node.propose(large.clone()).is_ok() {
        bench.settle();
    }
    let taken = bench.appended.len();
    for id in 1..=3 {
        let command = end(&bench, id);
        bench.node.propose_as_leader(command).unwrap();
    }
    bench.settle();
    assert_eq!(bench.appended.len(), taken, "there is no room");
    bench.acknowledge = true;
    for peer in [TWO, THREE] {
        let index = bench.appended.last().unwrap().index;
        let term = bench.node.leadership().term;
        let ack = drystone_raft::Message::new(MessageKind::AppendResponse, peer, ME, term);
        bench.node.receive(drystone_raft::Message { index, ..ack }).unwrap();
    }
    bench.settle();
    assert_eq!(ended(&bench), [1, 2, 3], "the room that came is theirs first");
    bench.node.propose(large).unwrap();
    bench.settle();
    assert_eq!(bench.appended.len(), taken + 4);
}

#[test]
fn a_remaining_time_does_not_follow_the_checkpoint_of_a_later_renewal() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    bench.works = Works::NoApply;
    let checkpoint = |bench: &Bench, id, seconds| LeaderCommand {
        decision: Decision::Checkpoint(vec![(LeaseId(id), seconds)]),
        ..end(bench, id)
    };
    let [zero, overtaken, other] =
        [(7, 0), (7, 700), (8, 700)].map(|(id, seconds)| checkpoint(&bench, id, seconds));
    bench.node.propose_as_leader(zero).unwrap();
    bench.settle();
    assert_eq!(bench.node.propose_as_leader(overtaken.clone()), Err(ProposeError::Dropped));
    bench.node.propose_as_leader(other).unwrap();

    let decided_at = bench.appended.last().unwrap().index;
    bench.node.propose_as_leader(LeaderCommand { decided_at, ..overtaken }).unwrap();
}

#[test]
fn crowds_of_reads_do_not_keep_leases_from_ending() {
    let mut bench = Bench::leader(&[ME, TWO, THREE]);
    let mut read = 0;
    while bench.node.read(read).is_ok() {
        read += 1;
    }
    let command = end(&bench, 7);
    bench.node.propose_as_leader(command).unwrap();
    bench.settle();
    bench.settle();
    assert_eq!(ended(&bench), [7]);
}

/// Entries that an applier is given, numbered by themselves.
struct Log(u64);

impl Log {
    fn entry(&mut self, data: Bytes) -> Entry {
        self.0 += 1;
        Entry { term: Term(1), index: LogIndex(self.0), data, ..Entry::default() }
    }

    fn request(&mut self, request: InternalRaftRequest) -> Entry {
        let header = Some(RequestHeader::default());
        self.entry(InternalRaftRequest { header, ..request }.encode_to_vec().into())
    }

    /// Grants a lease of two seconds.
    fn grant(&mut self, id: i64) -> Entry {
        let lease_grant = Some(LeaseGrantRequest { ttl: 2, id });
        self.request(InternalRaftRequest { lease_grant, ..Default::default() })
    }
}

/// The applier of a leader that has applied the first entry of its term.
fn leading_applier(expiries_max: usize, checkpoints_max: usize) -> (Applier<u64>, Log) {
    let config = applier_config(expiries_max, checkpoints_max);
    let mut applier = Applier::<u64>::open(Arc::new(MemBackend::new()), config).unwrap();
    let mut log = Log(0);
    applier.lead(Leadership { leader: ME, term: Term(1), is_leader: true });
    applier.apply(&[log.entry(Bytes::new())], Duration::ZERO).unwrap();
    (applier, log)
}

const ENDS_MAX: usize = 250;

#[test]
fn a_crowd_of_leases_that_run_out_together_ends_a_bounded_number_at_a_time() {
    const LEASES: i64 = 100_000;
    let (mut applier, mut log) = leading_applier(ENDS_MAX, 100);
    let mut now = Duration::ZERO;
    for from in (1..=LEASES).step_by(10_000) {
        let grants: Vec<_> = (from..from + 10_000).map(|id| log.grant(id)).collect();
        applier.apply(&grants, now).unwrap();
    }
    assert!(applier.lease_commands(now).is_empty(), "none has run out");

    now += Duration::from_secs(3);
    let (mut under_way, mut passes, mut left) = (Vec::new(), 0, LEASES);
    while left > 0 {
        now += Duration::from_millis(1);
        let commands = applier.lease_commands(now);
        under_way.extend(commands.into_iter().map(|command| command.decision));
        assert!(under_way.len() <= ENDS_MAX, "{} ends are under way", under_way.len());
        assert_eq!(applier.lease_commands(now), [], "until those are applied");
        let revokes: Vec<_> = under_way
            .drain(..)
            .filter_map(|decision| {
                let Decision::Revoke(LeaseId(id)) = decision else { return None };
                let lease_revoke = Some(LeaseRevokeRequest { id });
                Some(log.request(InternalRaftRequest { lease_revoke, ..Default::default() }))
            })
            .collect();
        applier.apply(&revokes, now).unwrap();
        left -= i64::try_from(revokes.len()).unwrap();
        passes += 1;
    }
    assert_eq!(passes, usize::try_from(LEASES).unwrap() / ENDS_MAX);
    assert!(applier.machine().leases().is_empty());
}

#[test]
fn an_end_that_is_lost_on_its_way_is_asked_for_again_and_frees_its_place() {
    let (mut applier, mut log) = leading_applier(2, 100);
    let retry = MachineConfig::default().lease.expiry_retry;
    for id in 1..=3 {
        applier.apply(&[log.grant(id)], Duration::ZERO).unwrap();
    }
    let ids = |commands: Vec<LeaderCommand>| -> Vec<_> {
        commands.into_iter().map(|command| command.decision).collect()
    };
    let [one, two, three] = [1, 2, 3].map(|id| Decision::Revoke(LeaseId(id)));
    let now = Duration::from_secs(3);
    assert_eq!(ids(applier.lease_commands(now)), [one.clone(), two.clone()]);
    assert_eq!(ids(applier.lease_commands(now + retry / 2)), []);
    // Both are lost: the third had to wait for them only so long.
    let mut again = ids(applier.lease_commands(now + retry));
    again.extend(ids(applier.lease_commands(now + retry + retry)));
    assert!([one, two, three].iter().all(|end| again.contains(end)), "{again:?}");
}

#[test]
fn a_later_empty_entry_does_not_revive_an_expired_lease() {
    let (mut applier, mut log) = leading_applier(1, 1);
    applier.apply(&[log.grant(1)], Duration::ZERO).unwrap();

    let now = Duration::from_secs(3);
    assert_eq!(applier.lease_commands(now)[0].decision, Decision::Revoke(LeaseId(1)));
    applier.apply(&[log.entry(Bytes::new())], now).unwrap();
    assert_eq!(applier.renew(LeaseId(1), now), Ok(None));
}

#[test]
fn what_is_left_of_a_lease_survives_a_change_of_leader() {
    const TTL: i64 = 1_000;
    let mut cluster = Cluster::new(3, 4, 1_000);
    let (leader, _) = cluster.elect();
    assert!(cluster.grant(leader, 7, TTL));
    // 650 s, in which the remainder is logged after 300 s and after 600 s.
    cluster.ticks(6_500);
    let before = cluster.remaining(leader, 7).unwrap();
    assert!((340..=350).contains(&before), "{before}");
    cluster.crash(leader, CrashMode::Lose);
    let (successor, _) = cluster.elect();
    assert_ne!(successor, leader);
    let after = cluster.remaining(successor, 7).unwrap();
    let full = TTL - 600;
    assert!(after > before - 10, "never early: {before}, then {after}");
    assert!(after <= full + 1, "the granted time does not begin again: {after}");
    // And it ends by itself, at most what was logged later.
    cluster.ticks(10 * usize::try_from(full + 10).unwrap());
    assert_eq!(cluster.remaining(successor, 7), None);
}
