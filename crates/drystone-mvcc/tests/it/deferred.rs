//! Responses that exceed their memory budget.

use crate::rig::{Rig, del, delete_range, get, put, then};
use bytes::Bytes;
use drystone_backend::Backend as _;
use drystone_mvcc::deferred::{Budget, DeferredPairs, is_omitted};
use drystone_mvcc::{
    Config, DeleteRange, Op, OpOutcome, Put, RangeQuery, Snapshot, SortOrder, SortTarget, Store,
    TxnOutcome,
};
use drystone_types::KeyRange;
use std::sync::Arc;

/// Runs a transaction with every kind of response, then compacts all that it has read.
fn run(budget: Budget) -> (Rig, TxnOutcome) {
    let mut rig = Rig::new();
    let config = Config { value_cache_bytes: 0, response_budget: budget, ..Config::default() };
    rig.store = Store::open(Arc::new(rig.backend.clone()), config).unwrap();
    for (key, value) in [("a", "3"), ("b", "1"), ("c", "4"), ("a", "2"), ("d", "0")] {
        rig.put(key, value);
    }

    let all = || RangeQuery::new(KeyRange::all());
    let Op::Put(write) = put("d", "new") else { unreachable!() };
    let ops = vec![
        Op::Range(all()),
        Op::Put(Put { prev_kv: true, ..write }),
        get("d", 0),
        get("a", 2),
        Op::Range(RangeQuery { revision: 4, sort_order: SortOrder::Descend, ..all() }),
        Op::Range(RangeQuery { sort_target: SortTarget::Value, ..all() }),
        Op::Range(RangeQuery { keys_only: true, ..all() }),
        Op::DeleteRange(DeleteRange { prev_kv: true, ..delete_range("a", "c") }),
    ];
    let outcome = rig.txn(&then(ops)).unwrap();
    let revision = rig.txn(&then(vec![del("a", "z")])).unwrap().revision;
    rig.compact(revision).unwrap();
    while let Some(batch) = rig.store.sweep(100).unwrap() {
        rig.backend.write(&batch).unwrap();
    }
    (rig, outcome)
}

fn elements(outcome: TxnOutcome) -> Vec<Bytes> {
    let of_op = |op| match op {
        OpOutcome::Range(range) => range.kvs,
        OpOutcome::Put { prev, .. } => Vec::from_iter(prev),
        OpOutcome::DeleteRange { prevs, .. } => prevs,
        OpOutcome::Txn { .. } => unreachable!(),
    };
    outcome.responses.into_iter().flat_map(of_op).collect()
}

fn resolve(snapshot: &Snapshot, element: &Bytes) -> Vec<Bytes> {
    let Some(mut deferred) = DeferredPairs::of(element) else { return vec![element.clone()] };
    let mut pairs = Vec::new();
    while !deferred.is_empty() {
        pairs.extend(snapshot.read_deferred(&mut deferred, 100).unwrap());
    }
    pairs
}

#[test]
fn deferred_pairs_equal_the_whole_response_even_after_a_compaction() {
    let expected = elements(run(Budget::UNLIMITED).1);
    for pair_bytes in (0..30_000).step_by(1_000) {
        let (rig, outcome) = run(Budget { pair_bytes, ..Budget::UNLIMITED });
        let found = elements(outcome);
        assert_ne!(found, expected, "{pair_bytes}");
        let pairs = found.iter().flat_map(|element| resolve(&rig.snapshot(), element));
        assert_eq!(Vec::from_iter(pairs), expected, "{pair_bytes}");
    }
}

#[test]
fn a_budget_never_changes_what_is_written() {
    let (mut rig, outcome) = run(Budget { pair_bytes: 0, other_bytes: 0 });
    assert_eq!(elements(outcome).iter().filter(|it| is_omitted(it)).count(), 4, "only the lists");
    rig.sweep(100);
    assert_eq!(rig.raw_records(), run(Budget::UNLIMITED).0.raw_records());
}

#[test]
fn one_large_value_is_not_deferred_under_the_smallest_memory_limit() {
    let (mut rig, _) = run(Budget { pair_bytes: 4 << 20, ..Budget::UNLIMITED });
    rig.put("large", "v".repeat(1_500_000).leak());
    let found = elements(rig.txn(&then(vec![get("large", 0), put("large", "new")])).unwrap());
    assert!(found[0].len() > 1_500_000);
}
