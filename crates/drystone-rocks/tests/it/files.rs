//! Which files are rewritten, and how many there are.

use drystone_backend::{Backend, Batch, Read, Table};
use drystone_rocks::{Config, RocksBackend};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) fn new_store() -> (tempfile::TempDir, RocksBackend) {
    let dir = tempfile::tempdir().unwrap();
    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    (dir, store)
}

pub(crate) fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = dir.read_dir().unwrap().map(|it| it.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "sst")).collect()
}

pub(crate) fn incompressible(bytes: usize) -> Vec<u8> {
    let random = BuildHasherDefault::<DefaultHasher>::default();
    (0..bytes / 8).flat_map(|n| random.hash_one(n).to_be_bytes()).collect()
}

fn flush_and_settle(store: &RocksBackend, batch: &Batch) {
    store.write(batch).unwrap();
    store.flush().unwrap();
    assert!(!store.is_purging(), "a sweep would wait");
    let has_settled = (0..12_000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        let metrics = store.metrics();
        metrics.compactions_running + metrics.compaction_backlog_bytes == 0
    });
    assert!(has_settled, "{:?}", store.metrics());
}

#[test]
fn what_values_have_in_common_is_stored_once_in_each_file() {
    let (dir, store) = new_store();
    let common = incompressible(12 << 10);
    let value = |n: u32| [&n.to_be_bytes()[..], &common].concat();
    let mut batch = Batch::new();
    (0..500_u32).for_each(|n| batch.put(Table::Key, n.to_be_bytes().to_vec(), value(n)));
    flush_and_settle(&store, &batch);
    let bytes = store.metrics().file_bytes;
    assert!(bytes < batch.bytes() as u64 / 10, "{bytes}");
    drop(store);
    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    for n in 0..500_u32 {
        assert_eq!(store.get(Table::Key, &n.to_be_bytes()).unwrap().unwrap(), value(n));
    }
}

#[test]
fn changes_at_both_ends_leave_most_files_alone() {
    let (dir, store) = new_store();
    let block = incompressible(16 << 10);
    let flush = |keys: Vec<u64>| {
        let mut batch = Batch::new();
        for key in keys {
            batch.set_summary(key.to_be_bytes().to_vec(), Some(block.clone().into()));
        }
        flush_and_settle(&store, &batch);
    };
    // 24 files of 4 MiB.
    (0..24).for_each(|file| flush(Vec::from_iter(file * 256..(file + 1) * 256)));
    let files = files(dir.path());
    drop(store.view().unwrap());
    (0..12).for_each(|n| flush(vec![0, 10_000 + n]));
    let bytes: u64 = files.iter().filter_map(|path| Some(path.metadata().ok()?.len())).sum();
    assert!(bytes >= 64 << 20, "only {bytes} bytes were not rewritten");
}

#[test]
fn small_files_are_merged_in_every_table_and_large_ones_stay() {
    let (dir, store) = new_store();
    let value = |n| {
        incompressible(if n % 100 == 0 {
            1 << 20
        } else if n % 12 == 0 {
            270_000
        } else {
            8
        })
    };
    let (mut large, mut view) = (Vec::new(), None);
    for n in 0..300_u32 {
        let (mut batch, key) = (Batch::new(), n.to_be_bytes().to_vec());
        batch.put(Table::Key, key.clone(), value(n));
        batch.put(Table::Lease, key.clone(), "lease");
        batch.set_summary(key, Some("block".into()));
        flush_and_settle(&store, &batch);
        let is_large = |path: &PathBuf| path.metadata().is_ok_and(|it| it.len() >= 1 << 20);
        large.extend(files(dir.path()).into_iter().filter(is_large));
        view.get_or_insert_with(|| store.view().unwrap());
    }
    assert_eq!(view.unwrap().get(Table::Key, &1_u32.to_be_bytes()).unwrap(), None);
    drop(store);
    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    let count = files(dir.path()).len();
    assert!(count < 150, "{count} files");
    assert!(large.iter().all(|path| path.exists()));
    for n in 0..300_u32 {
        assert_eq!(store.get(Table::Key, &n.to_be_bytes()).unwrap().unwrap(), value(n));
        assert_eq!(store.get(Table::Lease, &n.to_be_bytes()).unwrap().unwrap(), "lease");
    }
    let mut blocks = 0;
    let mut count = |_: &[u8], _: &[u8]| {
        blocks += 1;
        ControlFlow::Continue(())
    };
    store.scan_summaries(&[], &mut count).unwrap();
    assert_eq!(blocks, 300);
}

#[test]
fn a_file_of_old_deletes_draws_no_large_file_into_a_merge() {
    let (dir, store) = new_store();
    let mut large = Vec::new();
    // Flush 32 starts a merge. Its file is alone in level 0, so RocksDB does not compact it.
    for n in 0..=32_u8 {
        let mut batch = Batch::new();
        batch.put(Table::Key, vec![n], incompressible(if n < 4 { 1 << 20 } else { 8 }));
        if n == 32 {
            batch.delete(Table::Key, vec![0]);
            batch.delete(Table::Key, vec![10]);
            // RocksDB itself compacts a file of which half are deletes.
            (33..40).for_each(|key| batch.put(Table::Key, vec![key], "new"));
        }
        flush_and_settle(&store, &batch);
        if n == 3 {
            large = files(dir.path());
        }
    }
    flush_and_settle(&store, &Batch::new());
    drop(store);
    assert_eq!(large.iter().filter(|path| path.exists()).count(), 4);
}
