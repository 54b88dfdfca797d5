//! Calls over loopback to a server that answers at once, and reads of a cache.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has failed")]

#[expect(dead_code, reason = "the tests use more of it")]
#[path = "../tests/it/fake.rs"]
mod fake;

use criterion::Criterion;

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let server = fake::Fake::default();
    server.watches.lock().unwrap().push_back((vec![Default::default()], None));
    let kv = fake::client(&[runtime.block_on(server.serve())]).kv().namespace("app/");
    let cache = runtime.block_on(kv.cache("cached/", 1 << 20)).unwrap();
    let put = || {
        runtime.block_on(kv.put("key", [7; 256]).into_future()).unwrap();
        server.puts.lock().unwrap().clear();
    };
    let read = || runtime.block_on(cache.get("cached/key")).unwrap();
    Criterion::default()
        .configure_from_args()
        .bench_function("put", |bencher| bencher.iter(put))
        .bench_function("read of an empty cache", |bencher| bencher.iter(read));
}
