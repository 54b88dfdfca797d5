//! Entries that change quotas and tenants (`crate::tenancy`).

use super::{ApplyResult, Machine, answer, update_attachments};
use crate::convert;
use crate::outcome::{Answer, Output, TokenChange};
use crate::tenancy::{Phase, Tenancy as _, Tenant, TenantState, ToStore as _, check};
use bytes::Bytes;
use drystone_api::drystonepb::{ImportedKey, TenantSettings, tenancy_change::Change};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::PutRequest;
use drystone_api::raw::DeleteRangeResponse;
use drystone_auth::{Identity, Permission, PermissionKind};
use drystone_mvcc::{Leases, Op, PrefixQuota, Txn};
use drystone_probe::{mark, mutant};
use drystone_types::{LeaseId, prefix_end};
use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

/// For a tenant that is added without limits. An API server of Kubernetes needs a few hundred of each.
const LEASES_MAX: u32 = 10_000;
const WATCHERS_MAX: u32 = 10_000;
/// The same. A Kubernetes of 5,000 nodes renews 500 leases a second.
const WRITE_RATE_MAX: u32 = 1_000;
const READ_RATE_MAX: u32 = 25_000_000;

/// For puts whose leases are granted in the same entry.
struct AnyLease;

impl Leases for AnyLease {
    fn exists(&self, _: LeaseId) -> bool {
        true
    }
}

impl Machine {
    /// The leases of a tenant by the ids that it sees, with their granted TTLs.
    #[must_use]
    pub fn leases_of(&self, tenant: &Tenant) -> BTreeMap<i64, i64> {
        let leases = self.leases.lock();
        let with_ttl = |id: LeaseId| {
            let lease = leases.lessor.time_to_live(id, Duration::ZERO, false)?;
            Some((tenant.translate_lease(id.0), lease.granted_seconds))
        };
        leases.owners.of(tenant.id).filter_map(with_ttl).collect()
    }

    /// Whether a lease exists for this tenant.
    #[must_use]
    pub fn is_lease_of(&self, tenant: &Tenant, id: LeaseId) -> bool {
        self.leases.lock().owners.owns(tenant.id, id)
    }

    /// How many keys a lease of the tenant with this ID has; 0 for any other lease.
    #[must_use]
    pub fn leased_key_count(&self, tenant: i64, id: LeaseId) -> usize {
        let leases = self.leases.lock();
        if leases.owners.owns(tenant, id) { leases.lessor.key_count(id).unwrap_or(0) } else { 0 }
    }
}

impl Machine {
    pub(super) fn change_tenancy(
        &mut self,
        caller: Option<&Identity>,
        change: &mut Change,
        now: Duration,
        output: &mut Output,
    ) -> ApplyResult {
        // The proposer has checked this too, so another entry has come in between.
        if check(change, &self.membership, &self.auth, &self.store).is_err() {
            return Ok(Err(EtcdError::TenancyChanged));
        }

        mark!("machine.tenancy_changed");
        let revision = self.auth.revision();
        let tenant = |name: &str| Tenant::clone(self.auth.tenant(name).expect("it was checked"));
        match change {
            Change::SetQuota(quota) => self.set_quota(&quota.prefix, quota.bytes, quota.per_folder),
            Change::RemoveQuota(prefix) => self.store.remove_quota(&mut self.batch, prefix),
            Change::AddTenant(settings) => self.add_tenant(settings.clone()),
            Change::UpdateTenant(settings) => {
                let name = settings.tenant.as_ref().map_or("", |given| &given.name);
                self.update_tenant(tenant(name), settings.clone());
            }
            Change::FreezeTenant(it) => self.set_state(tenant(&it.name), |old| old.frozen(true)),
            Change::CancelImport(it) => self.set_state(tenant(&it.name), |old| old.frozen(false)),
            Change::RemoveTenant(it) => self.set_state(tenant(&it.name), TenantState::removed),
            Change::ResumeTenant(it) => {
                let mut tenant = tenant(&it.name);
                tenant
                    .transfer
                    .take_if(|it| matches!(it.phase, Phase::Held { .. } | Phase::Exported));
                if tenant.state.import().is_none() {
                    self.forget_whereabouts(tenant.id, output);
                }
                self.set_state(tenant, TenantState::resumed);
            }
            Change::PurgeTenant(it) => self.purge_tenant(&tenant(&it.name), output),
            Change::BeginPurge(purge) => {
                let tenant = tenant(&purge.name);
                self.remember_departure(&tenant, output);
                let tenant = Tenant { transfer: None, ..tenant };
                self.set_state(tenant, |old| old.incomplete(purge.import_id))
            }
            Change::BeginImport(import) => {
                let tenant =
                    Tenant { transfer: None, restores: Vec::new(), ..tenant(&import.name) };
                self.set_state(tenant, |old| old.incomplete(import.import_id));
                let raised = import.min_revision.max(self.store.revision() + 1);
                self.store.raise_revision(&mut self.batch, raised);
            }
            Change::FinishImport(import) => {
                let tenant = tenant(&import.name);
                // This is two revisions or more after the last one that a client has seen. So a watcher
                // that resumes gets the error for a compacted revision.
                self.drop_history(&tenant);
                self.forget_whereabouts(tenant.id, output);
                self.set_state(tenant, |_| TenantState::Active);
            }
            Change::ClearTenant(import) => return Ok(Ok(self.clear_tenant(&tenant(&import.name)))),
            Change::ImportKeys(import) => {
                return self.import_keys(&tenant(&import.name), take(&mut import.keys), now);
            }
            Change::CompactTenant(compaction) => return self.compact_tenant(caller, *compaction),
        }

        output.auth_changed |= self.auth.revision() != revision;
        Ok(Ok(Answer::Empty))
    }

