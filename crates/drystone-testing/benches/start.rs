//! The time to start a cluster in memory, until all its members serve.

use criterion::{BatchSize, Criterion};
use drystone_testing::Cluster;

fn main() {
    let mut criterion = Criterion::default().sample_size(10).configure_from_args();
    for members in [1, 3] {
        criterion.bench_function(&format!("start/{members}"), |bencher| {
            bencher.iter_batched(|| members, Cluster::start, BatchSize::PerIteration);
        });
    }
}
