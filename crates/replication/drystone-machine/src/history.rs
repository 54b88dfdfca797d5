//! The id of a cluster's history (`docs/internals/formats/feature-levels.md`).

use crate::corrupt::corrupt;
use crate::extension::Extension;
use drystone_backend::own::OwnRecord;
use drystone_backend::{BackendError, Batch, Read, Table};
use prost::Message as _;
use std::fmt;

/// Key of the id in [`Table::Meta`]. A restore leaves it out, so a restored cluster gets its own.
const KEY: &[u8] = OwnRecord::HistoryId.key();

/// A random number that distinguishes clusters with equal cluster ids, which depend on the flags alone.
/// A cluster gets one when it is founded, restored, or started with `--force-new-cluster`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryId(pub u64);

impl HistoryId {
    /// That of a cluster below [`FeatureLevel::HISTORY_ID`](crate::FeatureLevel::HISTORY_ID), and of one
    /// that is open to etcd.
    pub const NONE: Self = Self(0);

    /// The id in a store.
    ///
    /// # Errors
    /// When the store cannot be read, or the record is damaged.
    pub fn of(store: &dyn Read) -> Result<Self, BackendError> {
        let Some(text) = store.get(Table::Meta, KEY)? else { return Ok(Self::NONE) };
        let id = str::from_utf8(&text).ok().and_then(|text| u64::from_str_radix(text, 16).ok());
        id.map(Self).ok_or_else(|| corrupt(Table::Meta, KEY, "not a valid ID"))
    }

    /// The bytes that make an encoded `cluster_member_attr_set` give this id to a cluster that has
    /// none.
    #[must_use]
    pub fn set_first(self) -> Vec<u8> {
        Extension { first_history: self.0, ..Extension::default() }.encode_to_vec()
    }

    /// The bytes that make an encoded `cluster_member_attr_set` replace the cluster's id by this one.
    #[must_use]
    pub fn replace(self) -> Vec<u8> {
        Extension { new_history: self.0, ..Extension::default() }.encode_to_vec()
    }

    pub(crate) fn store(self, out: &mut Batch) {
        match self {
            Self::NONE => out.delete(Table::Meta, KEY),
            _ => out.put(Table::Meta, KEY, self.to_string()),
        }
    }
}

impl fmt::Display for HistoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
