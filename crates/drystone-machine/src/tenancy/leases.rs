//! Which tenant has granted a lease. To all other tenants it does not exist.

use crate::call::Attachments;
use bytes::Bytes;
use drystone_auth::{Tenant, lease_owners, store_lease_owner};
use drystone_backend::{BackendError, Batch, Read};
use drystone_lease::Lessor;
use drystone_mvcc::Leases;
use drystone_probe::mutant;
use drystone_types::LeaseId;
use std::collections::{BTreeMap, BTreeSet};

/// The leases of tenants, who are named by their ids.
#[derive(Debug, Default)]
pub(crate) struct LeaseOwners {
    owners: BTreeMap<LeaseId, i64>,
    by_tenant: BTreeMap<i64, BTreeSet<LeaseId>>,
    /// The tenants whose leases this cluster must not renew.
    fenced: BTreeSet<i64>,
}

impl LeaseOwners {
    pub(crate) fn load(store: &dyn Read) -> Result<Self, BackendError> {
        let mut owners = Self::default();
        for (lease, tenant) in lease_owners(store)? {
            owners.insert(lease, tenant);
        }
        Ok(owners)
    }

    /// How many leases have an owner.
    pub(crate) fn len(&self) -> usize {
        self.owners.len()
    }

    pub(crate) fn count_of(&self, tenant: i64) -> usize {
        self.by_tenant.get(&tenant).map_or(0, BTreeSet::len)
    }

    pub(crate) fn of(&self, tenant: i64) -> impl Iterator<Item = LeaseId> {
        self.by_tenant.get(&tenant).into_iter().flatten().copied()
    }

    pub(crate) fn owner_of(&self, lease: LeaseId) -> Option<i64> {
        self.owners.get(&lease).copied()
    }

    pub(crate) fn owns(&self, tenant: i64, lease: LeaseId) -> bool {
        let is_anyones = mutant!("machine.lease_of_another_tenant");
        self.owners.get(&lease).is_some_and(|owner| *owner == tenant || is_anyones)
    }

    /// Whether a restore has granted this lease, so that no client holds it.
    pub(crate) fn is_stand_in(&self, lease: LeaseId) -> bool {
        let owner = Tenant { id: self.owner_of(lease).unwrap_or(0), ..Tenant::default() };
        LeaseId(owner.translate_lease(lease.0)).is_stand_in()
            && !mutant!("machine.restore_spares_unheld_keys")
    }

    /// Pauses or fences a tenant's leases as its state requires.
    pub(crate) fn follow(&mut self, tenant: &Tenant, lessor: &mut Lessor) {
        self.of(tenant.id).for_each(|id| lessor.set_paused(id, tenant.pauses_leases()));
        match tenant.confirms_leases() || mutant!("machine.stale_copy_renews_leases") {
            true => self.fenced.remove(&tenant.id),
            false => self.fenced.insert(tenant.id),
        };
    }

    /// [`Self::follow`] for a new set of tenants. The leases of tenants that are gone run out.
    pub(crate) fn follow_all(&mut self, auth: &crate::Auth, lessor: &mut Lessor) {
        let present = BTreeSet::from_iter(auth.tenants().map(|tenant| tenant.id));
        for (lease, _) in self.owners.iter().filter(|(_, owner)| !present.contains(owner)) {
            lessor.set_paused(*lease, false);
        }
        auth.tenants().for_each(|tenant| self.follow(tenant, lessor));
    }

    pub(crate) fn is_fenced(&self, lease: LeaseId) -> bool {
        self.owners.get(&lease).is_some_and(|owner| self.fenced.contains(owner))
    }

    pub(crate) fn add(&mut self, out: &mut Batch, lease: LeaseId, tenant: i64) {
        store_lease_owner(out, lease, Some(tenant));
        self.insert(lease, tenant);
    }

    fn insert(&mut self, lease: LeaseId, tenant: i64) {
        self.owners.insert(lease, tenant);
        self.by_tenant.entry(tenant).or_default().insert(lease);
    }

    pub(crate) fn remove(&mut self, out: &mut Batch, lease: LeaseId) {
        let Some(tenant) = self.owners.remove(&lease) else { return };
        store_lease_owner(out, lease, None);
        let leases = self.by_tenant.entry(tenant).or_default();
        leases.remove(&lease);
        if leases.is_empty() {
            self.by_tenant.remove(&tenant);
        }
    }
}

/// The leases that exist for a caller: those of its tenant, or else all.
pub(crate) struct OwnLeases<'a> {
    pub(crate) lessor: &'a Lessor,
    pub(crate) owners: &'a LeaseOwners,
    pub(crate) tenant: Option<i64>,
}

impl Leases for OwnLeases<'_> {
    fn exists(&self, id: LeaseId) -> bool {
        self.lessor.exists(id) && self.tenant.is_none_or(|tenant| self.owners.owns(tenant, id))
    }
}

impl Attachments for OwnLeases<'_> {
    fn attached(&self, id: LeaseId) -> Vec<Bytes> {
        if self.exists(id) { self.lessor.attached(id) } else { Vec::new() }
    }

    fn all_attached(&self) -> Vec<Bytes> {
        self.lessor.list().into_iter().flat_map(|id| self.attached(id)).collect()
    }
}
