//! Versions, a guarded update and history, over a store in memory.
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use drystone_mvcc::backend::{Backend, Batch, MemBackend};
use drystone_mvcc::types::KeyRange;
use drystone_mvcc::{
    Compare, CompareResult, CompareTarget, Config, KeyValue, NoLeases, Op, Put, RangeQuery, Store,
    Txn,
};
use std::error::Error;
use std::sync::Arc;

fn main() -> Result<(), Box<dyn Error>> {
    let backend = Arc::new(MemBackend::new());
    let mut store = Store::open(backend.clone(), Config::default())?;
    let reader = store.reader();

    let mut batch = Batch::new();
    store.put(&mut batch, &Put::new("wall/2", "slate"), &NoLeases)?;
    backend.write(&batch)?;
    store.publish();

    // Replace the slate, but only if the key has not changed since it was read.
    let query = RangeQuery::new(KeyRange::key("wall/2"));
    let seen = KeyValue::decode(&reader.snapshot().range(&query)?.kvs[0])?;
    let swap = Txn {
        compare: vec![Compare {
            range: KeyRange::key("wall/2"),
            result: CompareResult::Equal,
            target: CompareTarget::Mod(seen.mod_revision),
        }],
        success: vec![Op::Put(Put::new("wall/2", "sandstone"))],
        failure: Vec::new(),
    };
    for _ in 0..2 {
        let mut batch = Batch::new();
        let outcome = store.txn(&mut batch, &swap, &NoLeases)?;
        backend.write(&batch)?;
        store.publish();
        println!("at revision {}: swapped = {}", outcome.revision, outcome.succeeded);
    }

    for revision in [store.revision(), 2] {
        let found = reader.snapshot().range(&RangeQuery { revision, ..query.clone() })?;
        println!("at revision {revision}: {:?}", KeyValue::decode(&found.kvs[0])?.value);
    }
    Ok(())
}
