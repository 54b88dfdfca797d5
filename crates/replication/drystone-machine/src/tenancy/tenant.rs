//! Tenants: users for whom one prefix is the whole store (`docs/internals/formats/tenants.md`).

mod lifecycle;
mod origin;
mod state;
mod transfer;

pub use lifecycle::Lifecycle;
pub use origin::Origin;
pub use state::TenantState;
pub use transfer::{Phase, Transfer};

use crate::corrupt::corrupt;
use bytes::Bytes;
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_backend::{BackendError, Batch, Read, Table};
use drystone_types::{KeyRange, LeaseId};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;

/// In [`Table::Meta`], with the name behind it.
const RECORD: &[u8] = OwnRecord::Tenant.key();
/// In [`Table::Meta`], with the eight bytes of a lease behind it: the id of the tenant that has granted it.
const LEASE_RECORD: &[u8] = OwnRecord::LeaseOwner.key();

/// A tenant. Its user has the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tenant {
    /// The name of the tenant, and of its user and role.
    pub name: String,
    /// The tenant's key prefix in the store. It ends with a slash.
    pub prefix: String,
    /// A random positive ID. A later tenant with the same name gets a different ID.
    pub id: i64,
    /// The maximum number of leases.
    pub leases_max: u32,
    /// The maximum number of watchers per member.
    pub watchers_max: u32,
    /// The maximum number of writes per second, per member.
    pub write_rate_max: u32,
    /// The per-member rate limit for large reads, in bytes per second.
    pub read_rate_max: u32,
    /// What its clients may do.
    #[serde(flatten)]
    pub state: TenantState,
    /// The auth revision before its last change.
    pub version: u64,
    /// Its latest restore, import, export or move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer: Option<Transfer>,
    /// The leases that an unfinished import has revoked. A rerun must not grant them again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub revoked: BTreeSet<i64>,
    /// The revisions before and after each recent restore. In between, the tenant's data was a mix
    /// of two states.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<(i64, i64)>,
    /// The revisions before and after each recent resume from an export. This cluster skipped the
    /// revisions in between.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<(i64, i64)>,
    /// Whether a move has brought it here, so that another cluster has given it up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_arrived: bool,
}

impl Tenant {
    /// Converts between the lease ID that the tenant sees and the ID in the store, in either
    /// direction, so that two tenants can choose the same ID. The sign is preserved, and so is 0
    /// (no lease).
    #[must_use]
    pub fn translate_lease(&self, id: i64) -> i64 {
        if id == 0 || id == self.id { id } else { id ^ self.id }
    }

    /// What a tenant may know of its ID. With the ID itself, it could choose the IDs that its leases have in the store.
    #[must_use]
    pub fn public_id(id: i64) -> i64 {
        let hash = Sha256::digest(id.to_le_bytes());
        u64::from_le_bytes(hash[..].as_chunks().0[0]).max(1).cast_signed()
    }

