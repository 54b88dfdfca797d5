//! How a cluster began (`docs/internals/formats/feature-levels.md`).
//!
//! Ids and the first entries of the log follow from the flags alone. So a cluster that is founded or
//! restored again with the same flags has the same ids, and its entries have the same indexes and
//! terms as other entries had before. These records tell such clusters apart.

use drystone_backend::own::OwnRecord;
use drystone_backend::{BackendError, Batch, Read, Table};
use sha1::{Digest as _, Sha1};

/// What distinguishes clusters with equal ids from their first moments on. A restore and a
/// conversion to or from etcd leave these records out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterOrigin {
    /// A hash of the data that the cluster was restored from.
    pub restored_state: Option<u64>,
    /// A hash of the entry in which the first member published itself, whose request id has the time
    /// in it. Stores lack it if an earlier release applied that entry.
    pub first_request: Option<u64>,
    /// The cluster began with data that etcdutl had restored, and has not been reopened since.
    pub is_restored_by_etcd: bool,
}

/// Key of [`ClusterOrigin::is_restored_by_etcd`] in [`Table::Meta`].
const RESTORED_BY_ETCD: &[u8] = OwnRecord::RestoredByEtcd.key();

impl ClusterOrigin {
    /// Key of [`Self::restored_state`] in [`Table::Meta`].
    pub const RESTORED_STATE: &[u8] = OwnRecord::RestoredState.key();
    /// Key of [`Self::first_request`] in [`Table::Meta`].
    pub const FIRST_REQUEST: &[u8] = OwnRecord::FirstRequest.key();

    /// The records of a store.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn of(store: &dyn Read) -> Result<Self, BackendError> {
        Ok(Self {
            restored_state: read_hash(store, Self::RESTORED_STATE)?,
            first_request: read_hash(store, Self::FIRST_REQUEST)?,
            is_restored_by_etcd: store.get(Table::Meta, RESTORED_BY_ETCD)?.is_some(),
        })
    }

    pub(crate) fn set_restored_by_etcd(&mut self, is_restored: bool, out: &mut Batch) {
        if is_restored {
            out.put(Table::Meta, RESTORED_BY_ETCD, "true");
        } else {
            out.delete(Table::Meta, RESTORED_BY_ETCD);
        }
        self.is_restored_by_etcd = is_restored;
    }

    pub(crate) fn set_first_request(&mut self, entry: &[u8], out: &mut Batch) {
        let digest = Sha1::digest(entry);
        let hash = digest.iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte));
        out.put(Table::Meta, Self::FIRST_REQUEST, format!("{hash:016x}"));
        self.first_request = Some(hash);
    }
}

fn read_hash(store: &dyn Read, key: &[u8]) -> Result<Option<u64>, BackendError> {
    let text = store.get(Table::Meta, key)?;
    Ok(text.and_then(|text| u64::from_str_radix(str::from_utf8(&text).ok()?, 16).ok()))
}
