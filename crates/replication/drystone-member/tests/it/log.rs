//! The log side by itself.

use drystone_member::drive::{LogInput, LogLoop, LogLoopConfig};
use drystone_member::{Append, LogHold, LogWriter};
use drystone_raft::SnapshotMeta;
use drystone_types::{ClusterId, ConfState, Entry, HardState, LogIndex, MemberId, Term};
use drystone_wal::testing::SimDisk;
use drystone_wal::{Config, Identity, Wal};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const DIR: &str = "/wal";

fn identity() -> Identity {
    Identity { cluster: ClusterId(1), member: MemberId(1) }
}

fn append(number: u64, snapshot: Option<SnapshotMeta>, entries: Vec<Entry>) -> Append {
    Append { number, snapshot, entries, hard_state: None, must_sync: true, then_send: Vec::new() }
}

fn entry(index: u64) -> Entry {
    Entry { term: Term(1), index: LogIndex(index), data: vec![7; 100].into(), ..Entry::default() }
}

/// A writer whose buffer has no room left, and the disk below.
fn full(entries: u64) -> (LogWriter, SimDisk) {
    let disk = SimDisk::new(1);
    let config = Config { buffer_bytes_max: 256, ..Config::default() };
    let wal = Wal::create(Arc::new(disk.clone()), Path::new(DIR), config, identity()).unwrap();
    let mut log = LogWriter::new(wal, None);
    for index in 1..=entries {
        log.append(append(index, None, vec![entry(index)])).unwrap();
    }
    (log, disk)
}

#[test]
fn entries_that_a_snapshot_has_overruled_are_not_read_back_as_committed() {
    let (mut log, _disk) = full(3);
    let state = HardState { term: Term(1), vote: MemberId(1), commit: LogIndex(3) };
    let uncommitted = append(4, None, vec![entry(4), entry(5)]);
    log.append(Append { hard_state: Some(state), ..uncommitted }).unwrap();

    let conf_state = ConfState { voters: vec![MemberId(1)], learners: Vec::new() };
    let data = bytes::Bytes::new();
    let meta = SnapshotMeta { conf_state, index: LogIndex(5), term: Term(2), data };
    let hard_state = Some(HardState { term: Term(2), commit: LogIndex(5), ..state });
    log.append(Append { hard_state, ..append(5, Some(meta), Vec::new()) }).unwrap();
    let next = Entry { term: Term(2), ..entry(6) };
    log.append(append(6, None, vec![next.clone()])).unwrap();
    log.sync().unwrap();

    let mut reader = log.reader();
    assert_eq!(reader.committed(LogIndex(2), LogIndex(6)), [entry(2), entry(3)]);
    assert_eq!(reader.committed(LogIndex(4), LogIndex(6)), []);
    assert_eq!(reader.committed(LogIndex(6), LogIndex(6)), [next]);
}

#[test]
fn a_snapshot_that_meets_a_full_buffer_does_not_end_the_member() {
    for entries in 1..=4 {
        let (mut log, disk) = full(entries);
        let meta = SnapshotMeta {
            conf_state: ConfState { voters: vec![MemberId(1)], learners: Vec::new() },
            index: LogIndex(50),
            term: Term(2),
            data: bytes::Bytes::new(),
        };
        log.append(append(9, Some(meta), Vec::new())).unwrap();
        assert_eq!(log.sync().unwrap().number, Some(9));
        drop(log);
        disk.kill();
        let (_, found) =
            Wal::open(Arc::new(disk), Path::new(DIR), Config::default(), identity(), LogIndex(0))
                .unwrap();
        assert_eq!(found.start.index, LogIndex(50), "after {entries} entries");
    }
}

#[test]
fn a_cut_that_meets_a_full_buffer_does_not_end_the_member() {
    for entries in 1..=4 {
        let (mut log, _) = full(entries);
        log.compact(LogIndex(1)).unwrap();
        assert_eq!(log.sync().unwrap().number, Some(entries));
    }
}

#[derive(Debug)]
struct Hold(AtomicU64);

impl LogHold for Hold {
    fn released(&self) -> LogIndex {
        LogIndex(self.0.load(Ordering::Relaxed))
    }

    fn segments_max(&self, _: usize) -> usize {
        5
    }
}

#[test]
fn held_entries_stay_on_disk_until_they_are_released_or_exceed_the_budget() {
    let config = Config { segment_bytes: 1024, ..Config::default() };
    let wal = Wal::create(Arc::new(SimDisk::new(1)), Path::new(DIR), config, identity()).unwrap();
    let hold = Arc::new(Hold(AtomicU64::new(0)));
    let writer = LogWriter::new(wal, None);
    let mut reader = writer.reader();
    let mut log = LogLoop::new(writer, LogLoopConfig::default(), Some(hold.clone()));

    // Each entry fills a segment. A truncation takes effect with the next write.
    let mut last = 0;
    let mut oldest_after = |writes: usize, truncation: Option<u64>| {
        let mut truncation = truncation.map(|upto| LogInput::Compact(LogIndex(upto)));
        for _ in 0..writes {
            last += 1;
            let entry = Entry { data: vec![7; 700].into(), ..entry(last) };
            let write = LogInput::Append(append(last, None, vec![entry]));
            log.gather([write].into_iter().chain(truncation.take()), drop).unwrap();
            log.sync().unwrap();
            log.compact().unwrap();
        }
        (1..=last).find(|first| !reader.committed(LogIndex(*first), LogIndex(last)).is_empty())
    };

    assert_eq!(oldest_after(20, None), Some(1));
    assert_eq!(oldest_after(2, Some(5)), Some(1));
    assert_eq!(oldest_after(2, Some(12)), Some(8));
    hold.0.store(10, Ordering::Relaxed);
    assert_eq!(oldest_after(2, None), Some(11));
    hold.0.store(20, Ordering::Relaxed);
    assert_eq!(oldest_after(2, None), Some(13), "raft still needs these");
}
