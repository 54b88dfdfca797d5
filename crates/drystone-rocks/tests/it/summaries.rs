//! What RocksDB rewrites of the summaries.

use drystone_backend::{Backend, Batch};
use drystone_rocks::{Config, RocksBackend};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

#[test]
fn changes_at_both_ends_leave_most_files_alone() {
    let dir = tempfile::tempdir().unwrap();
    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    let random = BuildHasherDefault::<DefaultHasher>::default();
    let block: Vec<u8> = (0..2_048).flat_map(|n| random.hash_one(n).to_be_bytes()).collect();
    let flush = |keys: Vec<u64>| {
        let mut batch = Batch::new();
        for key in keys {
            batch.set_summary(key.to_be_bytes().to_vec(), Some(block.clone().into()));
        }
        store.write(&batch).unwrap();
        store.flush().unwrap();
        let has_settled = (0..12_000).any(|_| {
            std::thread::sleep(Duration::from_millis(10));
            let metrics = store.metrics();
            metrics.compactions_running + metrics.compaction_backlog_bytes == 0
        });
        assert!(has_settled, "{:?}", store.metrics());
    };
    // 24 files of 4 MiB.
    (0..24).for_each(|file| flush(Vec::from_iter(file * 256..(file + 1) * 256)));
    let mut files = Vec::from_iter(dir.path().read_dir().unwrap().map(|it| it.unwrap().path()));
    files.retain(|path| path.extension().is_some_and(|it| it == "sst"));
    drop(store.view().unwrap());
    (0..12).for_each(|n| flush(vec![0, 10_000 + n]));
    let bytes: u64 = files.iter().filter_map(|path| Some(path.metadata().ok()?.len())).sum();
    assert!(bytes >= 64 << 20, "only {bytes} bytes were not rewritten");
}
