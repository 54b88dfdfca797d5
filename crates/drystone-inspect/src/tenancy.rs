//! Quotas and tenants of a cluster, and a tenant's keys as a snapshot of etcd (`docs/operate/tenants.md`).

mod export;
mod import;

pub use export::{Exported, export};
pub use import::Import;

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::progress::Progress;
use drystone_api::drystonepb::tenancy_client::TenancyClient;
use drystone_api::drystonepb::{self as pb, tenancy_change::Change};
use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_client::{ErrorKind, Transport};
use drystone_types::text::escape;
use std::collections::BTreeMap;
use tonic::Code;

/// All quotas and tenants of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Tenancy(pub pb::TenancyListResponse);

impl Tenancy {
    /// The tenant of this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn tenant(&self, name: &str) -> Result<&pb::Tenant> {
        self.0.tenants.iter().find(|tenant| tenant.name == name).ok_or_else(|| {
            let name = escape(name.as_bytes());
            Error::Invalid(format!("there is no tenant {name}: see `drystone ctl tenant list`"))
        })
    }

    /// The use of exactly this prefix or folder.
    #[must_use]
    pub fn use_of(&self, prefix: &[u8]) -> pb::QuotaUse {
        let found = self.0.uses.binary_search_by_key(&prefix, |it| &it.prefix);
        found.map(|at| self.0.uses[at].clone()).unwrap_or_default()
    }

    /// Why the prefixes together can fill the cluster, if they can.
    #[must_use]
    pub fn overcommitted(&self) -> Option<String> {
        let sum = self.0.uses.iter().fold(0, |sum, it| it.quota_bytes.saturating_add(sum));
        let limit = self.0.cluster_quota_bytes;
        (limit > 0 && sum >= limit).then(|| {
            let [sum, limit] = [sum, limit].map(drystone_go::format_bytes);
            format!(
                "The quotas add up to {sum}, and --quota-backend-bytes is {limit}. If the prefixes \
                 use that much together, the cluster refuses the writes of all."
            )
        })
    }
}

pub use drystone_auth::TenantState;

/// The state of a listed tenant. The list has no import IDs, so they are 0.
#[must_use]
pub fn state(tenant: &pb::Tenant) -> TenantState {
    let state = TenantState::Active.frozen(tenant.frozen);
    let state = if tenant.importing { state.incomplete(0) } else { state };
    if tenant.removed { state.removed() } else { state }
}

fn service(transport: Transport) -> TenancyClient<Transport> {
    TenancyClient::new(transport).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

fn explained(error: drystone_client::Error) -> Error {
    match error.code() {
        Code::Unimplemented => Error::Invalid(
            "this server has no quotas on prefixes and no tenants: it is etcd, a proxy or an \
             earlier Drystone"
                .into(),
        ),
        _ if error.kind() == ErrorKind::Denied => {
            Error::Invalid(format!("{error}: quotas and tenants need a user with the role root"))
        }
        _ => error.into(),
    }
}

impl Cluster {
    /// Reads the quotas and tenants.
    ///
    /// # Errors
    /// Those of the call.
    #[doc(hidden)]
    pub async fn tenancy(&self) -> Result<Tenancy> {
        let attempt = |to, request| async { service(to).list(request).await };
        let list = self.client.read_with("tenancy", pb::TenancyListRequest {}, attempt).await;
        list.map(Tenancy).map_err(explained)
    }

    /// Changes quotas or tenants. Returns the number of keys that it has deleted.
    ///
    /// # Errors
    /// Those of the call, which say why a change is not possible.
    #[doc(hidden)]
    pub async fn change_tenancy(&self, change: Change) -> Result<i64> {
        let attempt = |to, request| async { service(to).change(request).await };
        let request = pb::TenancyChange { change: Some(change) };
        Ok(self.client.write_with("tenancy", request, attempt).await.map_err(explained)?.deleted)
    }

    /// Deletes a removed tenant and all its data.
    ///
    /// # Errors
    /// Those of [`Cluster::change_tenancy`]. It can be run again.
    #[doc(hidden)]
    pub async fn purge_tenant(&self, name: &str, progress: &Progress) -> Result<()> {
        let import_id = import::new_id();
        let begin = pb::TenantImport { name: name.to_owned(), import_id, ..Default::default() };
        self.change_tenancy(Change::BeginPurge(begin)).await?;
        self.clear_tenant(name, import_id, progress).await?;
        let purge = Change::PurgeTenant(pb::TenantName { name: name.to_owned() });
        self.change_tenancy(purge).await.map(drop)
    }

    /// Deletes the keys of a tenant, for the import or purge with this id.
    async fn clear_tenant(&self, name: &str, import_id: u64, progress: &Progress) -> Result<()> {
        let clear = pb::TenantImport { name: name.to_owned(), import_id, ..Default::default() };
        let mut all = 0;
        while let deleted @ 1.. = self.change_tenancy(Change::ClearTenant(clear.clone())).await? {
            all += deleted.cast_unsigned();
            progress.set("keys deleted", all);
        }
        Ok(())
    }

    async fn leases_of(&self, name: &str) -> Result<BTreeMap<i64, i64>> {
        let attempt = |to, request| async { service(to).leases(request).await };
        let request = pb::TenantName { name: name.to_owned() };
        Ok(self.client.read_with("tenancy", request, attempt).await.map_err(explained)?.ttls)
    }
}
