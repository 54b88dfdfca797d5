//! What a restore or a rollback does with a tenant.
//!
//! Where a tenant is served is a fact about two clusters. An old state of one of them must not change it.

use crate::tenancy::{Lifecycle, Phase, Tenant, Transfer};
use bytes::Bytes;
use drystone_api::adminpb::whereabouts::Place;
use drystone_api::adminpb::{Restores, Whereabouts};
use drystone_backend::own::{OwnRecord, meta_records, standby_prefix};
use drystone_backend::{BackendError, Read, Table};
use std::collections::BTreeMap;

/// What becomes of one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "each is stored beside a whole record anyway")]
pub enum Fate {
    /// Only the source has the tenant, and it comes back.
    Returns,
    /// Its keys are restored, and so is its record unless the users are kept.
    Restored,
    /// Its keys are restored, but it keeps its record, because that says which cluster serves it.
    KeepsPlace,
    /// It keeps its keys and its record. Either the source has no complete and current copy, or a move relies on the
    /// present one.
    Untouched,
    /// It left this cluster and was then deleted here. Its keys come back with this record, as a stale copy.
    Departed(Tenant),
    /// The source does not have the tenant, and no other cluster has handed it over.
    Missing,
}

/// The fate of each tenant, with its present record if it has one.
pub fn fates<'a>(
    present: impl IntoIterator<Item = &'a Tenant>,
    source: impl IntoIterator<Item = &'a Tenant>,
    state: &Restores,
    keeps_users: bool,
) -> Vec<(Tenant, Fate)> {
    let known = BTreeMap::from_iter(state.whereabouts.iter().map(|it| (it.tenant_id, *it)));
    let mut source = BTreeMap::from_iter(source.into_iter().map(|it| (it.id, it)));
    let departed = |old: &Tenant| as_departed(old, *known.get(&old.id)?).map(Fate::Departed);

    let mut fates = Vec::new();
    for tenant in present {
        // The other cluster may have given up the tenant in exchange for exactly these keys.
        let is_sealed = tenant.phase() == Phase::Ready;
        let is_moved = matches!(tenant.phase(), Phase::Moved { .. });
        let old = source.remove(&tenant.id);
        let fate = match old
            .filter(|old| (&old.name, &old.prefix) == (&tenant.name, &tenant.prefix))
        {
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

/// `None` if `old` would not serve clients anyway, or nothing says that it must not.
fn as_departed(old: &Tenant, known: Whereabouts) -> Option<Tenant> {
    let id = known.transfer_id;
    let (state, phase) = match known.place() {
        Place::Unknown => return None,
        _ if old.is_elsewhere() => return None,
        // Unlike a moved tenant, an incomplete copy cannot be resumed.
        _ if old.state.import().is_some() => (old.state, Phase::Arriving),
        Place::Moved => (old.state.incomplete(id), Phase::Moved { revision: known.revision }),
        Place::Exported => (old.state.frozen(true), Phase::Exported),
    };
    Some(Tenant { state, transfer: Some(Transfer { id, phase }), ..old.clone() })
}

/// What to remember of a tenant whose record is deleted at `revision`. `None` if no other cluster may serve it.
pub(crate) fn departure(tenant: &Tenant, revision: i64) -> Option<Whereabouts> {
    let Transfer { id, phase } = tenant.transfer?;
    let (place, transfer_id, revision) = match phase {
        Phase::Moved { revision } => (Place::Moved, id, revision),
        Phase::Arriving | Phase::Ready => (Place::Moved, 0, revision),
        Phase::Exported => (Place::Exported, id, revision),
        Phase::Held { .. } | Phase::Restoring | Phase::Importing | Phase::Done => return None,
    };
    Some(Whereabouts { tenant_id: tenant.id, place: place.into(), transfer_id, revision })
}

pub fn parse(records: &[Bytes]) -> Vec<Tenant> {
    records.iter().filter_map(|record| serde_json::from_slice(record).ok()).collect()
}

/// The stored tenants of a kept state, or else of the live one.
pub fn records(store: &dyn Read, kept: Option<i64>) -> Result<Vec<Bytes>, BackendError> {
    let state = kept.map(|id| standby_prefix(id, Table::Meta)).unwrap_or_default();
    let found = meta_records(store, &[&state, OwnRecord::Tenant.key()].concat())?;
    Ok(found.into_iter().map(|(_, record)| record).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tenancy::TenantState;

    const PHASES: [Phase; 8] = [
        Phase::Done,
        Phase::Held { seconds: 1 },
        Phase::Exported,
        Phase::Restoring,
        Phase::Importing,
        Phase::Arriving,
        Phase::Ready,
        Phase::Moved { revision: 5 },
    ];

    fn tenant(phase: Phase) -> Tenant {
        let state = match phase {
            Phase::Done | Phase::Held { .. } => TenantState::Active,
            Phase::Exported => TenantState::Frozen,
            _ => TenantState::Active.incomplete(7),
        };
        Tenant { id: 1, state, transfer: Some(Transfer { id: 7, phase }), ..Tenant::default() }
    }

    #[test]
    fn every_pair_of_phases_is_decided() {
        // One row per present phase, and one column per phase in the source.
        let expected = [
            "RRPUUUUU", "RRPUUUUU", "PPPUUUUU", "RRPUUUUU", "RRPUUUUU", "PPPUUUUU", "UUUUUUUU",
            "PPPUUUUP",
        ];
        for keeps_users in [false, true] {
            let letter = |now, then| match fates(
                [&tenant(now)],
                [&tenant(then)],
                &Restores::default(),
                keeps_users,
            )[0]
            .1
            {
                Fate::Restored => 'R',
                Fate::KeepsPlace => 'P',
                Fate::Untouched => 'U',
                _ => '?',
            };
            let found = PHASES.map(|now| String::from_iter(PHASES.map(|then| letter(now, then))));
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_purged_tenant_is_served_again_only_if_it_never_left() {
        for purged in PHASES.map(tenant) {
            let whereabouts = Vec::from_iter(departure(&purged, 9));
            let state = Restores { whereabouts, ..Restores::default() };
            for old in PHASES.map(tenant) {
                let ((_, Fate::Departed(after)) | (after, _)) =
                    fates([], [&old], &state, false).remove(0);
                let expected = purged.confirms_leases() && old.confirms_leases();
                assert_eq!(after.confirms_leases(), expected, "{purged:?} from {old:?}");
            }
        }
    }
}
