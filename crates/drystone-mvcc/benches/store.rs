//! The cost of store operations with a million keys (or `DRYSTONE_BENCH_KEYS`): `write` includes
//! the work of a backend in memory, `apply` does not.
#![expect(clippy::unwrap_used, reason = "a bench that fails may panic")]

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use drystone_backend::{Backend, Batch, MemBackend};
use drystone_mvcc::{
    Compare, CompareResult, CompareTarget, Config, NoLeases, Op, Put, RangeQuery, Store, Txn,
};
use drystone_types::KeyRange;
use std::hint::black_box;
use std::sync::Arc;

const VALUE_BYTES: usize = 256;
const BATCH_CALLS: usize = 100;

struct Fixture {
    backend: MemBackend,
    store: Store,
    keys: usize,
    value: Bytes,
    step: usize,
    /// Whether batches reach the backend. The cache is large enough to do without.
    writes: bool,
}

fn key(number: usize) -> Bytes {
    format!("/registry/pods/namespace-{:03}/pod-{number:08}", number % 200).into()
}

impl Fixture {
    fn new() -> Self {
        let keys = std::env::var("DRYSTONE_BENCH_KEYS").ok();
        let keys = keys.map_or(1_000_000, |keys| keys.parse().unwrap());
        let backend = MemBackend::new();
        let config = Config::default().with_value_cache_bytes(1 << 30);
        let store = Store::open(Arc::new(backend.clone()), config).unwrap();
        let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
        let mut fixture = Self { backend, store, keys, value, step: 0, writes: true };
        for first in (0..keys).step_by(1000) {
            let numbers = first..(first + 1000).min(keys);
            fixture.commit(|store, batch, value| {
                for number in numbers {
                    store.put(batch, &Put::new(key(number), value.clone()), &NoLeases).unwrap();
                }
            });
        }
        fixture.backend.flush().unwrap();
        fixture
    }

    fn commit(&mut self, calls: impl FnOnce(&mut Store, &mut Batch, Bytes)) {
        let mut batch = Batch::new();
        calls(&mut self.store, &mut batch, self.value.clone());
        if self.writes {
            self.backend.write(&batch).unwrap();
        }
        black_box((batch, self.store.publish()));
    }

    /// A key; consecutive calls return keys that are far apart.
    fn any(&mut self) -> usize {
        self.step += 1;
        self.step.wrapping_mul(0x9e37_79b9_7f4a_7c15) % self.keys
    }
}

fn writes(criterion: &mut Criterion, fixture: &mut Fixture, name: &str) {
    let mut group = criterion.benchmark_group(name);
    for calls in [1, BATCH_CALLS] {
        group.throughput(Throughput::Elements(calls as u64));
        group.bench_function(BenchmarkId::new("put", calls), |bencher| {
            bencher.iter(|| {
                let keys: Vec<_> = (0..calls).map(|_| key(fixture.any())).collect();
                fixture.commit(|store, batch, value| {
                    for key in keys {
                        store.put(batch, &Put::new(key, value.clone()), &NoLeases).unwrap();
                    }
                });
            });
        });
        group.bench_function(BenchmarkId::new("guarded_update", calls), |bencher| {
            bencher.iter(|| {
                let keys: Vec<_> = (0..calls).map(|_| key(fixture.any())).collect();
                fixture.commit(|store, batch, value| {
                    for key in keys {
                        let txn = guarded(&key, value.clone());
                        assert!(store.txn(batch, &txn, &NoLeases).unwrap().succeeded);
                    }
                });
            });
        });
    }
    group.finish();
}

/// What Kubernetes does to update an object: put if it is unchanged, else read it.
fn guarded(key: &Bytes, value: Bytes) -> Txn {
    let range = KeyRange::key(key.clone());
    Txn {
        compare: vec![Compare {
            range: range.clone(),
            result: CompareResult::Greater,
            target: CompareTarget::Mod(0),
        }],
        success: vec![Op::Put(Put::new(key.clone(), value))],
        failure: vec![Op::Range(RangeQuery::new(range))],
    }
}

fn reads(criterion: &mut Criterion, fixture: &mut Fixture) {
    let reader = fixture.store.reader();
    let past = fixture.store.revision() - 100;
    let mut group = criterion.benchmark_group("read");
    group.bench_function("point", |bencher| {
        bencher.iter(|| {
            let query = RangeQuery::new(KeyRange::key(key(fixture.any())));
            black_box(reader.snapshot().range(&query).unwrap())
        });
    });
    for (name, revision) in [("page_of_500", 0), ("page_of_500_in_the_past", past)] {
        group.bench_function(name, |bencher| {
            bencher.iter(|| {
                let start = key(fixture.any());
                let range = KeyRange::from_fields(start, "/registry/pods0");
                let query = RangeQuery { limit: 500, revision, ..RangeQuery::new(range) };
                black_box(reader.snapshot().range(&query).unwrap())
            });
        });
    }
    group.bench_function("count", |bencher| {
        bencher.iter(|| {
            let range = KeyRange::from_fields(key(fixture.any()), "/registry/pods0");
            let query = RangeQuery { count_only: true, ..RangeQuery::new(range) };
            black_box(reader.snapshot().range(&query).unwrap())
        });
    });
    group.finish();
}

fn all(criterion: &mut Criterion) {
    let mut fixture = Fixture::new();
    reads(criterion, &mut fixture);
    writes(criterion, &mut fixture, "write");
    fixture.writes = false;
    writes(criterion, &mut fixture, "apply");
}

criterion_group!(benches, all);
criterion_main!(benches);
