//! Tenants and their history as messages for the operator's commands.

use crate::tenancy::Tenant;
use drystone_api::drystonepb;
use drystone_api::errors::EtcdError;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::ChangesResponse;
use drystone_mvcc::Snapshot;
use prost::Message as _;

/// Limits of a page of changes. A revision is never split.
const PAGE_REVISIONS_MAX: usize = 1_000;
const PAGE_BYTES_MAX: usize = 1 << 20;

/// A tenant as the API describes it.
#[must_use]
pub fn tenant_message(tenant: &Tenant) -> drystonepb::Tenant {
    drystonepb::Tenant {
        name: tenant.name.clone(),
        prefix: tenant.prefix.clone(),
        id: tenant.id.cast_unsigned(),
        max_leases: tenant.leases_max,
        max_watches: tenant.watchers_max,
        max_write_rate: tenant.write_rate_max,
        max_read_rate: tenant.read_rate_max,
        frozen: tenant.state.is_frozen(),
        removed: tenant.state.is_removed(),
        importing: tenant.state.import().is_some(),
        version: tenant.version,
    }
}

/// A page of a tenant's changes from a revision on, as the tenant sees them.
///
/// # Errors
/// If that revision is compacted, or the store is corrupted.
pub fn changes_of(
    snapshot: &Snapshot,
    tenant: &Tenant,
    from: i64,
) -> Result<ChangesResponse, EtcdError> {
    let changes = snapshot
        .changes_of(&tenant.range(), true, from, i64::MAX, PAGE_REVISIONS_MAX, PAGE_BYTES_MAX)
        .map_err(|error| crate::convert::refusal(error).unwrap_or(EtcdError::Corrupt))?;

    let mut pairs = Vec::new();
    for event in changes.revisions.into_iter().flat_map(|it| it.events) {
        let pair = KeyValue::decode(event.kv).map_err(|_| EtcdError::Corrupt)?;
        let key = event.key.slice(tenant.prefix.len()..);
        // The prefix alone is not one of the tenant's keys.
        if !key.is_empty() {
            pairs.push(KeyValue { key, lease: tenant.translate_lease(pair.lease), ..pair });
        }
    }
    Ok(ChangesResponse { pairs, next: changes.next })
}
