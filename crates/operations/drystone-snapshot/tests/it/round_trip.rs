//! What is written is read again.

use crate::stores::{Op, build, hashes, ops, save};
use drystone_backend::{Backend as _, Batch, MemBackend, Read, Table};
use drystone_mvcc::{Config, KeyValue, OpError, RangeQuery, Store};
use drystone_snapshot::{RestoreOptions, SnapshotFile, Trailer, restore, status, status_of_store};
use drystone_types::KeyRange;
use proptest::prelude::*;
use std::sync::Arc;

fn restored(file: &SnapshotFile, bump_revision: u64) -> Arc<MemBackend> {
    let backend = Arc::new(MemBackend::new());
    restore(file, &*backend, &RestoreOptions { bump_revision }, |_| {}).unwrap();
    backend
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_snapshot_and_a_restored_store_have_all_hashes_of_the_first_one(ops in ops()) {
        let (backend, folder) = (build(&ops), tempfile::tempdir().unwrap());
        let path = save(&backend, &folder);
        prop_assert_eq!(SnapshotFile::verify_trailer(&path).unwrap(), Trailer::Valid);
        let file = SnapshotFile::open(&path).unwrap();
        file.check(|_| {}).unwrap();
        let expected = hashes(backend.clone());
        prop_assert_eq!(&hashes(Arc::new(file.clone())), &expected);
        let copy = restored(&file, 0);
        prop_assert_eq!(&hashes(copy.clone()), &expected);

        let user = b"a key of authUsers";
        prop_assert!(copy.get(Table::AuthUsers, user).unwrap().is_some());
        prop_assert_eq!(copy.get(Table::Members, b"a key of members").unwrap(), None);
        let found = status(&file).unwrap();
        prop_assert_eq!(&status_of_store(&*backend, Some("3.7.0")).unwrap(), &found);
        prop_assert_eq!(found.keys, live_keys(backend) as u64);
        prop_assert_eq!(found.version, "3.7.0");
    }

    #[test]
    fn a_raised_revision_keeps_all_pairs_and_compacts_their_history(
        ops in ops(),
        bump in 1..1_000_000_u64,
    ) {
        let (backend, folder) = (build(&ops), tempfile::tempdir().unwrap());
        let file = SnapshotFile::open(&save(&backend, &folder)).unwrap();
        let newest = status(&file).unwrap().revision;
        let all = RangeQuery::new(KeyRange::from_fields("key/", "key0"));
        let before = Store::open(backend, Config::default()).unwrap().reader().snapshot();
        let after = Store::open(restored(&file, bump), Config::default()).unwrap();
        let after = after.reader().snapshot();
        prop_assert_eq!(after.revision(), newest + bump.cast_signed());
        prop_assert_eq!(after.compacted(), after.revision());
        prop_assert_eq!(after.range(&all).unwrap().kvs, before.range(&all).unwrap().kvs);
        let old = RangeQuery { revision: after.revision() - 1, ..all };
        let is_compacted = matches!(after.range(&old), Err(OpError::Compacted { .. }));
        prop_assert!(is_compacted);
    }
}

fn live_keys(backend: Arc<MemBackend>) -> usize {
    let store = Store::open(backend, Config::default()).unwrap();
    let all = RangeQuery::new(KeyRange::all());
    let pairs = store.reader().snapshot().range(&all).unwrap().kvs;
    pairs.iter().filter(|pair| !KeyValue::decode(pair).unwrap().key.is_empty()).count()
}

#[test]
fn a_revision_is_not_raised_beyond_the_largest() {
    let folder = tempfile::tempdir().unwrap();
    let file = SnapshotFile::open(&save(&build(&[Op::Put(1, 1)]), &folder)).unwrap();
    let options = RestoreOptions { bump_revision: i64::MAX.cast_unsigned() - 2 };
    let error = restore(&file, &MemBackend::new(), &options, |_| {}).unwrap_err();
    assert_eq!(
        error.to_string(),
        "cannot raise revision 2 by 9223372036854775805: the result would be too large"
    );
}

