//! Quotas on prefixes, and tenants (`docs/operate/tenants.md`, `docs/internals/formats/tenants.md`).
//!
//! The store has the quotas, and [`Auth`] has the tenants. The member that takes a tenant's call puts the
//! tenant's prefix before its keys ([`ToStore`]), and takes it off the answer ([`ToTenant`]). So an entry has
//! ordinary keys, and is checked against the tenant's ordinary role. What remains for the state machine is whose a
//! lease is, whether the tenant is frozen, and the changes that an operator makes.

mod check;
mod leases;
mod translate;

pub use check::{Keys, Refusal, check};
pub use drystone_auth::Tenant;
pub(crate) use leases::{LeaseOwners, OwnLeases};
pub use translate::{ToStore, ToTenant, pairs_to_tenant};

use crate::call::{Attachments, Call, needs};
use bytes::Bytes;
use drystone_api::drystonepb::{TenancyChange, tenancy_change::Change};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{AuthStatusRequest, InternalRaftRequest};
use drystone_auth::{Auth, Identity, Need};
use drystone_probe::mutant;
use prost::Message as _;
use std::sync::Arc;

/// A change rides on an `auth_status`, which does nothing by itself.
#[derive(Clone, PartialEq, prost::Message)]
struct Carried {
    #[prost(message, optional, tag = "60008")]
    change: Option<TenancyChange>,
}

/// The request for a change, and the bytes that go behind its encoding.
#[must_use]
pub fn request_for(change: Change) -> (InternalRaftRequest, Vec<u8>) {
    let request =
        InternalRaftRequest { auth_status: Some(AuthStatusRequest {}), ..Default::default() };
    (request, Carried { change: Some(TenancyChange { change: Some(change) }) }.encode_to_vec())
}

/// The change in the data of an entry, if it has one.
///
/// # Errors
/// If it has one that this program does not know.
pub fn change_in(data: &Bytes) -> Result<Option<Change>, String> {
    let carried = Carried::decode(data.clone()).map_err(|error| error.to_string())?;
    let unknown = || "it has an unknown change of tenants".to_owned();
    carried.change.map(|it| it.change.ok_or_else(unknown)).transpose()
}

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
        // These see only the tenant's own leases, and must go on while it is frozen or imported.
        Call::LeaseKeepAlive(_) | Call::LeaseLeases(_) => vec![Need::User],
        call => needs(call, attachments),
    };
    let writes = matches!(call, Call::LeaseGrant(_) | Call::LeaseRevoke(_))
        || needs.iter().any(|need| matches!(need, Need::Write(_)));
    let reads = needs.iter().any(|need| matches!(need, Need::Read(_)));
    if tenant.is_removed && !needs.is_empty() {
        Err(EtcdError::PermissionDenied)
    } else if tenant.import.is_some() && (reads || writes) {
        Err(EtcdError::TenantImporting)
    } else if tenant.is_frozen && writes && !mutant!("machine.frozen_tenant_writes") {
        Err(EtcdError::TenantFrozen)
    } else {
        Ok(needs)
    }
}
