//! Writes, reads and views of a store in memory with 100,000 keys.

use criterion::Criterion;
use drystone_backend::{Backend as _, Batch, MemBackend, Read as _, Table};

const KEYS: u64 = 100_000;

fn main() {
    let (store, mut last) = (MemBackend::new(), 0);
    let mut next_key = || {
        last = (last + 7_919) % KEYS;
        last.to_be_bytes()
    };
    let put = |key: [u8; 8]| {
        let mut batch = Batch::new();
        batch.put(Table::Key, key.to_vec(), vec![7; 256]);
        store.write(&batch).expect("no fault is injected");
    };
    (0..KEYS).for_each(|_| put(next_key()));
    Criterion::default()
        .configure_from_args()
        .bench_function("put", |bencher| bencher.iter(|| put(next_key())))
        .bench_function("get", |bencher| bencher.iter(|| store.get(Table::Key, &next_key())))
        .bench_function("view", |bencher| bencher.iter(|| store.view()));
}
