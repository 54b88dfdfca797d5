//! What a restore or a rollback does with a tenant.
//!
//! Where a tenant is served is a fact about two clusters. An old state of one of them must not change it.

use crate::Auth;
use crate::tenancy::{Phase, Tenancy as _, Tenant, Transfer};
use drystone_api::adminpb::whereabouts::Place;
use drystone_api::adminpb::{Restores, Whereabouts};
use drystone_probe::mutant;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// What becomes of one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "each is stored beside a whole record anyway")]
pub enum Fate {
    /// Its keys are restored, and it keeps the record that comes with this fate.
    KeepsPlace,
    /// It keeps its keys and its record.
    Untouched,
    /// Only the source has the tenant, and its keys are not restored. If it `has_left`, another cluster may serve it.
    LeftOut {
        /// Whether the tenant has been handed over.
        has_left: bool,
    },
    /// Only the source has the tenant, and it comes back with the source's accounts.
    Returns,
    /// It left this cluster and was then deleted here. Its keys come back with this record, as a stale copy.
    Departed(Tenant),
    /// The source does not have the tenant, so the source's accounts delete it.
    Missing,
    /// Below feature level 11: its keys are restored, and so is its record unless the users are kept.
    Restored,
}

/// The fate of each tenant of either state. `is_unused` says that the cluster has never had a key.
pub(crate) fn fates(
    present: &Auth,
    source: &Auth,
    state: &Restores,
    keeps_users: bool,
    is_unused: bool,
) -> Vec<(Tenant, Fate)> {
    let mut fates = Vec::new();
    for tenant in present.tenants().map(|it| Tenant::clone(it)) {
        let old = source.tenant(&tenant.name).filter(|old| tenant.is_same(old));
        let is_moved = matches!(tenant.phase(), Phase::Moved { .. });
        fates.push(match old {
            Some(old) if is_whole(old) && is_whole(&tenant) => {
                (with_limits_of(old, tenant), Fate::KeepsPlace)
            }
            // Both states have the same stale copy, so the switch need not write it again.
            Some(old) if is_moved && old.transfer == tenant.transfer => (tenant, Fate::KeepsPlace),
            None if is_unused && !keeps_users => (tenant, Fate::Missing),
            _ => (tenant, Fate::Untouched),
        });
    }

    let known = BTreeMap::from_iter(state.whereabouts.iter().map(|it| (it.tenant_id, *it)));
    for old in source.tenants().map(|it| &**it) {
        if present.tenant(&old.name).is_some_and(|it| it.is_same(old)) {
            continue;
        }

        let departed = known.get(&old.id).and_then(|known| as_departed(old, *known));
        let fate = if keeps_users {
            Fate::LeftOut { has_left: departed.is_some() || old.is_elsewhere() }
        } else {
            departed.map_or(Fate::Returns, Fate::Departed)
        };
        fates.push((old.clone(), fate));
    }
    fates
}

/// Whether the tenant has all its keys, and no other cluster may serve it.
pub(super) fn is_whole(tenant: &Tenant) -> bool {
    tenant.state.import().is_none() && tenant.confirms_leases()
}

/// The limits belong to the accounts. Whether a tenant is frozen, removed or exported does not.
fn with_limits_of(old: &Tenant, tenant: Tenant) -> Tenant {
    let Tenant { leases_max, watchers_max, write_rate_max, read_rate_max, .. } = *old;
    Tenant { leases_max, watchers_max, write_rate_max, read_rate_max, ..tenant }
}

/// The prefixes below which a switch changes nothing. None of them is below another.
#[derive(Clone, Debug, Default)]
pub struct Untouched(BTreeSet<Vec<u8>>);

impl Untouched {
    pub(crate) fn of(fates: &[(Tenant, Fate)]) -> Self {
        let spared =
            fates.iter().filter(|it| matches!(it.1, Fate::Untouched | Fate::LeftOut { .. }));

        let mut outermost = Self::default();
        for prefix in BTreeSet::from_iter(spared.map(|(tenant, _)| tenant.prefix.as_bytes())) {
            if !outermost.contains(prefix) && !mutant!("machine.new_tenant_gets_old_keys") {
                outermost.0.insert(prefix.to_vec());
            }
        }
        outermost
    }

    /// Whether `key` has one of the prefixes.
    pub fn contains(&self, key: &[u8]) -> bool {
        let up_to_key = (Bound::Unbounded, Bound::Included(key));
        self.0.range::<[u8], _>(up_to_key).next_back().is_some_and(|prefix| key.starts_with(prefix))
    }

    /// The prefixes, in ascending order.
    pub fn prefixes(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(Vec::as_slice)
    }
}

/// `None` if `old` would not serve clients anyway, or nothing says that it must not.
pub(crate) fn as_departed(old: &Tenant, known: Whereabouts) -> Option<Tenant> {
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

    fn auth(tenants: &[&Tenant]) -> Auth {
        let mut auth = Auth::default();
        for tenant in tenants {
            auth.set_tenant(&mut drystone_backend::Batch::new(), Tenant::clone(tenant));
        }
        auth
    }

    #[test]
    fn keys_are_restored_only_if_the_tenant_is_complete_and_here_in_both_states() {
        let is_here = |phase| matches!(phase, Phase::Done | Phase::Held { .. });
        for (now, then) in PHASES.into_iter().flat_map(|now| PHASES.map(|then| (now, then))) {
            let is_same_copy = now == then && matches!(now, Phase::Moved { .. });
            let expected = if is_here(now) && is_here(then) || is_same_copy {
                Fate::KeepsPlace
            } else {
                Fate::Untouched
            };
            for keeps_users in [false, true] {
                let [present, source] = [now, then].map(|phase| auth(&[&tenant(phase)]));
                let found = fates(&present, &source, &Restores::default(), keeps_users, false);
                let [(record, fate)] = &found[..] else { panic!("{found:?}") };
                assert_eq!((record.phase(), fate), (now, &expected), "from {then:?}");
            }
        }
    }

    #[test]
    fn nothing_changes_below_the_nested_prefixes_of_different_tenants() {
        let named = |id: i64, prefix: &str| Tenant {
            id,
            name: id.to_string(),
            prefix: prefix.to_owned(),
            ..Tenant::default()
        };
        let present = auth(&[&named(1, "/a/"), &named(2, "/b/x/"), &named(5, "/c/")]);
        let source = auth(&[&named(3, "/a/x/"), &named(4, "/b/"), &named(5, "/c/")]);
        let untouched = Untouched::of(&fates(&present, &source, &Restores::default(), true, false));

        assert_eq!(Vec::from_iter(untouched.prefixes()), [b"/a/", b"/b/"]);
        let keys = ["/a", "/a/y", "/b/y", "/c/y"];
        assert_eq!(keys.map(|key| untouched.contains(key.as_bytes())), [false, true, true, false]);
    }

    #[test]
    fn a_purged_tenant_is_served_again_only_if_it_never_left() {
        for purged in PHASES.map(tenant) {
            let whereabouts = Vec::from_iter(departure(&purged, 9));
            let state = Restores { whereabouts, ..Restores::default() };
            for old in PHASES.map(tenant) {
                let ((_, Fate::Departed(after)) | (after, _)) =
                    fates(&auth(&[]), &auth(&[&old]), &state, false, false).remove(0);
                let expected = purged.confirms_leases() && old.confirms_leases();
                assert_eq!(after.confirms_leases(), expected, "{purged:?} from {old:?}");
            }
        }
    }
}
