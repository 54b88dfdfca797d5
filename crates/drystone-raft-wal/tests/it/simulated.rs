//! Power cuts, failing disks, lost and reordered messages, and changes of the members, from a seed.

use crate::history::{Files, History};
use drystone_raft_wal::raft::{ConfChange, ConfChangeKind};
use drystone_raft_wal::wal::Disk as _;
use drystone_raft_wal::wal::testing::{CrashMode, Op, SimDisk};
use drystone_raft_wal::{Config, DurableReplica, Error, MemberId, Message};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

fn open(
    disk: &SimDisk,
    n: usize,
    seed: u64,
    files: Option<&Files>,
) -> Result<DurableReplica<History>, Error> {
    let mut config = Config::new("test", n as u64 + 1, 1..=3);
    (config.disk, config.seed) = (Arc::new(disk.clone()), Some(seed));
    (config.snapshot_entries, config.wal.segment_bytes) = (4, 4096);
    // A state on disk keeps up to three times as much log for a peer that is behind.
    config.snapshot_bytes = 1_000;
    DurableReplica::open("/m", config, History::open(files))
}

/// Returns how many snapshots were sent. The mutant loses synced writes in one power cut.
fn run(seed: u64, is_on_disk: bool, is_mutant: bool) -> usize {
    let rng = &mut StdRng::seed_from_u64(seed);
    let mut disks = [0; 4].map(|_| SimDisk::new(rng.random()));
    let files = [0; 4].map(|_| is_on_disk.then(Files::default));
    let mut earlier = None;
    let mut members: [Option<DurableReplica<History>>; 4] = Default::default();
    let (mut network, mut longest, mut snapshots) = (Vec::<Message>::new(), Vec::new(), 0);
    let mut late = Vec::<Message>::new();
    for step in 0..16_000_u16 {
        if is_mutant && step == 12_000 {
            earlier = Some(disks.each_ref().map(|disk| disk.fork(seed)));
        } else if let Some(earlier) = earlier.take_if(|_| step == 12_200) {
            (members, disks, network) = (Default::default(), earlier, Vec::new());
            disks.iter().for_each(|disk| disk.crash(CrashMode::Any));
        }
        let (n, has_faults) = (rng.random_range(0..4), step < 10_000);
        let Some(member) = &mut members[n] else {
            if rng.random_bool(0.02) {
                let injected = disks[n].injected();
                let opened = open(&disks[n], n, rng.random(), files[n].as_ref());
                assert!(
                    opened.is_ok() || disks[n].injected() != injected,
                    "seed {seed}: {opened:?}"
                );
                members[n] = opened.inspect_err(|_| disks[n].crash(CrashMode::Any)).ok();
            }
            network.retain(|it| it.to.0 != n as u64 + 1);
            continue;
        };
        let id = member.id();
        network.extend(late.extract_if(.., |it| it.to == id && rng.random_bool(0.02)));
        for message in
            Vec::from_iter(network.extract_if(.., |it| it.to == id && rng.random_bool(0.8)))
        {
            if !has_faults || rng.random_bool(0.9) {
                snapshots += usize::from(message.snapshot.is_some());
                let _ = member.step(Message::decode(message.encode()).unwrap());
                if has_faults && rng.random_bool(0.05) {
                    late.push(message);
                }
            }
        }
        match rng.random_range(0..400) {
            0..100 => member.tick(),
            100..120 if step < 14_000 => _ = member.propose(step.to_be_bytes().to_vec()),
            120..130 if !is_mutant => _ = member.read_index(vec![0; longest.len()]),
            130 if has_faults => {
                let kind =
                    if rng.random() { ConfChangeKind::AddNode } else { ConfChangeKind::RemoveNode };
                let _ = member.propose_conf_change(&ConfChange {
                    kind,
                    member: MemberId(4),
                    ..Default::default()
                });
            }
            131 if has_faults => disks[n].fail_nth(
                [Op::Write, Op::SyncData, Op::Create][rng.random_range(0..3)],
                rng.random_range(1..4),
            ),
            132..140 => member.machine.sync(),
            _ => {}
        }
        let advanced = member.advance(|message| network.push(message));
        assert!(
            !matches!(advanced, Err(Error::Offer(_) | Error::DiskState(_))),
            "seed {seed}: {advanced:?}"
        );
        if !longest.starts_with(&member.machine.commands) {
            assert!(
                member.machine.commands.starts_with(&longest),
                "seed {seed}: the histories differ"
            );
            longest.clone_from(&member.machine.commands);
        }
        let cuts_all = has_faults && rng.random_bool(0.0005);
        for m in (0..4).filter(|m| cuts_all || *m == n && advanced.is_err()) {
            members[m] = None;
            disks[m].crash(CrashMode::Any);
        }
    }
    assert!(longest.len() > 100, "seed {seed}");
    for member in &members[..3] {
        assert!(
            member.as_ref().unwrap().machine.commands == longest,
            "seed {seed}: a member stays behind"
        );
    }
    snapshots
}

