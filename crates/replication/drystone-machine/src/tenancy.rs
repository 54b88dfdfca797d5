//! Quotas on prefixes, and tenants (`docs/operate/tenants.md`, `docs/internals/formats/tenants.md`).
//!
//! The store has the quotas, and [`Auth`] has the tenants. The member that takes a tenant's call puts the
//! tenant's prefix before its keys ([`ToStore`]), and takes it off the answer ([`ToTenant`]). So an entry has
//! ordinary keys, and is checked against the tenant's ordinary role. What remains for the state machine is whose a
//! lease is, whether the tenant is frozen, and the changes that an operator makes.

mod check;
mod leases;
mod messages;
mod registry;
mod steps;
mod tenant;
mod translate;

pub use check::{Keys, Refusal, check};
pub(crate) use leases::{LeaseOwners, OwnLeases, UsableLeases, replacement_id, translate_lease};
pub use leases::{LeaseTable, SharedLeases};
pub use messages::{changes_of, tenant_message};
pub use registry::{Tenancy, delete_broken_tenants, open_auth};
pub(crate) use steps::settings_of;
pub use steps::{Verdict, check_step};
pub(crate) use tenant::store_lease_owner;
pub use tenant::{Lifecycle, Origin, Phase, Tenant, TenantState, Transfer, lease_owners};
pub use translate::{ToStore, ToTenant, pairs_to_tenant};

use crate::call::{Attachments, Call, needs};
use drystone_api::errors::EtcdError;
use drystone_auth::{Auth, Identity, Need};
use drystone_probe::mutant;
use std::sync::Arc;

/// The tenant whose user a caller is.
#[must_use]
pub fn tenant_of<'a>(auth: &'a Auth, caller: Option<&Identity>) -> Option<&'a Arc<Tenant>> {
    auth.tenant(&caller?.user)
}

/// [`needs`] for any caller.
///
/// # Errors
/// For a tenant whose state does not allow the call.
pub fn needs_of(
    tenant: Option<&Tenant>,
    call: &Call<'_>,
    attachments: &dyn Attachments,
) -> Result<Vec<Need>, EtcdError> {
    let Some(tenant) = tenant else { return Ok(needs(call, attachments)) };
    let needs = match call {
        Call::Compact(_) => vec![Need::Write(tenant.range())],
        Call::Snapshot(_) => vec![Need::Read(tenant.range())],
        // These see only the tenant's own leases, and must go on while it is frozen or imported.
        Call::LeaseKeepAlive(_) | Call::LeaseLeases(_) => vec![Need::User],
        call => needs(call, attachments),
    };
    let writes = matches!(call, Call::LeaseGrant(_) | Call::LeaseRevoke(_))
        || needs.iter().any(|need| matches!(need, Need::Write(_)));
    let reads = needs.iter().any(|need| matches!(need, Need::Read(_)));

    let (is_refused, error) = match tenant.lifecycle() {
        // Clients still look for the other cluster after this copy was removed.
        Lifecycle::Arriving | Lifecycle::Moved | Lifecycle::RemovedCopy => {
            (!needs.is_empty(), EtcdError::TenantElsewhere)
        }
        Lifecycle::Removed | Lifecycle::PartlyDeleted => {
            (!needs.is_empty(), EtcdError::PermissionDenied)
        }
        Lifecycle::Exported { .. } if matches!(call, Call::LeaseKeepAlive(_)) => {
            (true, EtcdError::TenantExported)
        }
        Lifecycle::Active | Lifecycle::Exported { is_frozen: false } => return Ok(needs),
        Lifecycle::Held { is_frozen: false } => (writes, EtcdError::TenantHeld),
        Lifecycle::Frozen
        | Lifecycle::Held { is_frozen: true }
        | Lifecycle::Exported { is_frozen: true } => {
            (writes && !mutant!("machine.frozen_tenant_writes"), EtcdError::TenantFrozen)
        }
        Lifecycle::Restoring if matches!(call, Call::WatchCreate(_)) => return Ok(needs),
        Lifecycle::Restoring | Lifecycle::Importing => {
            (reads || writes, EtcdError::TenantImporting)
        }
    };
    if is_refused { Err(error) } else { Ok(needs) }
}
