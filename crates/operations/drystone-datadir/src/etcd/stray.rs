//! What etcd leaves in a directory of Drystone on which it fails to start.

use drystone_backend::{Backend as _, Read as _, Table};
use drystone_snapshot::SnapshotFile;
use std::ops::{Bound, ControlFlow};
use std::path::Path;

/// Whether a file is a database that etcd has created, and has written no entry or key to. etcd creates
/// it before it reads the log. False for a file that cannot be read.
#[must_use]
pub fn is_unused_database(path: &Path) -> bool {
    let Ok(database) = SnapshotFile::open(path) else {
        return path.metadata().is_ok_and(|file| file.len() == 0);
    };
    let mut has_keys = false;
    let scanned = database.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |_, _| {
        has_keys = true;
        ControlFlow::Break(())
    });
    scanned.is_ok() && !has_keys && database.applied().index.0 == 0
}
