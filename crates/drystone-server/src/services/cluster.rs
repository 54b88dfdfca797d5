//! The Cluster service: the members, and changes of membership.

use crate::member::cluster::Cluster;
use crate::member::reader::Reader;
use crate::membership::reconfigure::Reconfigurer;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use drystone_access::split;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    self, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse, cluster_server,
};
use drystone_config::check_urls;
use drystone_machine::{Member, convert};
use drystone_types::MemberId;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// Serves `etcdserverpb.Cluster`.
#[derive(Clone, Debug)]
pub(crate) struct ClusterService {
    cluster: Arc<Cluster>,
    reader: Arc<Reader>,
    authorizer: Arc<Authorizer>,
    reconfigurer: Arc<Reconfigurer>,
}

impl ClusterService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            reader: services.reader.clone(),
            authorizer: services.authorizer.clone(),
            reconfigurer: services.reconfigurer.clone(),
        }
    }
}

#[tonic::async_trait]
impl cluster_server::Cluster for ClusterService {
    async fn member_list(
        &self,
        request: Request<MemberListRequest>,
    ) -> Result<Response<MemberListResponse>, Status> {
        let (caller, request) = split(request);
        if request.linearizable {
            self.reader.confirm_read().await?;
        }
        self.authorizer.authorize(&caller, request).await?;
        let members = wire(self.cluster.members());
        Ok(Response::new(MemberListResponse { header: self.cluster.header(0), members }))
    }

    async fn member_add(
        &self,
        request: Request<MemberAddRequest>,
    ) -> Result<Response<MemberAddResponse>, Status> {
        let (caller, request) = split(request);
        let urls = check_urls(&request.peer_ur_ls).map_err(|_| EtcdError::MemberBadURLs)?;
        let (request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        let member = self.reconfigurer.add_member(&authority, urls, request.is_learner).await?;
        Ok(Response::new(MemberAddResponse {
            header: self.cluster.header(0),
            member: Some(convert::member_message(member)),
            members: wire(self.cluster.members()),
        }))
    }

    async fn member_remove(
        &self,
        request: Request<MemberRemoveRequest>,
    ) -> Result<Response<MemberRemoveResponse>, Status> {
        let (caller, request) = split(request);
        let (request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        self.reconfigurer.remove_member(&authority, MemberId(request.id)).await?;
        let mut members = self.cluster.members();
        // If this member was removed itself, it may never apply that.
        members.retain(|member| member.id != request.id);
        let members = wire(members);
        Ok(Response::new(MemberRemoveResponse { header: self.cluster.header(0), members }))
    }

    async fn member_update(
        &self,
        request: Request<MemberUpdateRequest>,
    ) -> Result<Response<MemberUpdateResponse>, Status> {
        let (caller, request) = split(request);
        let (request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        let id = MemberId(request.id);
        self.reconfigurer.update_member(&authority, id, request.peer_ur_ls).await?;
        let members = wire(self.cluster.members());
        Ok(Response::new(MemberUpdateResponse { header: self.cluster.header(0), members }))
    }

    async fn member_promote(
        &self,
        request: Request<MemberPromoteRequest>,
    ) -> Result<Response<MemberPromoteResponse>, Status> {
        let (caller, request) = split(request);
        let (request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        let id = MemberId(request.id);
        let members = self.reconfigurer.promote_member(&authority, id, &caller).await?;
        let members = wire(members);
        Ok(Response::new(MemberPromoteResponse { header: self.cluster.header(0), members }))
    }
}

fn wire(members: Vec<Member>) -> Vec<etcdserverpb::Member> {
    members.into_iter().map(convert::member_message).collect()
}
