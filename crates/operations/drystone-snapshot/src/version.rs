//! Whether data is from a newer etcd than Drystone implements.

use drystone_backend::{BackendError, Read, Table};
use drystone_common::etcd::{MINOR_MAX, minor};

/// The version of `data`, if it is too new for a member to start with.
///
/// etcd writes its storage version some seconds after its cluster version, and `etcdutl migrate` lowers only the
/// former, so both count.
///
/// # Errors
/// If the data cannot be read.
pub fn newer_version(data: &dyn Read) -> Result<Option<String>, BackendError> {
    for (table, key) in [(Table::Meta, b"storageVersion"), (Table::Cluster, b"clusterVersion")] {
        let Some(version) = data.get(table, key)? else { continue };
        let version = String::from_utf8_lossy(&version).into_owned();
        if !matches!(minor(&version), Some(..=MINOR_MAX)) {
            return Ok(Some(version));
        }
    }
    Ok(None)
}

/// Refuses a snapshot that has a [`newer_version`].
///
/// # Errors
/// Also if it cannot be read.
pub fn refuse_newer(snapshot: &dyn Read) -> Result<(), crate::Error> {
    newer_version(snapshot)?.map_or(Ok(()), |found| Err(crate::Error::Newer { found }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::{Backend as _, Batch, MemBackend};

    #[test]
    fn either_version_can_be_too_new() {
        for (storage, cluster, expected) in [
            ("3.7.0", "3.7.0", None),
            ("3.6.0", "3.5.0", None),
            ("3.8.0", "3.7.0", Some("3.8.0")),
            ("3.7.0", "3.8.0", Some("3.8.0")),
            ("3.7.0", "4.0.0", Some("4.0.0")),
        ] {
            let store = MemBackend::default();
            let mut batch = Batch::default();
            batch.put(Table::Meta, "storageVersion", storage);
            batch.put(Table::Cluster, "clusterVersion", cluster);
            store.write(&batch).unwrap();
            assert_eq!(newer_version(&store).unwrap().as_deref(), expected);
        }
    }
}