    fn set_quota(&mut self, prefix: &[u8], bytes: u64, is_per_folder: bool) {
        let quota = PrefixQuota { prefix: Bytes::copy_from_slice(prefix), bytes, is_per_folder };
        self.store.set_quota(&mut self.batch, quota);
    }

    fn set_state(&mut self, tenant: Tenant, next: impl FnOnce(TenantState) -> TenantState) {
        self.set_tenant(Tenant { state: next(tenant.state), ..tenant });
    }

    pub(super) fn set_tenant(&mut self, tenant: Tenant) {
        self.leases.lock().follow(&tenant);
        let tenant = self.at_feature_level(tenant);
        self.auth.set_tenant(&mut self.batch, tenant);
    }

    /// A snapshot can bring a field into a cluster whose older members drop it when they store the record.
    pub(super) fn at_feature_level(&self, tenant: Tenant) -> Tenant {
        Tenant { has_arrived: tenant.has_arrived && self.has_safe_switch(), ..tenant }
    }

    pub(super) fn add_tenant(&mut self, settings: TenantSettings) {
        let given = settings.tenant.as_ref().expect("it was checked");
        let tenant = Tenant {
            name: given.name.clone(),
            prefix: given.prefix.clone(),
            id: given.id.cast_signed(),
            leases_max: LEASES_MAX,
            watchers_max: WATCHERS_MAX,
            write_rate_max: WRITE_RATE_MAX,
            read_rate_max: READ_RATE_MAX,
            ..Tenant::default()
        };
        if self.store.has_history(tenant.prefix.as_bytes()) {
            self.drop_history(&tenant);
        }

        let (auth, out, name) = (&mut self.auth, &mut self.batch, &tenant.name);
        let end = prefix_end(tenant.prefix.as_bytes()).expect("a prefix ends with a slash");
        let permission = Permission::new(PermissionKind::ReadWrite, tenant.prefix.clone(), end);
        // No password matches the empty hash, but `user passwd` can set one.
        let added = auth
            .add_user(out, name, Some(Bytes::new()), false)
            .and_then(|()| auth.add_role(out, name))
            .and_then(|()| auth.grant_permission(out, name, permission))
            .and_then(|()| auth.grant_role(out, name, name));
        added.expect("the name is free");
        self.update_tenant(tenant, settings);
    }

    pub(super) fn update_tenant(&mut self, mut tenant: Tenant, settings: TenantSettings) {
        if settings.quota_bytes > 0 {
            self.set_quota(tenant.prefix.as_bytes(), settings.quota_bytes, false);
        }
        let given = settings.tenant.unwrap_or_default();
        for (limit, new) in [
            (&mut tenant.leases_max, given.max_leases),
            (&mut tenant.watchers_max, given.max_watches),
            (&mut tenant.write_rate_max, given.max_write_rate),
            (&mut tenant.read_rate_max, given.max_read_rate),
        ] {
            *limit = if new > 0 { new } else { *limit };
        }
        let tenant = self.at_feature_level(tenant);
        self.auth.set_tenant(&mut self.batch, tenant);
    }

    /// Compacts a tenant at a new revision. At the present one, deletions would stay readable.
    pub(super) fn drop_history(&mut self, tenant: &Tenant) {
        self.drop_history_at(tenant, self.store.revision() + 1);
    }

    /// Makes clients list again that have seen revisions up to `seen` in another cluster, or any in this one.
    pub(super) fn drop_history_above(&mut self, tenant: &Tenant, seen: i64) {
        // A watcher resumes one revision after the last that it saw, and that must be compacted too.
        self.drop_history_at(tenant, self.store.revision().max(seen) + 2);
    }

