//! Stores with a random history.

use drystone_backend::{Backend, Batch, MemBackend, Table};
use drystone_mvcc::{Config, DeleteRange, HashKv, NoLeases, Put, Store};
use drystone_types::KeyRange;
use proptest::prelude::*;
use std::path::PathBuf;
use std::sync::Arc;

/// A change of a store.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    /// Write a key with a value of this length.
    Put(u8, usize),
    /// Delete a key.
    Delete(u8),
    /// Compact up to so many revisions before the newest.
    Compact(u8),
}

pub(crate) fn ops() -> impl Strategy<Value = Vec<Op>> {
    let op = prop_oneof![
        6 => (any::<u8>(), 0..9_000_usize).prop_map(|(key, length)| Op::Put(key % 40, length)),
        2 => any::<u8>().prop_map(|key| Op::Delete(key % 40)),
        1 => any::<u8>().prop_map(Op::Compact),
    ];
    prop::collection::vec(op, 0..60)
}

/// A store after these changes, with an entry in each of the small tables.
pub(crate) fn build(ops: &[Op]) -> Arc<MemBackend> {
    let backend = Arc::new(MemBackend::new());
    let mut store = Store::open(backend.clone(), Config::default()).unwrap();
    for op in ops {
        let mut batch = Batch::new();
        match op {
            Op::Put(key, length) => {
                let put = Put::new(format!("key/{key}"), vec![*key; *length]);
                store.put(&mut batch, &put, &NoLeases).unwrap();
            }
            Op::Delete(key) => {
                let range = KeyRange::key(format!("key/{key}"));
                store.delete_range(&mut batch, &DeleteRange { range, prev_kv: false }).unwrap();
            }
            Op::Compact(back) => {
                // Refused if it was compacted already.
                let _ = store.compact(&mut batch, store.revision() - i64::from(*back));
            }
        }
        backend.write(&batch).unwrap();
        store.publish();
    }
    let mut batch = Batch::new();
    for table in [Table::Alarm, Table::AuthUsers, Table::Lease, Table::Members] {
        batch.put(table, format!("a key of {}", table.name()), "a value");
    }
    backend.write(&batch).unwrap();
    backend
}

/// The hashes at all revisions that are not compacted, as `HashKV` of a server gives them.
pub(crate) fn hashes(backend: Arc<dyn Backend>) -> Vec<HashKv> {
    let store = Store::open(backend, Config::default()).unwrap();
    let snapshot = store.reader().snapshot();
    let revisions = snapshot.compacted().max(1)..=snapshot.revision();
    revisions.map(|revision| snapshot.hash_kv(revision).unwrap()).collect()
}

/// Writes the snapshot of a store into a folder.
pub(crate) fn save(backend: &MemBackend, folder: &tempfile::TempDir) -> PathBuf {
    let path = folder.path().join("snapshot.db");
    let view = backend.view().unwrap();
    let export = drystone_snapshot::Export::plan(&*view, Some("3.7.0")).unwrap();
    export.write(&*view, std::fs::File::create(&path).unwrap()).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().len(), export.database_bytes() + 32);
    path
}
