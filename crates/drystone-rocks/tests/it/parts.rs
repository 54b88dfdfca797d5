//! A batch that is written in parts.

use drystone_backend::{Backend, Batch, Read, Table};
use drystone_rocks::{BufferedBackend, Config, ReadOnlyStore, RocksBackend};
use drystone_types::{Applied, LogIndex, Term};
use std::ops::{Bound, ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;

/// Records, and a summary for each.
fn records(numbers: Range<u32>) -> Batch {
    let mut batch = Batch::new();
    for number in numbers {
        batch.put(Table::Key, number.to_be_bytes().to_vec(), "record");
        batch.set_summary(number.to_be_bytes().to_vec(), Some("summary".into()));
    }
    batch
}

fn entry(index: u64, numbers: Range<u32>) -> Batch {
    let mut batch = records(numbers);
    batch.set_applied(Applied { index: LogIndex(index), term: Term(1) });
    batch
}

/// Asserts that every way of reading finds exactly the first `count` records.
fn assert_has(store: &dyn Read, count: u32) {
    let expected = Vec::from_iter((0..count).map(|number| number.to_be_bytes().to_vec()));
    let mut keys = Vec::new();
    let mut add = |key: &[u8], _: &[u8]| {
        keys.push(key.to_vec());
        ControlFlow::Continue(())
    };
    store.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut add).unwrap();
    store.scan_summaries(&[], &mut add).unwrap();
    assert!(keys == [&expected[..], &expected[..]].concat(), "{} keys", keys.len());
    let ends = [count - 1, count].map(|number| number.to_be_bytes().to_vec().into());
    assert_eq!(store.get_many(Table::Key, &ends).unwrap(), [Some("record".into()), None]);
    assert_eq!(store.get(Table::Key, &ends[1]).unwrap(), None);
}

fn open(dir: &Path) -> BufferedBackend {
    BufferedBackend::new(Arc::new(RocksBackend::open(dir, Config::default()).unwrap())).unwrap()
}

/// Entry 1 has 10 records, and two parts of entry 2 are in the files.
fn with_parts(dir: &Path) -> BufferedBackend {
    let store = open(dir);
    store.write(&entry(1, 0..10)).unwrap();
    assert!(store.write_part(&records(10..20)));
    assert!(store.write_part(&records(20..200_000)));
    assert_eq!(store.flush().unwrap().index, LogIndex(1));
    store
}

#[test]
fn parts_without_their_batch_are_gone_after_a_crash_and_can_be_written_again() {
    let dir = tempfile::tempdir().unwrap();
    drop(with_parts(dir.path()));
    // The second time, the deletes of the first opening are lost.
    for _ in 0..2 {
        assert_has(&ReadOnlyStore::open(dir.path()).unwrap().unwrap(), 10);
        let store = open(dir.path());
        assert_eq!(store.applied().index, LogIndex(1));
        assert_has(&store, 10);
    }
    // Another leader may have put a smaller entry at that index.
    let store = open(dir.path());
    store.write(&entry(2, 10..15)).unwrap();
    store.flush().unwrap();
    drop(store);
    assert_has(&open(dir.path()), 15);
}

#[test]
fn a_crash_spares_the_records_that_are_staged_above_the_parts() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(&entry(1, 0..10)).unwrap();
    store.write(&entry(2, 100..110)).unwrap();
    assert!(store.write_part(&records(10..50)));
    assert!(!store.write_part(&records(110..120)), "a crash would leave this part behind");
    store.flush().unwrap();

    let assert_has_both = |store: &dyn Read| {
        let mut numbers = Vec::new();
        let mut add = |key: &[u8], _: &[u8]| {
            numbers.push(u32::from_be_bytes(key.try_into().unwrap()));
            ControlFlow::Continue(())
        };
        store.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut add).unwrap();
        store.scan_summaries(&[], &mut add).unwrap();
        assert_eq!(numbers, Vec::from_iter((0..10).chain(100..110)).repeat(2));
    };
    assert_has_both(&*store.view().unwrap());
    drop(store);
    assert_has_both(&ReadOnlyStore::open(dir.path()).unwrap().unwrap());
    assert_has_both(&open(dir.path()));
}

#[test]
fn parts_appear_with_their_batch_even_if_that_is_empty() {
    for (rest, count) in [(entry(2, 200_000..200_005), 200_005), (Batch::new(), 200_000)] {
        let dir = tempfile::tempdir().unwrap();
        let store = with_parts(dir.path());
        let before = store.view().unwrap();
        store.write(&rest).unwrap();
        assert_has(&*before, 10);
        assert_has(&*store.view().unwrap(), count);
        store.flush().unwrap();
        drop((store, before));
        assert_has(&open(dir.path()), count);
    }
}

#[test]
fn a_checkpoint_waits_for_the_rest_of_the_batch() {
    let dir = tempfile::tempdir().unwrap();
    let (store, copy) = (with_parts(&dir.path().join("store")), dir.path().join("copy"));
    let copied = std::thread::scope(|scope| {
        let checkpoint = scope.spawn(|| store.checkpoint(&copy).unwrap());
        // Long enough for one that does not wait to end, on most machines.
        std::thread::sleep(std::time::Duration::from_secs(1));
        store.write(&entry(2, 200_000..200_005)).unwrap();
        checkpoint.join().unwrap()
    });
    assert_eq!(copied.index, LogIndex(2));
    assert_has(&open(&copy), 200_005);
}
