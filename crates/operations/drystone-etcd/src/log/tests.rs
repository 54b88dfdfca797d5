use super::*;
use crate::testing::TestLog;
use proptest::prelude::*;
use proptest::{collection, proptest};

fn entries(log: &Log, after: u64) -> Vec<(u64, u64, Vec<u8>)> {
    let mut found = Vec::new();
    log.entries(LogIndex(after), |entry| {
        found.push((entry.index.0, entry.term.0, entry.data.to_vec()));
        Ok::<_, Error>(())
    })
    .unwrap();
    found
}

/// One write of a member: entries from an index on, which replace those that were there.
#[derive(Clone, Debug)]
struct Write {
    /// How many of the last entries are replaced.
    replaced: usize,
    lengths: Vec<usize>,
    begins_segment: bool,
}

fn write() -> impl Strategy<Value = Write> {
    (0..4_usize, collection::vec(0..900_usize, 1..5), any::<bool>())
        .prop_map(|(replaced, lengths, begins_segment)| Write { replaced, lengths, begins_segment })
}

/// Writes to a log and to a plain list.
fn log_of(writes: &[Write], log: &mut TestLog) -> Vec<(u64, u64, Vec<u8>)> {
    let mut model: Vec<(u64, u64, Vec<u8>)> = Vec::new();
    for (term, write) in (1_u64..).zip(writes) {
        model.truncate(model.len().saturating_sub(write.replaced));
        if write.begins_segment {
            log.cut(model.len() as u64 + 1);
        }
        for length in &write.lengths {
            let index = model.len() as u64 + 1;
            let data = vec![u8::try_from(term).unwrap(); *length];
            log.entry(term, index, &data);
            model.push((index, term, data));
        }
        log.state(term, 7, model.len() as u64);
    }
    model
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_last_version_of_each_entry_is_read(
        writes in collection::vec(write(), 1..12),
        after in 0..20_u64,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let mut written = TestLog::new(folder.path());
        let model = log_of(&writes, &mut written);
        written.finish();
        let log = Log::open(folder.path()).unwrap();
        prop_assert_eq!(log.owner(), Some((ClusterId(9), MemberId(7))));
        prop_assert_eq!(log.last(), Some(LogIndex(model.len() as u64)));
        prop_assert_eq!(log.hard_state().commit, LogIndex(model.len() as u64));
        prop_assert!(log.torn().is_none());
        let after = after.min(model.len() as u64);
        let expected = &model[usize::try_from(after).unwrap()..];
        prop_assert_eq!(entries(&log, after), expected);
    }

    /// A crash leaves sectors of the last write unwritten.
    #[test]
    fn an_interrupted_write_is_left_out(
        writes in collection::vec(write(), 1..6),
        length in 1_100..4_000_usize,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let mut written = TestLog::new(folder.path());
        let model = log_of(&writes, &mut written);
        let path = written.path();
        let end = written.len();
        written.entry(99, model.len() as u64 + 1, &vec![1; length]);
        written.finish();
        let mut bytes = fs::read(&path).unwrap();
        let sector = (end / 512 + 1) * 512;
        bytes[sector..sector + 512].fill(0);
        fs::write(&path, bytes).unwrap();
        let log = Log::open(folder.path()).unwrap();
        prop_assert_eq!(log.torn(), Some(&Torn { file: path, offset: end as u64 }));
        prop_assert_eq!(entries(&log, 0), model);
    }
}

proptest! {
    /// Whatever changes, reading ends with the records before it. `PROPTEST_CASES` sets how many.
    #[test]
    fn damage_is_no_panic(
        lengths in collection::vec(0..900_usize, 1..6),
        changes in collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        is_last in any::<bool>(),
    ) {
        let mut written = TestLog::new(&std::env::temp_dir());
        for (index, length) in (1..).zip(lengths) {
            written.entry(1, index, &vec![1; length]);
        }
        let mut bytes = written.bytes().to_vec();
        bytes.resize(bytes.len() + 512, 0);
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        let mut records = Records::new(&bytes[..], bytes.len() as u64, 0, is_last);
        let read = records.by_ref().flatten().map(|record| record.data.len()).sum::<usize>();
        prop_assert!(read <= bytes.len() && records.offset() <= bytes.len() as u64);
        prop_assert!(is_last || !records.is_torn());
    }
}

