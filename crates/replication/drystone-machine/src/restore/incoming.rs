//! The accounts and leases of a state that is about to go live.

use super::table_of;
use crate::Auth;
use crate::tenancy::{Tenancy as _, Tenant, lease_owners, translate_lease};
use drystone_api::adminpb::Record;
use drystone_backend::own::{OwnRecord, meta_records, records};
use drystone_backend::{Backend as _, BackendError, Batch, MemBackend, Read, Table};
use drystone_common::lease_rule::queue_of;
use drystone_lease::Lessor;
use drystone_mvcc::{KeyValue, Store};
use drystone_types::LeaseId;
use std::collections::BTreeMap;

/// Everything of a standby state except its keys.
pub(crate) struct Incoming {
    pub(crate) records: MemBackend,
    pub(crate) auth: Auth,
    pub(crate) leases: Lessor,
    owners: BTreeMap<LeaseId, i64>,
}

impl Incoming {
    /// `None` if a record is invalid. They come from a client, so that must not stop the member.
    pub(crate) fn parse(tables: &Batch) -> Option<Self> {
        let store = MemBackend::new();
        store.write(tables).ok()?;
        let mut repairs = Batch::new();
        crate::tenancy::delete_broken_tenants(&store, &mut repairs).ok()?;
        store.write(&repairs).ok()?;

        Store::check_stored_quotas(&store).ok()?;
        Some(Self {
            auth: crate::tenancy::open_auth(&store)
                .ok()
                .filter(|auth| auth.revision() < 1 << 62)?,
            leases: Lessor::open(records(&store, Table::Lease, b"").ok()?, Default::default())
                .ok()?,
            owners: lease_owners(&store).ok()?.into_iter().collect(),
            records: store,
        })
    }

    /// Whether this state has the account of a present tenant.
    pub(crate) fn has(&self, tenant: &Tenant) -> bool {
        self.auth.tenant(&tenant.name).is_some_and(|old| tenant.is_same(old))
    }

    /// False if this state has no authentication, or uses the name or prefix of a tenant that it lacks for something
    /// else. `present` has the present quotas.
    pub(crate) fn has_place_for(
        &self,
        tenant: &Tenant,
        present: &dyn Read,
    ) -> Result<bool, BackendError> {
        let auth = &self.auth;
        let is_taken = auth.user(&tenant.name).is_some()
            || auth.role(&tenant.name).is_some()
            || auth.tenants().any(|it| it.id == tenant.id || it.prefix == tenant.prefix);
        if is_taken || !auth.is_enabled() {
            return Ok(false);
        }

        // An overlapping quota is allowed if the present state has one of the same kind, which is its last byte.
        for (other, quota) in meta_records(&self.records, OwnRecord::Quota.key())? {
            if overlap(&other, tenant.prefix.as_bytes()) {
                let own = present.get(Table::Meta, &[OwnRecord::Quota.key(), &other].concat())?;
                if own.is_none_or(|it| it.last() != quota.last()) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// The name of the lock or election, if the key ends with the lease ID that its client knew.
    pub(crate) fn queue_of<'a>(&self, pair: &'a KeyValue) -> Option<&'a [u8]> {
        queue_of(&pair.key, translate_lease(self.owner_of(LeaseId(pair.lease)), pair.lease))
    }

    pub(crate) fn owner_of(&self, lease: LeaseId) -> Option<i64> {
        self.owners.get(&lease).copied()
    }
}

/// The records as they would be stored if their state were live.
pub(crate) fn tables(records: &[Record]) -> Batch {
    let mut tables = Batch::new();
    for (table, record) in records.iter().filter_map(|it| Some((table_of(it)?, it))) {
        tables.put(table, record.key.clone(), record.value.clone());
    }
    tables
}

/// Whether a key can have both prefixes.
fn overlap(left: &[u8], right: &[u8]) -> bool {
    left.starts_with(right) || right.starts_with(left)
}
