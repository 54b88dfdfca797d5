//! What a switch would do, and why it must not be proposed.
//!
//! The command prints this plan, and the member checks it again before it proposes the switch. The switch itself
//! decides with the same [`fates`]. It must not refuse more than earlier releases do, because they apply the same log.

use super::incoming::{Incoming, overlap, tables};
use super::tenants::{self, Fate, fates};
use super::{Refusal, standby_records};
use crate::tenancy::{Keys as _, LeaseOwners, Tenant};
use bytes::Bytes;
use drystone_api::adminpb::{Kept, Outline, Record, Restores, RestoresDescription};
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_backend::{Backend as _, BackendError, MemBackend, Read, Table};
use drystone_mvcc::{DELETED_KEYS_RECORD, RENUMBERED_BYTES_MAX, Reader, Snapshot};
use drystone_types::LeaseId;

/// The state that a switch would make live.
#[derive(Debug)]
pub struct Earlier<'a> {
    pub tenants: Vec<Tenant>,
    /// Its users, roles, tenants and quotas.
    pub records: &'a [Record],
    /// Unknown for a standby state. The switch then leaves out the keys that would change their owner.
    pub keys: Option<&'a Snapshot>,
    pub bytes: u64,
    /// The size of its keys that have leases. The switch copies them again if their leases have ended.
    pub leased_bytes: u64,
}

impl<'a> Earlier<'a> {
    /// The standby state that `cluster` was asked about. `kept` has its sizes.
    pub fn standby(cluster: &'a RestoresDescription, kept: &Kept) -> Self {
        let outline = cluster.outline.as_ref();
        let has_leases = outline.is_some_and(|it| it.has_leases);
        Self {
            tenants: tenants::parse(&cluster.kept_tenant_records),
            records: outline.map_or(&[][..], |it| &it.standby_records),
            keys: None,
            bytes: kept.bytes,
            leased_bytes: kept.leased_bytes.unwrap_or(if has_leases { kept.bytes } else { 0 }),
        }
    }
}

#[derive(Debug, Default)]
pub struct Plan {
    pub tenants: Vec<(Tenant, Fate)>,
    /// The keys that count toward the quota afterward have at least this size.
    pub live_bytes: u64,
    /// About how much the switch copies while writes wait.
    pub copied_bytes: u64,
}

/// A member of 0.4 or earlier sends no outline, so less is checked and counted.
pub fn plan(
    cluster: &RestoresDescription,
    earlier: &Earlier<'_>,
    keeps_users: bool,
) -> Result<Plan, Refusal> {
    let present = tenants::parse(&cluster.tenant_records);
    let state = cluster.restores.clone().unwrap_or_default();
    let tenants = fates(&present, &earlier.tenants, &state, keeps_users);
    let untouched = || tenants.iter().filter(|it| it.1 == Fate::Untouched).map(|it| &it.0);

    for (tenant, _) in tenants.iter().filter(|(_, fate)| keeps_users && *fate == Fate::Missing) {
        let prefix = tenant.prefix.as_bytes();
        let had_owner = earlier.tenants.iter().any(|it| overlap(it.prefix.as_bytes(), prefix));
        if had_owner || earlier.keys.is_some_and(|keys| keys.has_keys(prefix)) {
            return Err(Refusal::KeysOfEarlierTenant(tenant.name.clone()));
        }
    }
    let Some(outline) = &cluster.outline else {
        return Ok(Plan { tenants, live_bytes: earlier.bytes, ..Plan::default() });
    };

    let invalid = || Refusal::Invalid("user, role, tenant or lease");
    let source = Incoming::parse(&tables(earlier.records)).ok_or_else(invalid)?;
    if !keeps_users {
        let quotas = MemBackend::new();
        quotas.write(&tables(&outline.quotas)).map_err(|_| invalid())?;
        let fits =
            |it: &Tenant| source.has(it) || source.has_place_for(it, &quotas).unwrap_or(false);
        if let Some(tenant) = untouched().find(|it| !fits(it)) {
            return Err(Refusal::NoPlace(tenant.name.clone()));
        }

        // Live leases keep their keys, even if their tenant is deleted.
        for (owner, key) in &outline.leased_key_by_tenant {
            let prefix = present.iter().find(|it| it.id == *owner).map(|it| it.prefix.as_bytes());
            let is_heir = |it: &&Tenant| {
                it.id != *owner && overlap(it.prefix.as_bytes(), prefix.unwrap_or(key))
            };
            if let Some(heir) = earlier.tenants.iter().find(is_heir) {
                return Err(Refusal::KeysOfLaterTenant(heir.name.clone()));
            }
        }
    }

    // If the source has a copy of a tenant that keeps its keys, these take the place of that copy.
    let size = |it: &Tenant| outline.bytes_by_prefix.get(&it.prefix).copied().unwrap_or(0);
    let added_bytes: u64 = untouched().filter(|it| !source.has(it)).map(size).sum();
    let untouched_bytes: u64 = untouched().map(size).sum();
    let renumbered_max = if outline.is_overtaken { u64::MAX } else { RENUMBERED_BYTES_MAX as u64 };
    let of_earlier = earlier.leased_bytes.saturating_add(renumbered_max).min(earlier.bytes);
    Ok(Plan {
        live_bytes: earlier.bytes + added_bytes,
        copied_bytes: untouched_bytes + outline.leased_or_newer_bytes + of_earlier,
        tenants,
    })
}

