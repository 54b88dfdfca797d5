//! A `drystone-mvcc` store on disk: each run adds a revision to the same key, and prints all of them.
//!
//! `cargo run -p drystone-rocks --example revisions [DIR]`

use drystone_mvcc::{KeyValue, NoLeases, Put, RangeQuery, Store};
use drystone_rocks::RocksBackend;
use drystone_rocks::backend::{Backend as _, Batch};
use drystone_rocks::types::KeyRange;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = std::env::args_os().nth(1).map_or(PathBuf::from("revisions.store"), PathBuf::from);
    let backend = Arc::new(RocksBackend::open(&dir, drystone_rocks::Config::default())?);
    let mut store = Store::open(backend.clone(), drystone_mvcc::Config::default())?;

    let mut batch = Batch::new();
    store.put(&mut batch, &Put::new("run", store.revision().to_string()), &NoLeases)?;
    backend.write(&batch)?;
    // The backend has no log of its own. Without a flush, even a clean exit loses the write.
    backend.flush()?;
    store.publish();

    let snapshot = store.reader().snapshot();
    for revision in 2..=snapshot.revision() {
        let query = RangeQuery { revision, ..RangeQuery::new(KeyRange::key("run")) };
        let pair = KeyValue::decode(&snapshot.range(&query)?.kvs[0])?;
        writeln!(io::stdout(), "revision {revision}: {}", String::from_utf8_lossy(&pair.value))?;
    }
    Ok(())
}