#[test]
fn damage_and_missing_segments_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let mut written = TestLog::new(folder.path());
    let first = written.path();
    for index in 1..4 {
        written.entry(1, index, b"a");
    }
    written.cut(4);
    let second = written.path();
    written.entry(1, 4, b"b");
    written.cut(5);
    written.finish();

    let mut bytes = fs::read(&first).unwrap();
    let at = bytes.len() - 8;
    bytes[at] ^= 1;
    let good = fs::read(&first).unwrap();
    fs::write(&first, bytes).unwrap();
    let error = Log::open(folder.path()).unwrap_err().to_string();
    assert!(error.contains("0000000000000000-0000000000000000.wal at byte"), "{error}");

    fs::write(&first, good).unwrap();
    fs::remove_file(&second).unwrap();
    assert!(matches!(Log::open(folder.path()), Err(Error::Segment { .. })));

    // etcd removes the oldest segments.
    fs::remove_file(&first).unwrap();
    assert_eq!(Log::open(folder.path()).unwrap().last(), None);
}

#[test]
fn a_received_snapshot_replaces_what_is_missing() {
    let folder = tempfile::tempdir().unwrap();
    let mut written = TestLog::new(folder.path());
    written.entry(1, 1, b"a");
    written.snapshot(100, 3);
    written.state(3, 0, 100);
    written.entry(3, 101, b"b");
    written.finish();
    let log = Log::open(folder.path()).unwrap();
    assert_eq!(log.snapshot(), Applied { index: LogIndex(100), term: Term(3) });
    assert_eq!((log.first(), log.term(LogIndex(100))), (Some(LogIndex(101)), Some(Term(3))));
    assert_eq!(entries(&log, 100), [(101, 3, b"b".to_vec())]);

    written.entry(3, 103, b"c");
    written.finish();
    assert!(matches!(Log::open(folder.path()), Err(Error::Log { .. })), "102 is missing");
}

#[test]
fn an_index_that_would_overflow_is_damage() {
    let records: [fn(&mut TestLog); 3] = [
        |log| log.entry(1, u64::MAX, b"a"),
        |log| log.snapshot(u64::MAX, 1),
        |log| log.state(1, 0, u64::MAX),
    ];
    for write in records {
        let folder = tempfile::tempdir().unwrap();
        let mut written = TestLog::new(folder.path());
        write(&mut written);
        written.finish();
        let error = Log::open(folder.path()).unwrap_err().to_string();
        assert!(error.contains("an index is too large"), "{error}");
    }
}

#[test]
fn a_replaced_entry_never_comes_back() {
    type Replace = fn(&mut TestLog);
    let cases: [(Replace, &[&str]); 4] = [
        // As `--force-new-cluster` does.
        (|log| log.entry(1, 2, b"new"), &["old", "new"]),
        (
            |log| {
                log.cut(4);
                log.entry(1, 3, b"new")
            },
            &["old", "old", "new"],
        ),
        (|log| log.snapshot(2, 2), &[]),
        (
            |log| {
                log.snapshot(2, 2);
                log.entry(2, 3, b"new")
            },
            &["new"],
        ),
    ];
    for (replace, expected) in cases {
        let folder = tempfile::tempdir().unwrap();
        let mut written = TestLog::new(folder.path());
        (1..=3).for_each(|index| written.entry(1, index, b"old"));
        replace(&mut written);
        written.state(2, 0, 2);
        written.finish();
        let log = Log::open(folder.path()).unwrap();
        let mut found = Vec::new();
        let before = LogIndex(log.first().map_or(0, |first| first.0 - 1));
        log.entries(before, |entry| {
            found.push(entry.data);
            Ok::<_, Error>(())
        })
        .unwrap();
        assert_eq!(found, expected);
    }
}
