//! Carries out [`crate::restore::tenants`].

use super::released;
use crate::machine::{Machine, MachineError};
use crate::restore::accounts::check_places;
use crate::restore::incoming::Incoming;
use crate::restore::is_unused;
use crate::restore::rules::Tenants;
use crate::restore::tenants::{Fate, Untouched, departure, fates};
use crate::tenancy::{Phase, Tenancy as _, Tenant};
use crate::{Auth, Output};
use drystone_api::adminpb::Whereabouts;
use drystone_backend::own::OwnRecord;
use drystone_backend::{BackendError, Batch, Table};
use drystone_mvcc::{KeyValue, Store};
use std::collections::BTreeSet;

/// The list is stored and sent with every step of a restore. The oldest entries are forgotten.
const WHEREABOUTS_MAX: usize = 4_096;

impl Machine {
    /// `None` if the source's accounts would give somebody the keys of a tenant.
    pub(super) fn tenant_fates(
        &self,
        source: &Incoming,
        keeps_users: bool,
    ) -> Option<Vec<(Tenant, Fate)>> {
        let state = &self.standby.state;
        match self.restore_rules().tenants {
            Tenants::MovedStay => Some(released::keep_moved(&self.auth, &source.auth)),
            Tenants::MovesRespected | Tenants::NewOnesEmptied => {
                Some(released::respect_moves(&self.auth, &source.auth, state, keeps_users))
            }
            Tenants::SharedOnly => {
                let is_unused = is_unused(self.store.revision());
                let fates = fates(&self.auth, &source.auth, state, keeps_users, is_unused);

                let has_keys = |prefix: &str| self.store.has_keys(prefix.as_bytes());
                let fits = keeps_users
                    || is_unused
                    || check_places(&self.auth, &*self.backend, has_keys, source, &fates).is_ok();
                fits.then_some(fates)
            }
        }
    }

    /// Adds the accounts of the tenants that stay although the source lacks them. `None` if it has no place for one.
    pub(super) fn with_staying_tenants(
        &self,
        source: Incoming,
        mut tables: Batch,
        fates: &[(Tenant, Fate)],
    ) -> Result<Option<Incoming>, BackendError> {
        let mut has_changed = false;
        for (tenant, _) in fates.iter().filter(|(_, fate)| *fate == Fate::Untouched) {
            if !source.has(tenant) {
                if !source.has_place_for(tenant, &*self.backend)? {
                    return Ok(None);
                }
                self.add_account_of(tenant, &mut tables)?;
                has_changed = true;
            }
        }
        Ok(if has_changed { Incoming::parse(&tables) } else { Some(source) })
    }

    /// Adds the user, role and quota of a tenant that the source lacks to the source's `tables`.
    fn add_account_of(&self, tenant: &Tenant, tables: &mut Batch) -> Result<(), BackendError> {
        let name = tenant.name.as_bytes();
        for (table, key) in [
            (Table::AuthUsers, name.to_vec()),
            (Table::AuthRoles, name.to_vec()),
            (Table::Meta, [OwnRecord::Tenant.key(), name].concat()),
            (Table::Meta, [OwnRecord::Quota.key(), tenant.prefix.as_bytes()].concat()),
        ] {
            if let Some(record) = self.backend.get(table, &key)? {
                tables.put(table, key, record);
            }
        }
        Ok(())
    }

    /// Gives `next` the present keys below the untouched prefixes. The lease rule adds those that have leases.
    pub(super) fn keep_untouched_keys(
        &mut self,
        next: &mut Store,
        fates: &[(Tenant, Fate)],
        untouched: &Untouched,
        keeps_users: bool,
    ) -> Result<(), MachineError> {
        let empties_new_tenants =
            keeps_users && self.restore_rules().tenants == Tenants::NewOnesEmptied;

        // The order of the fates decides the revisions. Two tenants may have had one prefix.
        let mut pending = BTreeSet::from_iter(untouched.prefixes());
        for (tenant, fate) in fates {
            let prefix = tenant.prefix.as_bytes();
            if pending.remove(prefix) {
                self.leave_out_keys(prefix, next)?;
                for revision in self.store.key_revisions(prefix) {
                    let pair = self.store.stored_pair(revision)?;
                    if pair.lease == 0 {
                        next.carry_over(&mut self.batch, pair)?;
                    }
                }
            } else if *fate == Fate::Missing && empties_new_tenants {
                self.leave_out_keys(prefix, next)?;
            }
        }
        Ok(())
    }

    fn leave_out_keys(&mut self, prefix: &[u8], next: &mut Store) -> Result<(), MachineError> {
        for revision in next.key_revisions(prefix) {
            let pair = self.store.stored_pair(revision)?;
            next.carry_over(&mut self.batch, KeyValue { version: 0, ..pair })?;
        }
        Ok(())
    }

    /// Corrects the tenants of `auth`, which is about to replace the present accounts.
    pub(super) fn settle_tenants(
        &mut self,
        fates: Vec<(Tenant, Fate)>,
        auth: &mut Auth,
        output: &mut Output,
    ) {
        for (tenant, fate) in fates {
            let tenant = self.at_feature_level(tenant);
            match fate {
                Fate::KeepsPlace | Fate::Untouched => auth.set_tenant(&mut self.batch, tenant),
                Fate::Departed(stale) => auth.set_tenant(&mut self.batch, stale),
                Fate::LeftOut { .. } => unreachable!("the accounts stay if a tenant is left out"),
                Fate::Missing => self.remember_departure(&tenant, output),
                Fate::Returns | Fate::Restored => {
                    let restored = auth.tenant(&tenant.name).expect("the source has it");
                    if matches!(restored.phase(), Phase::Arriving | Phase::Ready) {
                        let unknown =
                            Whereabouts { tenant_id: tenant.id, ..Whereabouts::default() };
                        self.remember(unknown, output);
                    } else {
                        self.forget_whereabouts(tenant.id, output);
                    }

                    // Below level 11, a tenant outlasts a rollback only if it has arrived, and one that this switch
                    // brings back must not. From level 11, every tenant stays.
                    let has_arrived = tenant.has_arrived && fate == Fate::Restored;
                    if restored.has_arrived != has_arrived {
                        let restored = Tenant { has_arrived, ..Tenant::clone(restored) };
                        auth.set_tenant(&mut self.batch, restored);
                    }
                }
            }
        }
    }

    /// Call this before a tenant's record is deleted or loses its transfer.
    pub(in crate::machine) fn remember_departure(&mut self, tenant: &Tenant, output: &mut Output) {
        if let Some(whereabouts) = departure(tenant, self.store.revision()) {
            self.remember(whereabouts, output);
        }
    }

    /// An earlier entry stays, because only restores have changed the tenant's record since.
    fn remember(&mut self, whereabouts: Whereabouts, output: &mut Output) {
        let is_supported = self.restore_rules().tenants >= Tenants::MovesRespected;
        let list = &mut self.standby.state.whereabouts;
        if is_supported && list.iter().all(|it| it.tenant_id != whereabouts.tenant_id) {
            list.push(whereabouts);
            list.drain(..list.len().saturating_sub(WHEREABOUTS_MAX));
            self.store_restores(output);
        }
    }

    /// Call this when a tenant's own record says again where it is served.
    pub(in crate::machine) fn forget_whereabouts(&mut self, tenant_id: i64, output: &mut Output) {
        let list = &mut self.standby.state.whereabouts;
        if let Some(at) = list.iter().position(|it| it.tenant_id == tenant_id) {
            list.remove(at);
            self.store_restores(output);
        }
    }
}