#[test]
fn a_lease_is_saved_without_its_remaining_time() {
    let (backend, folder) = (build(&[]), tempfile::tempdir().unwrap());
    let mut batch = Batch::new();
    // The id 7, a TTL of 100 s, and 20 s left.
    batch.put(Table::Lease, "7", b"\x08\x07\x10\x64\x18\x14".as_slice());
    backend.write(&batch).unwrap();
    let file = SnapshotFile::open(&save(&backend, &folder)).unwrap();
    assert_eq!(file.get(Table::Lease, b"7").unwrap().unwrap(), b"\x08\x07\x10\x64".as_slice());
    assert_eq!(status_of_store(&*backend, Some("3.7.0")).unwrap(), status(&file).unwrap());
}

/// The source is a store for a native snapshot, and for a state of a continuous backup.
#[test]
fn a_lease_is_restored_without_its_remaining_time_but_copied_with_it() {
    let (source, mut batch) = (build(&[]), Batch::new());
    let record = b"\x08\x07\x10\x64\x18\x14".as_slice();
    batch.put(Table::Lease, "7", record);
    source.write(&batch).unwrap();
    let (restored, copied) = (MemBackend::new(), MemBackend::new());
    restore(&*source, &restored, &RestoreOptions::default(), |_| {}).unwrap();
    assert_eq!(restored.get(Table::Lease, b"7").unwrap().unwrap(), record[..4]);
    drystone_snapshot::copy(&*source, source.applied(), &copied, |_| {}).unwrap();
    assert_eq!(copied.get(Table::Lease, b"7").unwrap().unwrap(), record);
}

#[test]
fn a_restore_keeps_all_tenancy_records_except_those_of_revoked_leases() {
    for (key, is_kept) in [
        ("drystoneTenancy/tenant/a", true),
        ("drystoneTenancy/future/a", true),
        ("drystoneTenancy/lease/revoked!", false),
        ("drystoneHistory", false),
    ] {
        let (backend, folder) = (build(&[]), tempfile::tempdir().unwrap());
        let mut batch = Batch::new();
        batch.put(Table::Meta, key, "value");
        backend.write(&batch).unwrap();

        let copy = restored(&SnapshotFile::open(&save(&backend, &folder)).unwrap(), 0);
        assert_eq!(copy.get(Table::Meta, key.as_bytes()).unwrap().is_some(), is_kept, "{key}");
    }
}

/// Regression: etcd counted versions from a restored key's earlier records, but only until it compacted them.
#[test]
fn a_restored_key_has_no_earlier_records_in_a_snapshot() {
    let backend = build(&[Op::Put(1, 1), Op::Put(1, 2), Op::Put(2, 1), Op::Delete(1)]);
    let mut store = Store::open(backend.clone(), Config::default()).unwrap();
    let earlier = KeyValue::decode(&store.pair_at(b"key/1", 3).unwrap().unwrap()).unwrap();
    let batch = &mut Batch::new();
    store.compact_prefix(batch, b"key/2", 4).unwrap();
    store.copy_in(batch, vec![earlier]).unwrap();
    let restored_at = store.revision();
    store.put(batch, &drystone_mvcc::Put::new("key/1", "later"), &drystone_mvcc::NoLeases).unwrap();
    backend.write(batch).unwrap();

    let folder = tempfile::tempdir().unwrap();
    let file = SnapshotFile::open(&save(&backend, &folder)).unwrap();
    let records = drystone_backend::own::records(&file, Table::Key, b"").unwrap();
    let pairs = records.iter().map(|(_, pair)| KeyValue::decode(pair).unwrap());
    let numbers = Vec::from_iter(pairs.map(|it| (it.create_revision, it.mod_revision, it.version)));
    assert_eq!(numbers, [(4, 4, 1), (2, restored_at, 2), (2, restored_at + 1, 3)]);

    assert_eq!(status_of_store(&*backend, Some("3.7.0")).unwrap(), status(&file).unwrap());
    assert_eq!(Store::open(Arc::new(file), Config::default()).unwrap().compacted(), restored_at);
}