#[test]
fn what_was_applied_is_never_lost_or_changed() {
    for is_on_disk in [false, true] {
        assert!((0..30).map(|seed| run(seed, is_on_disk, false)).sum::<usize>() > 30);
    }
}

#[test]
#[should_panic = "the histories differ"]
fn the_checker_finds_lost_writes() {
    run(0, false, true);
}

#[test]
fn a_damaged_snapshot_and_the_directory_of_another_member_or_group_are_refused() {
    let disk = SimDisk::new(1);
    open(&disk, 0, 0, None).unwrap();
    assert!(matches!(open(&disk, 1, 0, None), Err(Error::Wal(_))));
    let mut other = Config::new("other", 1, 1..=3);
    other.disk = Arc::new(disk.clone());
    assert!(matches!(DurableReplica::open("/m", other, History::default()), Err(Error::Wal(_))));
    assert!(disk.flip_bit("/m/snapshots/0".as_ref(), 5, 1));
    assert!(matches!(open(&disk, 0, 0, None), Err(Error::Snapshot { .. })));
}

#[test]
fn files_that_do_not_fit_the_log_are_refused() {
    let open = |disk: &SimDisk, files: Option<&Files>| {
        let mut config = Config::new("test", 1, [1]);
        (config.disk, config.snapshot_entries) = (Arc::new(disk.clone()), 2);
        DurableReplica::open("/m", config, History::open(files))
    };
    let (disk, files) = (SimDisk::new(1), Files::default());
    let mut member = open(&disk, Some(&files)).unwrap();
    while member.propose("a").is_err() {
        member.tick();
        member.advance(drop).unwrap();
    }
    member.advance(drop).unwrap();
    drop(member);

    let (new_disk, new_files) = (SimDisk::new(2), Files::default());
    for _ in 0..2 {
        for (disk, files) in [(&disk, None), (&disk, Some(&new_files)), (&new_disk, Some(&files))] {
            assert!(matches!(open(disk, files), Err(Error::Mismatch { .. })));
        }
    }
    assert_eq!(open(&disk, Some(&files)).unwrap().machine.commands, b"a");
}

#[test]
fn a_truncated_log_never_costs_the_snapshot() {
    let open = |disk: &SimDisk| {
        let mut config = Config::new("test", 1, [1]);
        (config.disk, config.snapshot_entries, config.wal.segment_bytes) =
            (Arc::new(disk.clone()), 2, 8192);
        DurableReplica::open("/m", config, History::default())
    };
    let disk = SimDisk::new(1);
    let mut member = open(&disk).unwrap();
    while member.propose("a").is_err() {
        member.tick();
        member.advance(drop).unwrap();
    }
    member.advance(drop).unwrap();
    drop(member);
    let name = disk.list("/m/wal".as_ref()).unwrap().into_iter().find(|it| it.starts_with('0'));
    let log = Path::new("/m/wal").join(name.unwrap());
    let whole = disk.contents(&log).unwrap();
    let states = (0..whole.len()).step_by(16).map(|length| {
        let copy = disk.fork(1);
        copy.set_contents(&log, &whole[..length]);
        open(&copy).ok().map(|it| it.machine.commands)
    });
    assert_eq!(BTreeSet::from_iter(states), [None, Some(b"a".to_vec())].into());
}
