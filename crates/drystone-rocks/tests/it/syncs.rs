//! Large files reach the disk in steps, so that a sync of the log never waits for a whole one.

use crate::files::{incompressible, new_store};
use drystone_backend::{Backend, Batch, Table};
use std::process::Command;

#[test]
#[ignore = "the child process of the next test"]
fn flush_12_mib() {
    let (_dir, store) = new_store();
    let value = incompressible(64 << 10);
    let mut batch = Batch::new();
    (0..192_u8).for_each(|key| batch.put(Table::Key, vec![key], value.clone()));
    store.write(&batch).unwrap();
    store.flush().unwrap();
}

#[test]
fn a_file_is_synced_while_it_is_written() {
    if !Command::new("strace").arg("true").output().is_ok_and(|ran| ran.status.success()) {
        return drystone_process::skip("strace, and the right to trace");
    }
    let traced = Command::new("strace")
        .args(["-f", "-y", "-e", "trace=fsync,fdatasync,sync_file_range"])
        .arg(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "syncs::flush_12_mib"])
        .output()
        .unwrap();
    let trace = String::from_utf8_lossy(&traced.stderr);
    assert!(traced.status.success(), "{trace}");
    let syncs = trace.matches(".sst>").count();
    assert!((5..=13).contains(&syncs), "{syncs} syncs for 12 MiB");
}
