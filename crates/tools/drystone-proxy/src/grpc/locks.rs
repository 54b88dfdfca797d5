//! Locks and elections in a namespace. Their names are the beginnings of their keys.

use super::identity::{forwarded, message, relayed};
use super::lease_owners::LeaseOwners;
use super::namespace::Namespace;
use super::upstream::Upstream;
use drystone_api::v3electionpb::election_client::ElectionClient;
use drystone_api::v3electionpb::election_server::Election;
use drystone_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use drystone_api::v3lockpb::lock_client::LockClient;
use drystone_api::v3lockpb::lock_server::Lock;
use drystone_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use drystone_client::raw::Transport;
use futures::stream::{BoxStream, StreamExt as _};
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

/// Both services.
#[derive(Clone, Debug)]
pub(crate) struct LockService {
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) namespace: Namespace,
    pub(crate) leases: Arc<LeaseOwners>,
}

impl LockService {
    fn locks(&self) -> LockClient<Transport> {
        LockClient::new(self.upstream.transport())
    }

    fn elections(&self) -> ElectionClient<Transport> {
        ElectionClient::new(self.upstream.transport())
            .max_decoding_message_size(self.upstream.config().response_bytes_max)
    }

    fn prefix_leader(&self, leader: &mut Option<LeaderKey>) {
        if let Some(leader) = leader {
            self.namespace.name(&mut leader.name);
            self.namespace.key(&mut leader.key);
        }
    }
}

#[async_trait]
impl Lock for LockService {
    async fn lock(&self, request: Request<LockRequest>) -> Result<Response<LockResponse>, Status> {
        let mut request = forwarded(request);
        self.leases.may_attach(request.metadata(), request.get_ref().lease).await?;
        self.namespace.name(&mut request.get_mut().name);
        let mut answer = message(self.locks().lock(request).await)?;
        self.namespace.strip(&mut answer.key);
        Ok(Response::new(answer))
    }

    async fn unlock(
        &self,
        mut request: Request<UnlockRequest>,
    ) -> Result<Response<UnlockResponse>, Status> {
        self.namespace.key(&mut request.get_mut().key);
        message(self.locks().unlock(forwarded(request)).await).map(Response::new)
    }
}

#[async_trait]
impl Election for LockService {
    type ObserveStream = BoxStream<'static, Result<LeaderResponse, Status>>;

    async fn campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<Response<CampaignResponse>, Status> {
        let mut request = forwarded(request);
        self.leases.may_attach(request.metadata(), request.get_ref().lease).await?;
        self.namespace.name(&mut request.get_mut().name);
        let mut answer = message(self.elections().campaign(request).await)?;
        if let Some(leader) = &mut answer.leader {
            self.namespace.strip(&mut leader.name);
            self.namespace.strip(&mut leader.key);
        }
        Ok(Response::new(answer))
    }

    async fn proclaim(
        &self,
        request: Request<ProclaimRequest>,
    ) -> Result<Response<ProclaimResponse>, Status> {
        let mut request = forwarded(request);
        let lease = request.get_ref().leader.as_ref().map_or(0, |leader| leader.lease);
        self.leases.may_attach(request.metadata(), lease).await?;
        self.prefix_leader(&mut request.get_mut().leader);
        message(self.elections().proclaim(request).await).map(Response::new)
    }

    async fn leader(
        &self,
        mut request: Request<LeaderRequest>,
    ) -> Result<Response<LeaderResponse>, Status> {
        self.namespace.name(&mut request.get_mut().name);
        let mut answer = message(self.elections().leader(forwarded(request)).await)?;
        self.namespace.strip_pairs(&mut answer.kv);
        Ok(Response::new(answer))
    }

    async fn observe(
        &self,
        mut request: Request<LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        self.namespace.name(&mut request.get_mut().name);
        let leaders = message(self.elections().observe(forwarded(request)).await)?;
        let namespace = self.namespace.clone();
        let leaders = leaders.map(move |leader| {
            let mut leader = leader.map_err(|status| relayed(&status))?;
            namespace.strip_pairs(&mut leader.kv);
            Ok(leader)
        });
        Ok(Response::new(leaders.boxed()))
    }

    async fn resign(
        &self,
        mut request: Request<ResignRequest>,
    ) -> Result<Response<ResignResponse>, Status> {
        self.prefix_leader(&mut request.get_mut().leader);
        message(self.elections().resign(forwarded(request)).await).map(Response::new)
    }
}
