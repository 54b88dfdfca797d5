//! Garbage that is removed by rewriting files.

use crate::files::{files, incompressible, new_store};
use drystone_backend::{Backend, Batch, Garbage, Read, Table};
use drystone_rocks::{Config, RocksBackend};
use drystone_types::{Applied, LogIndex, Term};
use std::ops::{Bound, ControlFlow};
use std::sync::{Mutex, mpsc};
use std::time::Duration;

/// Records of 16 KiB: enough for several parts.
const RECORDS: u64 = 3_000;
const PATIENCE: Duration = Duration::from_secs(120);

fn filled() -> (tempfile::TempDir, RocksBackend) {
    let dir = tempfile::tempdir().unwrap();
    let config = Config { write_buffer_bytes: 16 << 20, ..Config::default() };
    let store = RocksBackend::open(dir.path(), config).unwrap();
    // It does not compress, as each record has a block of its own.
    let value = incompressible(16 << 10);
    for index in 1..=RECORDS {
        let mut batch = Batch::new();
        batch.put(Table::Key, index.to_be_bytes().to_vec(), value.clone());
        batch.set_applied(Applied { index: LogIndex(index), term: Term(1) });
        store.write(&batch).unwrap();
    }
    (dir, store)
}

fn number(key: &[u8]) -> u64 {
    u64::from_be_bytes(key.try_into().unwrap())
}

/// Nine of ten records from 105 up to 2,995. `asked` runs in the engine's thread.
fn garbage(bytes: u64, asked: impl Fn() + Send + Sync + 'static) -> Garbage {
    let [start, end] = [105_u64, 2_995].map(|number| number.to_be_bytes().to_vec());
    Garbage::new(start, end, bytes, move |key| {
        asked();
        !number(key).is_multiple_of(10)
    })
}

fn is_kept(number: &u64) -> bool {
    !(105..2_995).contains(number) || number.is_multiple_of(10)
}

fn numbers(store: &dyn Read) -> Vec<u64> {
    let mut found = Vec::new();
    let visit = &mut |key: &[u8], _: &[u8]| {
        found.push(number(key));
        ControlFlow::Continue(())
    };
    store.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), visit).unwrap();
    found
}

