//! The fates of tenants below feature level 11. Only the replay of released entries needs them, so they must never
//! change.

use crate::Auth;
use crate::restore::tenants::{Fate, as_departed};
use crate::tenancy::{Lifecycle, Phase, Tenancy as _, Tenant};
use drystone_api::adminpb::Restores;
use std::collections::BTreeMap;

/// Level 8 only keeps a tenant that has moved away from being served in two places.
pub(super) fn keep_moved(present: &Auth, source: &Auth) -> Vec<(Tenant, Fate)> {
    let is_restored = |it: &Tenant| source.tenant(&it.name).is_some_and(|old| old.id == it.id);
    let moved = present.tenants().filter(|it| !it.confirms_leases() && is_restored(it));
    moved.map(|tenant| (Tenant::clone(tenant), Fate::KeepsPlace)).collect()
}

/// Levels 9 and 10: the fate of each tenant, with its present record if it has one.
pub(super) fn respect_moves(
    present: &Auth,
    source: &Auth,
    state: &Restores,
    keeps_users: bool,
) -> Vec<(Tenant, Fate)> {
    let known = BTreeMap::from_iter(state.whereabouts.iter().map(|it| (it.tenant_id, *it)));
    let mut source = BTreeMap::from_iter(source.tenants().map(|it| (it.id, &**it)));
    let departed = |old: &Tenant| as_departed(old, *known.get(&old.id)?).map(Fate::Departed);

    let mut fates = Vec::new();
    for tenant in present.tenants().map(|it| &**it) {
        // The other cluster may have given up the tenant in exchange for exactly these keys.
        let is_sealed = tenant.phase() == Phase::Ready;
        let is_moved = matches!(tenant.phase(), Phase::Moved { .. });
        let old = source.remove(&tenant.id);
        let fate = match old.filter(|old| tenant.is_same(old)) {
            None if is_sealed || is_only_here(tenant) => Fate::Untouched,
            None => Fate::Missing,
            Some(old) if known.contains_key(&tenant.id) && !keeps_users => {
                departed(old).unwrap_or(Fate::Restored)
            }
            // Both are the same stale copy, so the switch need not write it again.
            Some(old) if is_moved && old.transfer == tenant.transfer => Fate::KeepsPlace,
            Some(old) if is_sealed || old.state.import().is_some() => Fate::Untouched,
            Some(old) if !tenant.confirms_leases() || !old.confirms_leases() => Fate::KeepsPlace,
            Some(_) => Fate::Restored,
        };
        fates.push((tenant.clone(), fate));
    }

    let returning = source.into_values().filter(|_| !keeps_users);
    fates.extend(returning.map(|old| (old.clone(), departed(old).unwrap_or(Fate::Returns))));
    fates
}

/// Whether the tenant has moved here, and has neither left nor begun to be purged.
fn is_only_here(tenant: &Tenant) -> bool {
    tenant.has_arrived && !tenant.is_elsewhere() && tenant.lifecycle() != Lifecycle::PartlyDeleted
}
