//! The error for a record that cannot be read.

use drystone_backend::{BackendError, Table};

pub(crate) fn corrupt(table: Table, key: &[u8], reason: &str) -> BackendError {
    let key = String::from_utf8_lossy(key);
    BackendError::corrupt(format_args!("table {}, key {key}", table.name()), reason)
}
