//! Deletes of more keys than a store may hold in memory.

use crate::rig::{LEASES, Rig, del, delete_range, get, put, then};
use bytes::Bytes;
use drystone_backend::{Batch, MemBackend};
use drystone_mvcc::{Config, Op, Put, RangeQuery, Store};
use drystone_types::{KeyRange, LeaseId};
use std::sync::Arc;

const KEYS: usize = 3_000;

fn key(number: usize) -> Bytes {
    format!("k/{number:060}").into()
}

fn small() -> Config {
    Config { delete_bytes_max: 64 << 10, delete_event_bytes_max: 32 << 10, ..Config::default() }
}

fn filled(config: Config) -> Rig {
    let backend = MemBackend::new();
    let store = Store::open(Arc::new(backend.clone()), config).unwrap();
    let mut rig = Rig { backend, store, index: 0 };
    let mut batch = Batch::new();
    for number in 0..KEYS {
        let put = Put { lease: LeaseId((number % 2) as i64), ..Put::new(key(number), "value") };
        rig.store.put(&mut batch, &put, &LEASES).unwrap();
    }
    rig.commit(batch);
    rig
}

/// Each way to delete many keys, with other entries around it in one batch. Returns the answers.
fn delete_all(way: usize, store: &mut Store, batch: &mut Batch) -> String {
    let before = store.revision();
    store.put(batch, &Put::new("before", "1"), &LEASES).unwrap();
    store.compact(batch, 10).unwrap();
    let answers = match way {
        0 => format!("{:?}", store.delete_range(batch, &delete_range("k/", "k0"))),
        1 => format!("{:?}", store.delete_keys(batch, &Vec::from_iter((0..KEYS).map(key)))),
        2 => {
            let count = |revision| {
                let all = RangeQuery::new(KeyRange::all());
                Op::Range(RangeQuery { revision, count_only: true, ..all })
            };
            let ops = vec![put("a", "1"), del("k/", "k0"), count(0), count(before), get("a", 0)];
            format!("{:?}", store.txn(batch, &then(ops), &LEASES))
        }
        _ => {
            let outcomes = (0..KEYS).map(|number| store.delete_keys(batch, &[key(number)]));
            format!("{:?}", Vec::from_iter(outcomes))
        }
    };
    store.put(batch, &Put::new("after", "1"), &LEASES).unwrap();
    answers
}

#[test]
fn a_delete_in_parts_holds_little_and_ends_like_a_whole_one() {
    for way in 0..4 {
        let (mut whole, mut in_parts) = (filled(Config::default()), filled(small()));
        let (mut whole_batch, mut rest) = (Batch::new(), Batch::new());
        let expected = delete_all(way, &mut whole.store, &mut whole_batch);
        assert!(delete_all(way, &mut in_parts.store, &mut rest) == expected, "{way}");
        assert!(rest.changes().len() < 100, "{way}: {}", rest.changes().len());
        let all = RangeQuery::new(KeyRange::all());
        assert_eq!(in_parts.range(&all).unwrap().kvs.len(), KEYS, "nothing is published yet");

        let (events, newest) = (whole.commit(whole_batch), in_parts.commit(rest));
        assert!(newest.len() < 100 && events.ends_with(&newest), "{way}");
        for rig in [&in_parts, &in_parts.restarted()] {
            let changes = rig.snapshot().changes(events[0].revision, i64::MAX, 1 << 20, 1 << 30);
            assert!(changes.unwrap().revisions == events, "{way}");
            assert!(rig.records() == whole.records(), "{way}");
            assert_eq!(rig.store.live_bytes(), whole.store.live_bytes());
            let hash = |rig: &Rig| rig.snapshot().hash_kv_as_written(0, &|| true).unwrap();
            assert_eq!(hash(rig), hash(&whole));
        }
    }
}

#[test]
fn a_delete_in_parts_publishes_its_events_as_long_as_they_fit() {
    for way in 0..4 {
        let [expected, events] =
            [Config::default(), Config { delete_event_bytes_max: 1 << 20, ..small() }].map(
                |config| {
                    let (mut rig, mut batch) = (filled(config), Batch::new());
                    delete_all(way, &mut rig.store, &mut batch);
                    rig.commit(batch)
                },
            );
        assert!(events == expected, "{way}");
    }
}
