//! Which tenant has granted a lease. To all other tenants it does not exist.

use crate::call::Attachments;
use crate::tenancy::{Tenancy as _, Tenant, lease_owners, store_lease_owner};
use bytes::Bytes;
use drystone_backend::{BackendError, Batch, Read};
use drystone_common::lease_rule::{lost_lock_lease, lost_lock_lease_of, queue_of};
use drystone_lease::{Granted, Lessor};
use drystone_mvcc::Leases;
use drystone_probe::mutant;
use drystone_types::LeaseId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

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
        LeaseId(translate_lease(self.owner_of(lease), lease.0)).is_stand_in()
            && !mutant!("machine.restore_spares_unheld_keys")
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

/// A handle to a machine's leases, for any thread. The machine locks them only while it reads or changes leases,
/// never while it works on the store.
#[derive(Clone, Debug)]
pub struct SharedLeases(pub(crate) Arc<Mutex<LeaseTable>>);

/// All leases, and the tenants that own them.
#[derive(Debug)]
pub struct LeaseTable {
    pub(crate) lessor: Lessor,
    pub(crate) owners: LeaseOwners,
}

impl LeaseTable {
    /// Pauses or fences a tenant's leases as its state requires.
    pub(crate) fn follow(&mut self, tenant: &Tenant) {
        let Self { lessor, owners } = self;
        owners.of(tenant.id).for_each(|id| lessor.set_paused(id, tenant.pauses_leases()));
        match tenant.confirms_leases() || mutant!("machine.stale_copy_renews_leases") {
            true => owners.fenced.remove(&tenant.id),
            false => owners.fenced.insert(tenant.id),
        };
    }

    /// [`Self::follow`] for a new set of tenants. The leases of tenants that are gone run out.
    pub(crate) fn follow_all(&mut self, auth: &crate::Auth) {
        let present = BTreeSet::from_iter(auth.tenants().map(|tenant| tenant.id));
        for (lease, _) in self.owners.owners.iter().filter(|(_, owner)| !present.contains(owner)) {
            self.lessor.set_paused(*lease, false);
        }
        auth.tenants().for_each(|tenant| self.follow(tenant));
    }

    /// Grants a lease together with its owner, so that no renewal sees one without the other.
    pub(crate) fn grant(
        &mut self,
        out: &mut Batch,
        (id, owner): (LeaseId, Option<i64>),
        ttl_seconds: i64,
        now: Duration,
    ) -> Result<Granted, drystone_lease::Error> {
        let granted = self.lessor.grant(out, id, ttl_seconds, now)?;
        if let Some(tenant) = owner {
            self.owners.add(out, id, tenant);
        }
        Ok(granted)
    }

    /// Grants the lease that keeps the locks of the lease `ended` for one more TTL, or extends it.
    pub(crate) fn grant_for_lost_locks(
        &mut self,
        out: &mut Batch,
        (ended, owner): (LeaseId, Option<i64>),
        ttl_seconds: i64,
        now: Duration,
    ) -> LeaseId {
        let (id, _) = lost_lock_ids(ended, owner);
        let earlier = self.lessor.time_to_live(id, now, false).map(|it| it.granted_seconds);
        let ttl = ttl_seconds.max(earlier.unwrap_or(0)).min(drystone_lease::TTL_SECONDS_MAX);

        let keys = self.revoke(out, id).unwrap_or_default();
        self.grant(out, (id, owner), ttl, now).expect("the ID is unused");
        self.lessor.attach_all(keys.into_iter().map(|key| (id, key)));
        id
    }

    /// Whether a lock's key is still named after this ID. A client that was granted the ID again would take that key
    /// for its own, and lose it without noticing.
    pub(crate) fn names_lost_lock(&self, id: LeaseId, owner: Option<i64>) -> bool {
        let (lost, known) = lost_lock_ids(id, owner);
        self.lessor.attached(lost).iter().any(|key| queue_of(key, known).is_some())
    }

    /// Returns the keys of the lease.
    pub(crate) fn revoke(
        &mut self,
        out: &mut Batch,
        id: LeaseId,
    ) -> Result<Vec<Bytes>, drystone_lease::Error> {
        let keys = self.lessor.revoke(out, id)?;
        self.owners.remove(out, id);
        Ok(keys)
    }
}

/// [`Tenant::translate_lease`] for the owner of a lease. Without an owner, the ID stays as it is.
pub(crate) fn translate_lease(owner: Option<i64>, id: i64) -> i64 {
    Tenant { id: owner.unwrap_or(0), ..Tenant::default() }.translate_lease(id)
}

/// The ID of a lease that takes over the locks, or else the other keys, of a lease that has ended.
pub(crate) fn replacement_id(
    owner: Option<i64>,
    is_lock: bool,
    salt: u64,
    number: usize,
) -> LeaseId {
    // A lock from a lost cluster may still have a holder, so its lease is no stand-in.
    let id =
        if is_lock { lost_lock_lease(salt, number) } else { LeaseId::stand_in(salt, number).0 };
    LeaseId(translate_lease(owner, id))
}

/// The lease that would keep the locks of `ended`, and the ID under which its client knew `ended`.
fn lost_lock_ids(ended: LeaseId, owner: Option<i64>) -> (LeaseId, i64) {
    let known = translate_lease(owner, ended.0);
    (LeaseId(translate_lease(owner, lost_lock_lease_of(known))), known)
}

/// The leases that exist for a caller: those of its tenant, or else all.
pub(crate) struct OwnLeases<'a> {
    pub(crate) leases: &'a LeaseTable,
    pub(crate) tenant: Option<i64>,
}

impl OwnLeases<'_> {
    fn exists(&self, id: LeaseId) -> bool {
        let LeaseTable { lessor, owners } = self.leases;
        lessor.exists(id) && self.tenant.is_none_or(|tenant| owners.owns(tenant, id))
    }
}

/// [`OwnLeases`] for the store, which must not hold the lock while it works.
pub(crate) struct UsableLeases<'a> {
    pub(crate) leases: &'a SharedLeases,
    pub(crate) tenant: Option<i64>,
}

impl Leases for UsableLeases<'_> {
    fn exists(&self, id: LeaseId) -> bool {
        OwnLeases { leases: &self.leases.lock(), tenant: self.tenant }.exists(id)
    }
}

impl Attachments for OwnLeases<'_> {
    fn attached(&self, id: LeaseId) -> Vec<Bytes> {
        if self.exists(id) { self.leases.lessor.attached(id) } else { Vec::new() }
    }

    fn all_attached(&self) -> Vec<Bytes> {
        self.leases.lessor.list().into_iter().flat_map(|id| self.attached(id)).collect()
    }
}