pub(crate) fn wait_while(store: &RocksBackend, what: &str, is_running: impl Fn() -> bool) {
    let began = std::time::Instant::now();
    while is_running() {
        assert!(began.elapsed() < PATIENCE, "{what} does not end: {:?}", store.metrics());
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn await_purge(store: &RocksBackend) {
    wait_while(store, "the purge", || store.is_purging());
}

/// Returns when a purge has begun to drop records.
fn begin_purge(store: &RocksBackend) {
    let (asked, begun) = mpsc::sync_channel(1);
    store.purge(garbage(40 << 20, move || asked.try_send(()).unwrap_or(()))).unwrap();
    begun.recv_timeout(PATIENCE).unwrap();
}

#[test]
fn a_purge_frees_the_space_of_garbage_after_a_flush_and_asks_once_for_each_record() {
    let (dir, store) = filled();
    let (asked, questions) = mpsc::channel();
    let inner = garbage(40 << 20, || ());
    let (start, end) = (inner.start().to_vec(), inner.end().to_vec());
    let counted = move |key: &[u8]| inner.contains(key) && asked.send(()).is_ok();
    store.purge(Garbage::new(start, end, 40 << 20, counted)).unwrap();
    await_purge(&store);
    drop(store);
    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    let kept = Vec::from_iter((1..=RECORDS).filter(is_kept));
    assert_eq!(store.applied().index, LogIndex(RECORDS));
    assert_eq!(numbers(&store), kept);
    assert_eq!((questions.try_iter().count() + kept.len()) as u64, RECORDS);
    assert!(store.metrics().file_bytes < 8 << 20, "{:?}", store.metrics());
}

#[test]
fn nothing_is_purged_below_a_view_or_when_it_is_little() {
    let (_dir, store) = filled();
    store.purge(garbage(1 << 20, || ())).unwrap();
    assert!(!store.is_purging());
    let view = store.view().unwrap();
    store.purge(garbage(40 << 20, || ())).unwrap();
    await_purge(&store);
    assert_eq!(numbers(&*view), Vec::from_iter(1..=RECORDS));
}

#[test]
fn a_view_that_is_taken_during_a_purge_does_not_change() {
    let (_dir, store) = filled();
    // The filter stands at its first record until the view was read, or has plainly had to wait.
    let (asked, begun) = mpsc::channel();
    let (was_read, read) = mpsc::channel::<()>();
    let first = Mutex::new(Some(read));
    let stand = move || {
        if let Some(read) = first.lock().unwrap().take() {
            asked.send(()).unwrap();
            let _ = read.recv_timeout(Duration::from_secs(1));
        }
    };
    store.purge(garbage(40 << 20, stand)).unwrap();
    begun.recv_timeout(PATIENCE).unwrap();
    let view = store.view().unwrap();
    let before = numbers(&*view);
    drop(was_read);
    await_purge(&store);
    assert!(numbers(&*view) == before && before.len() < 2_900);
}

#[test]
fn a_store_that_is_closed_during_a_purge_opens_with_all_but_garbage() {
    let (dir, store) = filled();
    begin_purge(&store);
    drop(store);
    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    assert_eq!(store.applied().index, LogIndex(RECORDS));
    assert!(numbers(&store).into_iter().filter(is_kept).eq((1..=RECORDS).filter(is_kept)));
}

#[test]
fn files_that_were_merged_meanwhile_are_not_rewritten_for_each_part() {
    let (_dir, store) = filled();
    // This file overlaps all others, so the first part merges them.
    let mut batch = Batch::new();
    for number in (0..=RECORDS).step_by(10) {
        batch.put(Table::Key, number.to_be_bytes().to_vec(), vec![0; 1]);
    }
    store.write(&batch).unwrap();
    let (asked, questions) = mpsc::channel();
    let [start, end] = [0, RECORDS].map(|number| number.to_be_bytes().to_vec());
    let is_garbage = move |key: &[u8]| asked.send(()).is_ok() && number(key) % 2 == 1;
    store.purge(Garbage::new(start, end, 20 << 20, is_garbage)).unwrap();
    await_purge(&store);
    assert_eq!(numbers(&store), Vec::from_iter((0..=RECORDS).step_by(2)));
    let questions = questions.try_iter().count() as u64;
    assert!(questions <= 2 * RECORDS, "{questions} records were rewritten");
}

/// Deletes the records for which [`is_kept`] is false, and returns the live bytes.
fn delete_most(store: &RocksBackend) -> u64 {
    let mut batch = Batch::new();
    for number in (1..=RECORDS).filter(|number| !is_kept(number)) {
        batch.delete(Table::Key, number.to_be_bytes().to_vec());
    }
    store.write(&batch).unwrap();
    (RECORDS - batch.changes().len() as u64) * (8 + (16 << 10))
}

fn await_space(store: &RocksBackend) {
    wait_while(store, "freeing the space", || store.size().allocated_bytes > 10 << 20);
}

pub(crate) fn defragment(store: &RocksBackend, live_bytes: u64) {
    let reclaimer = store.reclaimer().unwrap();
    reclaimer.defragment(live_bytes);
    wait_while(store, "the defragmentation", || reclaimer.is_defragmenting());
    assert_eq!(reclaimer.defragment_error(), None);
}

#[test]
fn the_space_of_deleted_records_is_freed_when_the_last_older_view_ends() {
    let (_dir, store) = filled();
    let older = store.view().unwrap();
    delete_most(&store);
    store.purge(Garbage::deleted(vec![0], vec![1], 40 << 20)).unwrap();
    // This one gives up, which shows that the other has had to wait as long.
    store.purge(garbage(40 << 20, || ())).unwrap();
    await_purge(&store);
    assert_eq!(numbers(&*older).len() as u64, RECORDS);
    let newer = store.view().unwrap();
    drop(older);
    await_space(&store);
    assert_eq!(numbers(&*newer), Vec::from_iter((1..=RECORDS).filter(is_kept)));
}

#[test]
fn the_next_compaction_finds_the_space_that_a_restart_has_left() {
    let (dir, store) = filled();
    // Below a view, RocksDB's own compactions keep the records too.
    let view = store.view().unwrap();
    let live_bytes = delete_most(&store);
    store.flush().unwrap();
    drop((store, view));
    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    store.reclaimer().unwrap().compacted(live_bytes);
    await_space(&store);
}

#[test]
fn a_defragmentation_rewrites_files_only_if_they_have_deleted_records_or_summaries() {
    let (dir, store) = new_store();
    let files = || std::collections::BTreeSet::from_iter(files(dir.path()));
    // Large summaries, as with long keys. The values compress, so the files are smaller than the live bytes.
    let mut batch = Batch::new();
    for number in 0..1_000_u64 {
        batch.put(Table::Key, number.to_be_bytes().to_vec(), vec![0; 10_000]);
        batch.set_summary(number.to_be_bytes().to_vec(), Some(vec![0; 10_000].into()));
    }
    store.write(&batch).unwrap();
    store.flush().unwrap();
    let (whole, whole_bytes) = (files(), store.metrics().file_bytes);
    defragment(&store, 1_000 * 10_008);
    assert_eq!(files(), whole);

    batch.clear();
    for number in 0..200_u64 {
        batch.delete(Table::Key, number.to_be_bytes().to_vec());
        batch.set_summary(number.to_be_bytes().to_vec(), None);
    }
    store.write(&batch).unwrap();
    store.flush().unwrap();
    defragment(&store, 800 * 10_008);
    let left_bytes = store.metrics().file_bytes;
    assert!(left_bytes < whole_bytes * 17 / 20, "{left_bytes} of {whole_bytes}");
    let rewritten = files();
    defragment(&store, 800 * 10_008);
    assert!(files().is_subset(&rewritten));
}
