//! The error for a stored record that cannot be read.

use drystone_backend::{BackendError, Table};

pub(crate) fn corrupt(table: Table, key: &[u8], reason: &str) -> BackendError {
    BackendError::Corrupt {
        place: format!("table {}, key {}", table.name(), String::from_utf8_lossy(key)),
        reason: reason.to_owned(),
    }
}