/// What [`plan`] needs from a member for a switch to the standby state `id`, if there is one. It visits all keys.
pub fn outline(
    store: &dyn Read,
    keys: &Reader,
    state: &Restores,
    id: i64,
) -> Result<Outline, BackendError> {
    let mut outline = Outline::default();
    for record in standby_records(store, id)? {
        if record.table == Table::Lease.name() {
            outline.has_leases = true;
        } else if !record.key.starts_with(OwnRecord::LeaseOwner.key()) {
            outline.standby_records.push(record);
        }
    }
    for (prefix, value) in meta_records(store, OwnRecord::Quota.key())? {
        let key = [OwnRecord::Quota.key(), &prefix].concat().into();
        outline.quotas.push(Record { table: Table::Meta.name().to_owned(), key, value });
    }

    let uses = keys.prefix_uses().into_iter();
    outline.bytes_by_prefix =
        uses.map(|it| (String::from_utf8_lossy(&it.prefix).into_owned(), it.live_bytes)).collect();

    // The switch also copies what has changed since the keys got their revisions.
    let staged = state.staged.as_ref().map(|it| it.first_revision).filter(|first| *first == id);
    let copy = super::unfinished_rollback(state).filter(|it| it.kept_revision == id);
    let numbered_at = staged.or(copy.map(|it| it.first_revision));
    outline.is_overtaken =
        numbered_at.is_some() && store.get(Table::Meta, DELETED_KEYS_RECORD)?.is_none();

    let newer_than = numbered_at.unwrap_or(i64::MAX);
    let owners = LeaseOwners::load(store)?;
    keys.snapshot().for_each_leased_or_newer(newer_than, |key, lease, bytes| {
        outline.leased_or_newer_bytes += bytes;

        // The switch ends the stand-ins of an earlier restore, so their keys pass to nobody.
        let lease = LeaseId(lease);
        if let Some(owner) = owners.owner_of(lease).filter(|_| !owners.is_stand_in(lease)) {
            outline
                .leased_key_by_tenant
                .entry(owner)
                .or_insert_with(|| Bytes::copy_from_slice(key));
        }
    });
    Ok(outline)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: u64 = 1 << 30;

    #[test]
    fn a_rollback_counts_the_leased_keys_of_its_state_as_copies() {
        let renumbered = RENUMBERED_BYTES_MAX as u64;
        for (leased_bytes, has_leases, expected) in [
            (Some(1_000), true, renumbered + 1_000),
            // Release 0.4 did not record the size.
            (None, true, LARGE),
            (None, false, renumbered),
        ] {
            let outline = Some(Outline { has_leases, ..Outline::default() });
            let cluster = RestoresDescription { outline, ..RestoresDescription::default() };
            let kept = Kept { bytes: LARGE, leased_bytes, ..Kept::default() };
            let found = plan(&cluster, &Earlier::standby(&cluster, &kept), false).unwrap();
            assert_eq!((found.copied_bytes, found.live_bytes), (expected, LARGE));
        }
    }
}
