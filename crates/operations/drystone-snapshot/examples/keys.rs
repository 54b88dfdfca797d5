//! Prints the keys of a snapshot of etcd, or of the file `member/snap/db` of a stopped one.
//!
//! ```sh
//! cargo run -p drystone-snapshot --example keys -- backup.db
//! ```

#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use drystone_mvcc::{Config, KeyValue, RangeQuery, Store};
use drystone_snapshot::{SnapshotFile, status};
use drystone_types::KeyRange;
use std::sync::Arc;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::args_os().nth(1).ok_or("usage: keys FILE")?;
    let file = SnapshotFile::open(path.as_ref())?;
    let status = status(&file)?;
    println!("revision {}, {} keys", status.revision, status.keys);
    // A snapshot is a backend like any other, so a store can be opened on it.
    let store = Store::open(Arc::new(file), Config::default())?;
    let all = RangeQuery { keys_only: true, ..RangeQuery::new(KeyRange::all()) };
    for pair in store.reader().snapshot().range(&all)?.kvs {
        println!("{}", KeyValue::decode(&pair)?.key.escape_ascii());
    }
    Ok(())
}