    fn drop_history_at(&mut self, tenant: &Tenant, revision: i64) {
        if mutant!("machine.tenant_keeps_old_history") {
            return;
        }
        self.store.raise_revision(&mut self.batch, revision);
        let compacted =
            self.store.compact_prefix(&mut self.batch, tenant.prefix.as_bytes(), revision);
        compacted.expect("the revision is new");
    }

    fn clear_tenant(&mut self, tenant: &Tenant) -> Answer {
        assert!(tenant.state.import().is_some(), "no client sees a tenant with part of its keys");

        let keys = self.store.first_keys(&tenant.range());
        if keys.is_empty() {
            // The new keys get the whole quota.
            self.drop_history(tenant);
        }
        let outcome = self.store.delete_keys(&mut self.batch, &keys);
        update_attachments(&self.leases, &outcome.lease_changes);
        Answer::DeleteRange(DeleteRangeResponse {
            header: convert::header(outcome.revision),
            deleted: outcome.deleted,
            prev_kvs: Vec::new(),
        })
    }

    fn purge_tenant(&mut self, tenant: &Tenant, output: &mut Output) {
        assert!(tenant.state.is_removed(), "only a removed tenant is purged");
        mark!("machine.tenant_purged");
        self.remember_departure(tenant, output);

        let mut leases = self.leases.lock();
        for id in Vec::from_iter(leases.owners.of(tenant.id)) {
            // An operator may have attached other keys. They stay until it expires.
            if leases.lessor.key_count(id) == Some(0) {
                leases.lessor.revoke(&mut self.batch, id).expect("the lease exists");
            }
        }
        drop(leases);

        self.drop_history(tenant);
        self.store.sweep_prefixes(&mut self.batch);
        self.store.remove_quota(&mut self.batch, tenant.prefix.as_bytes());

        self.forget_tenant(tenant);
        let (auth, out) = (&mut self.auth, &mut self.batch);
        // Both exist, unless the store was changed by a program that knows no tenants.
        let _ = auth.delete_user(out, &tenant.name);
        let _ = auth.delete_role(out, &tenant.name);
        output.tokens.push(TokenChange::UserDropped(tenant.name.clone()));
    }

    fn forget_tenant(&mut self, tenant: &Tenant) {
        // Its remaining leases become ordinary ones.
        let mut leases = self.leases.lock();
        leases.follow(&Tenant { id: tenant.id, ..Tenant::default() });
        for id in Vec::from_iter(leases.owners.of(tenant.id)) {
            leases.owners.remove(&mut self.batch, id);
        }
        self.auth.delete_tenant(&mut self.batch, &tenant.name);
    }

    fn import_keys(
        &mut self,
        tenant: &Tenant,
        keys: Vec<ImportedKey>,
        now: Duration,
    ) -> ApplyResult {
        let mut ttls = BTreeMap::new();
        let mut txn = Txn::default();
        for ImportedKey { key, value, lease, lease_ttl } in keys {
            if lease != 0 {
                ttls.insert(LeaseId(tenant.translate_lease(lease)), lease_ttl);
            }
            if !key.is_empty() {
                let mut put = PutRequest { key, value, lease, ..PutRequest::default() };
                put.to_store(tenant).expect("each put has a meaning in the store");
                txn.success.push(Op::Put(convert::put(put)));
            }
        }
        if ttls.keys().any(|id| self.leases.lock().is_of_another(tenant, *id)) {
            return Ok(Err(EtcdError::LeaseExist));
        }

        answer(self.store.txn(&mut self.batch, &txn, &AnyLease), |outcome| {
            for (id, ttl) in ttls {
                let mut leases = self.leases.lock();
                if !leases.lessor.exists(id) {
                    leases
                        .grant(&mut self.batch, (id, Some(tenant.id)), ttl, now)
                        .expect("it was checked");
                }
            }
            update_attachments(&self.leases, &outcome.lease_changes);
            Answer::Empty
        })
    }

    /// Removes all that etcd would not apply alike. Keys, users and roles stay.
    pub(super) fn discard_tenancy(&mut self, output: &mut Output) {
        let mut newest = self.store.newest_compacted();
        for tenant in Vec::from_iter(self.auth.tenants().cloned()) {
            // etcd derives a key's create revision and version from its history, which a copied key contradicts.
            if self.has_client_safe_switch() && !mutant!("machine.etcd_gets_restored_history") {
                let restored_until = tenant.restores.last().map(|(_, end)| *end);
                let copied_until = tenant.state.import().map(|_| i64::MAX).or(restored_until);
                newest = newest.max(copied_until.unwrap_or(-1).min(self.store.revision()));
            }
            self.forget_tenant(&tenant);
            output.auth_changed = true;
        }
        for quota in self.store.reader().quotas() {
            self.store.remove_quota(&mut self.batch, &quota.prefix);
        }
        if newest > self.store.compacted() {
            self.store.compact(&mut self.batch, newest).expect("the store has that revision");
        }
    }
}
