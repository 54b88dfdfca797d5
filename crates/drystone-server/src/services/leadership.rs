//! The Leadership service: leader priorities.

use crate::member::proposer::Proposer;
use crate::membership::priority::{obstacle, propose};
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use drystone_api::drystonepb::{self as pb, leadership_server::Leadership};
use drystone_api::errors::EtcdError;
use drystone_machine::{Member, SetPriority};
use drystone_types::{LeaderPriority, MemberId};
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// Serves `drystonepb.Leadership`.
#[derive(Clone, Debug)]
pub(crate) struct LeadershipService {
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
}

impl LeadershipService {
    pub(crate) fn new(services: &Services) -> Self {
        Self { proposer: services.proposer.clone(), authorizer: services.authorizer.clone() }
    }

    fn check_possible(&self, member: MemberId) -> Result<(), Status> {
        let membership = self.proposer.cluster.membership();
        membership.member(member).ok_or(EtcdError::MemberNotFound)?;
        obstacle(&membership).map_or(Ok(()), |reason| Err(Status::failed_precondition(reason)))
    }
}

#[tonic::async_trait]
impl Leadership for LeadershipService {
    async fn priorities(
        &self,
        request: Request<pb::PrioritiesRequest>,
    ) -> Result<Response<pb::PrioritiesResponse>, Status> {
        self.authorizer.authorize_request(request).await?;
        let cluster = &self.proposer.cluster;
        let membership = cluster.membership();
        let priorities = membership.priorities().current();
        let of = |member: &Member| (member.id, priorities.of(member.member_id()).get().into());
        Ok(Response::new(pb::PrioritiesResponse {
            priorities: membership.members().map(of).collect(),
            obstacle: obstacle(&membership).unwrap_or_default().to_owned(),
            needs_arbiter: cluster.raft.needs_arbiter(),
        }))
    }

    async fn set_priority(
        &self,
        request: Request<pb::SetPriorityRequest>,
    ) -> Result<Response<pb::SetPriorityResponse>, Status> {
        self.proposer.reader.confirm_read().await?;
        let (request, authority) = self.authorizer.authorize_request(request).await?;
        let pb::SetPriorityRequest { member_id: member, priority } = request;
        LeaderPriority::try_from(u64::from(priority))
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        crate::membership::level::raise_now(&self.proposer).await;
        self.check_possible(MemberId(member))?;
        let set = SetPriority { member, priority, is_flag: false };
        propose(&self.proposer, &authority, set).await?;
        // The entry has no effect if an earlier one has removed the member, or opened the cluster.
        self.check_possible(MemberId(member))?;
        Ok(Response::new(pb::SetPriorityResponse {}))
    }
}
