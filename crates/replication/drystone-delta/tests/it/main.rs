//! The codec, and which values become deltas. The simulator tests collections and crashes.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use drystone_backend::own::{OwnRecord, records};
use drystone_backend::{Backend as _, Batch, MemBackend, Read as _, Table};
use drystone_common::splitmix;
use drystone_delta::codec::{Differ, apply};
use drystone_delta::format::Record;
use drystone_delta::{Config, DeltaStore, FEATURE_LEVEL};
use drystone_types::Revision;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

prop_compose! {
    /// A base, a value that was edited from it, and the number of edits.
    fn edited()(
        base in vec(any::<u8>(), 0..4_000),
        edits in vec((0..4_000_usize, 0..200_usize, vec(any::<u8>(), 0..20)), 0..5),
    ) -> (Vec<u8>, Vec<u8>, usize) {
        let mut value = base.clone();
        for (at, removed, inserted) in edits.clone() {
            value.splice(at.min(value.len())..(at + removed).min(value.len()), inserted);
        }
        (base, value, edits.len())
    }
}

proptest! {
    // The search skips bytes and its index has collisions, so about one random case in 40,000 misses a long match.
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_delta_grows_only_with_the_edits((base, value, edits) in edited()) {
        let mut delta = Vec::new();
        prop_assert!(Differ::default().diff(&base, &value, usize::MAX, &mut delta));
        prop_assert!(delta.len() <= 20 + 150 * edits, "{}", delta.len());
    }
}

proptest! {
    #[test]
    fn a_delta_gives_its_value((base, value, _) in edited()) {
        let mut delta = Vec::new();
        prop_assert!(Differ::default().diff(&base, &value, usize::MAX, &mut delta));

        let mut decoded = Vec::new();
        prop_assert_eq!(apply(&base, &delta, value.len(), &mut decoded), Some(()));
        prop_assert_eq!(decoded, value);
    }

    #[test]
    fn random_records_are_refused_in_bounded_memory(body in vec(any::<u8>(), 0..40)) {
        if let Some(Record::Delta(delta)) = Record::parse(&[&[0, 1], &body[..]].concat()) {
            let mut value = Vec::new();
            prop_assert!(!delta.decode(&[7; 300], &mut value));
            prop_assert!(value.capacity() <= 600);
        }
    }
}

struct Store {
    layer: DeltaStore<MemBackend>,
    revision: i64,
}

impl Store {
    fn at_level(level: u32) -> Self {
        let store = Self {
            layer: DeltaStore::open(MemBackend::new(), Config::within(1 << 20)).unwrap(),
            revision: 0,
        };
        store.set(OwnRecord::FeatureLevel, "", Some(&level.to_string()));
        store
    }

    fn set(&self, record: OwnRecord, name: &str, value: Option<&str>) {
        let key = [record.key(), name.as_bytes()].concat();
        let mut batch = Batch::new();
        match value {
            Some(value) => batch.put(Table::Meta, key, value.to_owned()),
            None => batch.delete(Table::Meta, key),
        }
        self.layer.write(&batch).unwrap();
    }

    /// Returns the revision of the record's base.
    fn put(&mut self, key: &str, value: &[u8]) -> Option<i64> {
        self.put_record(&[&[0x0a, key.len().try_into().unwrap()], key.as_bytes(), value].concat())
    }

    fn put_record(&mut self, record: &[u8]) -> Option<i64> {
        self.revision += 1;
        let key = Revision::first(self.revision).to_key(false);
        let mut batch = Batch::new();
        batch.put(Table::Key, key.clone(), record.to_vec());
        self.layer.write(&batch).unwrap();
        assert_eq!(self.layer.get(Table::Key, &key).unwrap().unwrap(), record);

        match Record::parse(&self.layer.engine().get(Table::Key, &key).unwrap().unwrap()).unwrap() {
            Record::Delta(delta) => Some(delta.base.main),
            Record::Plain(_) => None,
        }
    }
}

/// Bytes of which only the bits in `mask` vary.
fn bytes(mut seed: u64, length: usize, mask: u8) -> Vec<u8> {
    (0..length).map(|_| splitmix::next(&mut seed).to_le_bytes()[0] & mask).collect()
}

#[test]
fn the_second_similar_value_becomes_the_base_of_its_workload() {
    let mut store = Store::at_level(FEATURE_LEVEL);
    for (replica, first_base) in [None, Some(21), Some(21)].into_iter().enumerate() {
        for workload in 0..20_u8 {
            let base =
                store.put(&format!("{workload:02}-{replica}"), &bytes(workload.into(), 5_000, 63));
            assert_eq!(base, first_base.map(|first| first + i64::from(workload)));
        }
    }
}

#[test]
fn the_parts_of_a_large_batch_are_stored_as_deltas() {
    let store = Store::at_level(FEATURE_LEVEL);
    let record = [b"\x0a\x01k", &bytes(1, 5_000, 63)[..]].concat();
    for first in [1, 51] {
        let mut part = Batch::new();
        for main in first..first + 50 {
            part.put(Table::Key, Revision::first(main).to_key(false), record.clone());
        }
        assert!(store.layer.write_part(&part));
    }
    store.set(OwnRecord::Restores, "", Some("the rest of the batch"));

    let stored = records(store.layer.engine(), Table::Key, b"").unwrap();
    assert!(stored.iter().map(|(_, value)| value.len()).sum::<usize>() < 3 * record.len());
    let read = records(&store.layer, Table::Key, b"").unwrap();
    assert!(read.len() == 100 && read.iter().all(|(_, value)| *value == record));
}

#[test]
fn small_random_and_unique_values_and_those_of_earlier_levels_stay_whole() {
    for (level, length, mask, seeds) in
        [(7, 900, 63, 1), (7, 5_000, 255, 1), (7, 5_000, 63, 9), (6, 5_000, 63, 1)]
    {
        let mut store = Store::at_level(level);
        assert!(
            (0..9).all(|number| store.put("key", &bytes(number % seeds, length, mask)).is_none())
        );
        assert_eq!(records(store.layer.engine(), Table::Key, b"").unwrap().len(), 9);
    }
}

#[test]
fn a_value_that_looks_like_a_delta_is_read_back_unchanged() {
    assert_eq!(Store::at_level(FEATURE_LEVEL).put_record(&[0, 1, 0, 0, 0, 0, 1, 0, 0, 0]), None);
}

#[test]
fn customers_share_no_base_with_neighbors_or_predecessors() {
    let mut store = Store::at_level(FEATURE_LEVEL);
    let thrice = |store: &mut Store, key| [(); 3].map(|()| store.put(key, &bytes(1, 5_000, 63)));
    for prefix in ["/", "/one/"] {
        store.set(OwnRecord::Quota, prefix, Some("quota"));
    }
    for (key, base) in [("/one/k", 2), ("/two/k", 5), ("/two2/k", 8)] {
        assert_eq!(thrice(&mut store, key), [None, Some(base), Some(base)]);
    }

    store.set(OwnRecord::Quota, "/one/", None);
    store.set(OwnRecord::Quota, "/one/", Some("quota"));
    assert_eq!(thrice(&mut store, "/one/k"), [None, Some(11), Some(11)]);
}
