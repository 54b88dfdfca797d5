//! Reading, checking and writing a database of 100,000 keys.

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use drystone_bolt::{Database, WriteError, Writer};
use std::hint::black_box;
use std::io::{self, Write};

const KEYS: u64 = 100_000;
const VALUE: [u8; 256] = [7; 256];

fn write<W: Write>(out: W) -> Result<(Vec<u8>, W), WriteError> {
    let mut writer = Writer::new(4096, out);
    writer.bucket(b"key")?;
    for key in 0..KEYS {
        writer.put(&key.to_be_bytes(), &VALUE)?;
    }
    let (layout, out) = writer.finish()?;
    Ok((layout.head(), out))
}

fn scan(c: &mut Criterion) {
    let (head, pages) = write(Vec::new()).expect("memory has room");
    let database = Database::open([head, pages].concat()).expect("it was just written");
    let bucket = database.bucket(b"key").expect("it is sound").expect("it was written");

    let mut group = c.benchmark_group("bolt_100k");
    group.sample_size(20);
    group.bench_function("get", |b| {
        let mut key = 0;
        b.iter(|| {
            key = (key + 7919) % KEYS;
            black_box(bucket.get(&key.to_be_bytes()))
        });
    });
    group.throughput(Throughput::Elements(KEYS));
    group.bench_function("iterate", |b| b.iter(|| bucket.iter().map(black_box).count()));
    group.bench_function("check", |b| b.iter(|| database.check(|_| {})));
    group.bench_function("write", |b| b.iter(|| write(io::sink())));
    group.finish();
}

criterion_group!(benches, scan);
criterion_main!(benches);
