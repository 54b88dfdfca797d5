//! The files of a store with deltas and deferred deletes.

use crate::files::{files, incompressible};
use crate::purge::{defragment, wait_while};
use drystone_backend::own::{OwnRecord, records};
use drystone_backend::{Backend as _, Batch, Read, Table};
use drystone_rocks::{Config, ReadOnlyStore, RocksBackend};
use drystone_types::Revision;
use std::collections::BTreeSet;
use std::path::Path;

const VALUE_BYTES: usize = 12 << 10;
const SECRET: &str = "ZQXJKVWYHGFMPBTNRLSDC";

fn open(dir: &Path) -> RocksBackend {
    RocksBackend::open(dir, Config { write_buffer_bytes: 4 << 20, ..Config::default() }).unwrap()
}

fn upgrade(store: &RocksBackend) {
    let mut batch = Batch::new();
    batch.put(Table::Meta, OwnRecord::FeatureLevel.key(), "7");
    store.write(&batch).unwrap();
}

fn key(main: i64) -> Vec<u8> {
    Revision::first(main).to_key(false)
}

/// A record whose text LZ4 cannot compress. Those of one workload are equal.
fn pod(workload: usize) -> Vec<u8> {
    let mut seed = workload as u64;
    let text =
        (0..VALUE_BYTES).map(|_| drystone_common::splitmix::next(&mut seed).to_le_bytes()[0] & 63);
    format!("\n\x04{workload:04}").bytes().chain(text).collect()
}

fn put(store: &RocksBackend, revisions: impl IntoIterator<Item = i64>, value: &[u8]) {
    for main in revisions {
        let mut batch = Batch::new();
        batch.put(Table::Key, key(main), value.to_vec());
        store.write(&batch).unwrap();
    }
}

fn delete(store: &RocksBackend, revisions: impl IntoIterator<Item = i64>) {
    let mut batch = Batch::new();
    revisions.into_iter().for_each(|main| batch.delete(Table::Key, key(main)));
    store.write(&batch).unwrap();
}

fn count(store: &dyn Read) -> usize {
    records(store, Table::Key, b"").unwrap().len()
}

#[test]
fn only_files_with_much_garbage_are_rewritten_and_not_below_an_older_view() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let value = incompressible(VALUE_BYTES);
    let large_files = || {
        store.flush().unwrap();
        BTreeSet::from_iter(
            files(dir.path())
                .into_iter()
                .filter(|it| it.metadata().is_ok_and(|it| it.len() > 200_000)),
        )
    };
    upgrade(&store);
    put(&store, 0..1_000, &value);
    let mostly_live = large_files();
    put(&store, 1_000..2_000, &value);
    let mostly_deleted = &large_files() - &mostly_live;

    let older = store.view().unwrap();
    delete(&store, (0..1_000).step_by(10).chain((1_000..2_000).step_by(2)));
    store.reclaimer().unwrap().compacted(1_400 * VALUE_BYTES as u64);
    put(&store, 2_000..3_000, &value);
    assert_eq!(count(&*older), 2_000);
    drop(older);

    wait_while(&store, "the rewrite", || mostly_deleted.iter().any(|file| file.exists()));
    assert!(
        mostly_live.len() > 5 && mostly_deleted.len() > 5 && mostly_live.is_subset(&large_files())
    );
    drop(store);
    assert_eq!(count(&ReadOnlyStore::open(dir.path()).unwrap().unwrap()), 2_400);
    assert_eq!(count(&open(dir.path())), 2_400);
}

#[test]
fn a_defragmentation_erases_a_value_whether_it_is_whole_a_base_or_a_delta() {
    for (is_upgraded, leaked) in [(false, 1), (true, 1), (true, 2), (true, 3)] {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path());
        let has_secret = || {
            let mut contents = files(dir.path()).into_iter().flat_map(std::fs::read);
            contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
        };
        if is_upgraded {
            upgrade(&store);
        }
        put(&store, 1..leaked, &pod(0));
        put(&store, [leaked], &[&pod(0), SECRET.as_bytes()].concat());
        put(&store, leaked + 1..=20, &pod(0));
        store.flush().unwrap();
        assert!(has_secret());

        delete(&store, [leaked]);
        defragment(&store, 19 * (17 + pod(0).len() as u64));
        assert!(!has_secret(), "{is_upgraded} {leaked}");
        let values = records(&store, Table::Key, b"").unwrap().into_iter().map(|(_, value)| value);
        assert!(values.eq(vec![pod(0); 19]));
    }
}

#[test]
fn an_earlier_store_shrinks_when_it_is_rewritten() {
    check_shrinking(40, 10);
    check_shrinking(2, 70);
}

fn check_shrinking(replicas: i64, percent_max: u64) {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let pods = Vec::from_iter((0..20).map(pod));
    for (main, pod) in (0..20 * replicas).zip(pods.iter().cycle()) {
        put(&store, [main], pod);
    }
    store.flush().unwrap();
    let contents = records(&store, Table::Key, b"").unwrap();
    let before = store.metrics().file_bytes;

    upgrade(&store);
    store.rewrite().unwrap();
    let after = store.metrics().file_bytes;
    assert!(after < before * percent_max / 100, "{after} of {before}");
    assert!(records(&store, Table::Key, b"").unwrap() == contents);
}
