//! The Tenancy service: quotas on prefixes, and tenants. What a change does is in `drystone_machine::tenancy`.

pub(crate) mod holds;
mod transfer;

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use crate::services::migration::MigrationService;
use drystone_access::{Authority, ClientRequest};
use drystone_api::drystonepb::{self as pb, tenancy_change::Change, tenancy_server::Tenancy};
use drystone_api::errors::EtcdError;
use drystone_machine::Answer;
use drystone_machine::command::Command;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Refusal, check, tenant_message};
use drystone_mvcc::{PrefixQuota, PrefixUse};
use prost::Message as _;
use std::sync::Arc;
use tonic::{Request, Response, Status};

type Reply<T> = Result<Response<T>, Status>;

/// Serves `drystonepb.Tenancy` and `transferpb.Transfer`.
#[derive(Clone, Debug)]
pub(crate) struct TenancyService {
    cluster: Arc<Cluster>,
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
    migration: MigrationService,
}

impl TenancyService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            reader: services.reader.clone(),
            proposer: services.proposer.clone(),
            authorizer: services.authorizer.clone(),
            migration: MigrationService::new(services),
        }
    }

    /// All calls see all earlier changes.
    async fn authorize<T: ClientRequest>(
        &self,
        request: Request<T>,
    ) -> Result<(T, Authority), EtcdError> {
        self.reader.confirm_read().await?;
        self.authorizer.authorize_request(request).await
    }

    /// Returns the change if it is possible. That can take a visit of all keys of a prefix.
    async fn check_change(&self, authority: &Authority, change: Change) -> Result<Change, Status> {
        let snapshot = self.reader.snapshot(authority)?;
        let (membership, auth) = (self.cluster.membership(), self.cluster.auth());
        let work = move || check(&change, &membership, &auth, &snapshot).map(|()| change);
        self.reader.range_pool.run(authority.client(), 1, work).await?.map_err(refused)
    }
}

fn refused(refusal: Refusal) -> Status {
    Status::failed_precondition(refusal.to_string())
}

#[tonic::async_trait]
impl Tenancy for TenancyService {
    async fn list(
        &self,
        request: Request<pb::TenancyListRequest>,
    ) -> Reply<pb::TenancyListResponse> {
        let (_, authority) = self.authorize(request).await?;
        // This fails while the store is replaced, when it would have no quotas.
        self.reader.snapshot(&authority)?;
        let (quotas, uses) =
            self.reader.with_keys(&authority, |keys| (keys.quotas(), keys.prefix_uses()))?;
        let quota = |PrefixQuota { prefix, bytes, is_per_folder }| pb::Quota {
            prefix,
            bytes,
            per_folder: is_per_folder,
        };
        let used = |PrefixUse { prefix, quota_bytes, live_bytes, used_bytes }| pb::QuotaUse {
            prefix,
            quota_bytes,
            live_bytes,
            used_bytes,
        };
        Ok(Response::new(pb::TenancyListResponse {
            quotas: quotas.into_iter().map(quota).collect(),
            uses: uses.into_iter().map(used).collect(),
            tenants: self.cluster.auth().tenants().map(|tenant| tenant_message(tenant)).collect(),
            cluster_quota_bytes: self.cluster.config.quota().bytes.unwrap_or(0),
            cluster_used_bytes: self.cluster.applied.live_bytes(),
            max_request_bytes: self.cluster.config.max_request_bytes as u64,
        }))
    }

    async fn leases(&self, request: Request<pb::TenantName>) -> Reply<pb::TenantLeasesResponse> {
        let (pb::TenantName { name }, authority) = self.authorize(request).await?;
        let tenant = self.cluster.auth().tenant(&name).cloned();
        let tenant = tenant.ok_or_else(|| refused(Refusal::NoTenant(name)))?;
        let ttls = self.proposer.inspect(&authority, move |it| it.leases_of(&tenant)).await?;
        Ok(Response::new(pb::TenantLeasesResponse { ttls }))
    }

    async fn change(
        &self,
        request: Request<pb::TenancyChange>,
    ) -> Reply<pb::TenancyChangeResponse> {
        let (request, authority) = self.authorize(request).await?;
        let mut change = match request.change {
            None | Some(Change::CompactTenant(_)) => {
                return Err(Status::invalid_argument("the request contains no supported change"));
            }
            Some(change) => change,
        };
        if matches!(change, Change::AddTenant(_) | Change::SetQuota(_)) {
            crate::membership::level::raise_now(&self.proposer).await;
        }
        match &mut change {
            Change::AddTenant(settings) => {
                settings.tenant.get_or_insert_default().id = rand::random_range(1..1 << 63);
            }
            Change::BeginImport(import) => self.admit_beginning(&import.name).await?,
            Change::ImportKeys(import) => self.check_room(import.encoded_len() as u64)?,
            _ => {}
        }

        let command = Command::Tenancy(self.check_change(&authority, change).await?);
        let deleted = match self.proposer.propose(&authority, command).await? {
            Answer::DeleteRange(response) => response.deleted,
            _ => 0,
        };
        Ok(Response::new(pb::TenancyChangeResponse { deleted }))
    }

    async fn discard_and_reopen(
        &self,
        request: Request<pb::ReopenRequest>,
    ) -> Reply<pb::MigrationStatus> {
        self.migration.open(request, true).await
    }
}
