//! The settings that decide what an entry does. They come from the log or the store, never from the
//! flags of the member that applies: flags differ between members, and between two starts of one.
//!
//! An entry carries the settings of the member that proposed it, in a place that etcd and earlier
//! releases skip. Their entries carry none, and get the store's fallback settings.

use crate::corrupt::corrupt;
use crate::extension::Extension;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_backend::own::OwnRecord;
use drystone_backend::{Backend, BackendError, Batch, Read, Table};
use prost::Message as _;
use serde::{Deserialize, Serialize};

/// Key of the fallback settings in [`Table::Meta`].
const FALLBACK: &[u8] = OwnRecord::FallbackSettings.key();

/// The settings that decide what an entry does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntrySettings {
    /// The most learners in the cluster.
    #[serde(rename = "maxLearners")]
    pub learners_max: usize,
    /// The minimum TTL of a lease; shorter requests are raised to it.
    #[serde(rename = "minLeaseTTL")]
    pub ttl_seconds_min: i64,
}

impl Default for EntrySettings {
    /// etcd's defaults.
    fn default() -> Self {
        Self::new(1, drystone_lease::Config::default().ttl_seconds_min)
    }
}

impl EntrySettings {
    /// These settings.
    #[must_use]
    pub fn new(learners_max: usize, ttl_seconds_min: i64) -> Self {
        Self { learners_max, ttl_seconds_min }
    }

    /// The bytes of an entry for `request`, with the settings that it depends on.
    #[must_use]
    pub fn encode(&self, request: &InternalRaftRequest) -> Vec<u8> {
        let mut data = request.encode_to_vec();
        if request.lease_grant.is_some() {
            let ttl_seconds_min = Some(self.ttl_seconds_min);
            data.extend(Extension { ttl_seconds_min, ..Extension::default() }.encode_to_vec());
        }
        data
    }

    /// The fallback settings of a store, if it has some.
    ///
    /// # Errors
    /// When the store cannot be read, or the record is damaged.
    pub fn fallback_of(store: &dyn Read) -> Result<Option<Self>, BackendError> {
        let Some(json) = store.get(Table::Meta, FALLBACK)? else { return Ok(None) };
        let damaged = |error: serde_json::Error| corrupt(Table::Meta, FALLBACK, &error.to_string());
        serde_json::from_slice(&json).map(Some).map_err(damaged)
    }

    /// Makes these the fallback settings of a store, durably. They hold while it is at feature
    /// level 0, or open to etcd.
    ///
    /// # Errors
    /// When the store cannot be written.
    pub fn set_fallback(&self, store: &dyn Backend) -> Result<(), BackendError> {
        let mut batch = Batch::new();
        self.store_fallback(&mut batch);
        store.write(&batch)?;
        store.flush().map(drop)
    }

    pub(crate) fn store_fallback(&self, out: &mut Batch) {
        out.put(Table::Meta, FALLBACK, serde_json::to_vec(self).expect("numbers are JSON"));
    }

    pub(crate) fn remove_fallback(out: &mut Batch) {
        out.delete(Table::Meta, FALLBACK);
    }
}
