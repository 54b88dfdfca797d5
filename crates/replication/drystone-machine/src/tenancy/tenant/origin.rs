//! The record in an exported tenant that says where it came from.

use crate::corrupt::corrupt;
use drystone_backend::own::records;
use drystone_backend::{BackendError, Batch, Read, Table};
use serde::{Deserialize, Serialize};

/// In [`Table::Meta`]. It lacks the prefix of Drystone's replicated state, because an export is an etcd snapshot.
const KEY: &[u8] = b"exportedTenant";

/// The source of an export.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    /// The tenant's name.
    pub tenant: String,
    /// Distinguishes tenants of the same name. It is a hash of the ID, except in files from version 0.3.
    pub tenant_id: i64,
    /// 0 if the export was made without a cluster.
    pub cluster_id: u64,
    /// Whether that cluster has stopped accepting the tenant's writes and lease renewals.
    pub is_fenced: bool,
    /// Set in the working file of `tenant restore`: the point as it was typed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_point: Option<String>,
}

impl Origin {
    /// Whether the file is from the tenant with this ID.
    #[must_use]
    pub fn is_of(&self, id: i64) -> bool {
        [super::Tenant::public_id(id), id].contains(&self.tenant_id)
    }

    /// Adds the record to an export.
    pub fn store(&self, out: &mut Batch) {
        out.put(Table::Meta, KEY, serde_json::to_vec(self).expect("its fields are JSON"));
    }

    /// `None` for a snapshot of a cluster, and for an export of version 0.2.
    ///
    /// # Errors
    /// When the snapshot cannot be read, or the record is corrupted.
    pub fn of(snapshot: &dyn Read) -> Result<Option<Self>, BackendError> {
        let Some(json) = snapshot.get(Table::Meta, KEY)? else { return Ok(None) };
        // An etcd that was restored from an export keeps the record, although its keys change.
        if !records(snapshot, Table::Members, b"")?.is_empty() {
            return Ok(None);
        }
        serde_json::from_slice(&json)
            .map(Some)
            .map_err(|_| corrupt(Table::Meta, KEY, "not a valid export origin record"))
    }
}
