//! Quotas and tenants of a cluster, and a tenant's keys as a snapshot of etcd (`docs/operate/tenants.md`).

mod check;
mod contents;
mod export;
mod import;
mod site;

pub use check::check_move;
pub use contents::Contents;
pub use drystone_machine::tenancy::Origin;
pub use export::{Exported, Purpose, export};
pub use import::{Import, Method};
pub use site::TenantSite;

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::progress::Progress;
use drystone_api::drystonepb::tenancy_client::TenancyClient;
use drystone_api::drystonepb::{self as pb, tenancy_change::Change};
use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_api::transferpb::StatusesRequest;
use drystone_client::ErrorKind;
use drystone_client::raw::Transport;
use drystone_common::text::escape;
use drystone_go::format_bytes;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};
use tonic::Code;

/// More than an entry with one key has besides that key and its value.
const ENTRY_OVERHEAD_BYTES: usize = 256;
/// How long a transfer waits for a cluster that is electing a leader or has a hung member.
const PATIENCE: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// All quotas and tenants of a cluster, and the states of the tenants that another cluster serves.
#[derive(Clone, Debug, Default)]
pub struct Tenancy(pub pb::TenancyListResponse, BTreeMap<String, String>);

impl Tenancy {
    /// The tenant of this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn tenant(&self, name: &str) -> Result<&pb::Tenant> {
        self.0.tenants.iter().find(|tenant| tenant.name == name).ok_or_else(|| {
            let name = escape(name.as_bytes());
            Error::Invalid(format!(
                "tenant {name} not found. Run `drystone ctl tenant list` to see the tenants"
            ))
        })
    }

    /// A tenant's state, as `tenant list` prints it.
    #[must_use]
    pub fn status(&self, tenant: &pb::Tenant) -> &str {
        let listed =
            drystone_machine::tenancy::Tenant { state: state(tenant), ..Default::default() };
        self.1.get(&tenant.name).map_or(listed.lifecycle().name(), String::as_str)
    }

    /// The tenant of this name, if this cluster has its current data.
    ///
    /// # Errors
    /// If there is none, or it has moved away or not arrived yet.
    pub fn local_tenant(&self, name: &str) -> Result<&pb::Tenant> {
        if self.1.contains_key(name) {
            return Err(Error::Invalid(format!(
                "tenant {name} is served by another cluster. Set --endpoints to that cluster"
            )));
        }
        self.tenant(name)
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
            let [sum, limit] = [sum, limit].map(format_bytes);
            format!(
                "The quotas add up to {sum}, but --quota-backend-bytes is {limit}. If their \
                 combined usage reaches that limit, the cluster will reject writes from all \
                 clients."
            )
        })
    }
}

pub use drystone_machine::tenancy::TenantState;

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

/// A random number.
fn new_id() -> u64 {
    RandomState::new().hash_one(0)
}

/// Repeats a call while the cluster is unavailable. The call must be safe to repeat.
pub async fn persistently<T, E, F>(call: impl Fn() -> F) -> Result<T>
where
    E: Into<Error>,
    F: Future<Output = std::result::Result<T, E>>,
{
    let mut failing_since = None;
    loop {
        match call().await.map_err(Into::into) {
            Err(Error::Call(error))
                if matches!(
                    error.code(),
                    Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown
                ) && matches!(
                    error.kind(),
                    ErrorKind::Unavailable | ErrorKind::Indeterminate
                ) && failing_since.get_or_insert_with(Instant::now).elapsed() < PATIENCE => {}
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn explained(error: drystone_client::Error) -> Error {
    match error.code() {
        Code::Unimplemented => Error::Invalid(
            "this server does not support prefix quotas or tenants. It is etcd, a proxy or an \
             older Drystone version"
                .into(),
        ),
        _ if error.kind() == ErrorKind::Denied => Error::Invalid(format!(
            "{error}. Managing quotas and tenants requires a user with the root role"
        )),
        _ => error.into(),
    }
}

impl Cluster {
    /// Reads the quotas and tenants.
    ///
    /// # Errors
    /// Those of the call.
    pub async fn tenancy(&self) -> Result<Tenancy> {
        let attempt = |to, request| async { service(to).list(request).await };
        let list = self.client.read_with("tenancy", pb::TenancyListRequest {}, attempt).await;
        let list = list.map_err(explained)?;

        // The list shows a tenant that another cluster serves as importing.
        let mut statuses = BTreeMap::new();
        if list.tenants.iter().any(|it| it.importing) {
            let attempt = |to, request| async { site::service(to).statuses(request).await };
            statuses =
                self.client.read_with("tenancy", StatusesRequest {}, attempt).await?.statuses;
        }
        Ok(Tenancy(list, statuses))
    }

    /// Changes quotas or tenants. Returns the number of keys that it has deleted.
    ///
    /// # Errors
    /// Those of the call, which say why a change is not possible.
    pub async fn change_tenancy(&self, change: Change) -> Result<i64> {
        let attempt = |to, request| async { service(to).change(request).await };
        let request = pb::TenancyChange { change: Some(change) };
        Ok(self.client.write_with("tenancy", request, attempt).await.map_err(explained)?.deleted)
    }

    /// Deletes a removed tenant and all its data.
    ///
    /// # Errors
    /// Those of [`Cluster::change_tenancy`]. It can be run again.
    pub async fn purge_tenant(&self, name: &str, progress: &Progress) -> Result<()> {
        let import_id = new_id();
        let begin = pb::TenantImport { name: name.to_owned(), import_id, ..Default::default() };
        self.change_tenancy(Change::BeginPurge(begin.clone())).await?;

        let mut all = 0;
        while let deleted @ 1.. = self.change_tenancy(Change::ClearTenant(begin.clone())).await? {
            all += deleted.cast_unsigned();
            progress.set("keys deleted", all);
        }

        let purge = Change::PurgeTenant(pb::TenantName { name: name.to_owned() });
        self.change_tenancy(purge).await.map(drop)
    }

    async fn leases_of(&self, name: &str) -> Result<BTreeMap<i64, i64>> {
        let attempt = |to, request| async { service(to).leases(request).await };
        let request = pb::TenantName { name: name.to_owned() };
        Ok(self.client.read_with("tenancy", request, attempt).await.map_err(explained)?.ttls)
    }
}