    /// Whether both records are of one tenant. A name or a prefix can be used again, and a move can change them.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        (self.id, &self.name, &self.prefix) == (other.id, &other.name, &other.prefix)
    }

    /// The tenant's key range in the store.
    #[must_use]
    pub fn range(&self) -> KeyRange {
        KeyRange::prefix(self.prefix.as_bytes())
    }

    /// Whether its user may use its keys at all.
    #[must_use]
    pub fn is_online(&self) -> bool {
        self.lifecycle().is_online()
    }

    /// The phase of its latest transfer; [`Phase::Done`] if there was none.
    #[must_use]
    pub fn phase(&self) -> Phase {
        self.transfer.map_or(Phase::Done, |transfer| transfer.phase)
    }

    /// Whether its watchers receive events. A restore reaches them as ordinary changes.
    #[must_use]
    pub fn may_watch(&self) -> bool {
        self.is_online() || self.lifecycle() == Lifecycle::Restoring
    }

    /// Whether another cluster serves the tenant, in which case this copy must not serve requests.
    #[must_use]
    pub fn is_elsewhere(&self) -> bool {
        self.lifecycle().is_elsewhere()
    }

    /// If a client can only have seen `revision` in another cluster, returns the revision at which
    /// the client must list again.
    #[must_use]
    pub fn end_of_gap(&self, revision: i64) -> Option<i64> {
        // A watch that starts at the end of a gap names the revision before it.
        let gap =
            self.gaps.iter().find(|(before, after)| (before + 1..after - 1).contains(&revision));
        gap.map(|(_, after)| *after)
    }

    /// Whether this cluster may renew its leases. At most one cluster may.
    #[must_use]
    pub fn confirms_leases(&self) -> bool {
        !self.is_elsewhere() && self.phase() != Phase::Exported
    }

    /// Whether lease expiry is paused because the tenant's keys must not change.
    #[must_use]
    pub fn pauses_leases(&self) -> bool {
        match self.lifecycle() {
            Lifecycle::Active | Lifecycle::Removed | Lifecycle::PartlyDeleted => false,
            // Their holders may come back after a time in another cluster, and must not find them.
            Lifecycle::Exported { .. } => false,
            Lifecycle::Frozen
            | Lifecycle::Held { .. }
            | Lifecycle::Restoring
            | Lifecycle::Importing
            | Lifecycle::Arriving
            | Lifecycle::Moved
            | Lifecycle::RemovedCopy => true,
        }
    }

    /// Its state in `tenant list` and in metrics.
    #[must_use]
    pub fn status(&self) -> &'static str {
        self.lifecycle().name()
    }

    /// All tenants of a store.
    ///
    /// # Errors
    /// When the store cannot be read, or a record is corrupted.
    pub fn load_all(store: &dyn Read) -> Result<Vec<Self>, BackendError> {
        let decode = |(name, json): (Bytes, Bytes)| {
            let tenant = serde_json::from_slice::<Self>(&json).ok();
            let tenant = tenant.filter(|it| name == it.name && it.prefix.ends_with('/'));
            tenant.ok_or_else(|| {
                corrupt(Table::Meta, &[RECORD, &name].concat(), "not a valid tenant record")
            })
        };
        meta_records(store, RECORD)?.into_iter().map(decode).collect()
    }

    /// Releases all write holds in a restored store. The commands that placed them belong to the
    /// old cluster.
    ///
    /// # Errors
    /// Any error from [`Tenant::load_all`].
    pub fn release_all(store: &dyn Read, out: &mut Batch) -> Result<(), BackendError> {
        for tenant in Self::load_all(store)? {
            if matches!(tenant.phase(), Phase::Held { .. }) {
                Self { transfer: None, ..tenant }.store(out);
            }
        }
        Ok(())
    }

    pub(crate) fn store(&self, out: &mut Batch) {
        out.put(Table::Meta, self.key(), serde_json::to_vec(self).expect("its fields are JSON"));
    }

    pub(crate) fn delete(&self, out: &mut Batch) {
        out.delete(Table::Meta, self.key());
    }

    fn key(&self) -> Vec<u8> {
        [RECORD, self.name.as_bytes()].concat()
    }
}

/// The leases of all tenants in a store, each with the id of its tenant.
///
/// # Errors
/// When the store cannot be read, or a record is corrupted.
pub fn lease_owners(store: &dyn Read) -> Result<Vec<(LeaseId, i64)>, BackendError> {
    let decode = |(key, value): (Bytes, Bytes)| {
        let [lease, tenant] =
            [&key, &value].map(|id| id[..].try_into().map(i64::from_be_bytes).ok());
        let record = lease.map(LeaseId).zip(tenant);
        record.ok_or_else(|| {
            corrupt(
                Table::Meta,
                &[LEASE_RECORD, &key].concat(),
                "expected a lease ID and a tenant ID",
            )
        })
    };
    meta_records(store, LEASE_RECORD)?.into_iter().map(decode).collect()
}

/// Records which tenant owns a lease, or that no tenant owns it.
pub(crate) fn store_lease_owner(out: &mut Batch, lease: LeaseId, tenant: Option<i64>) {
    let key = [LEASE_RECORD, &lease.0.to_be_bytes()].concat();
    match tenant {
        Some(tenant) => out.put(Table::Meta, key, tenant.to_be_bytes().to_vec()),
        None => out.delete(Table::Meta, key),
    }
}
