//! The Admin service: cluster status, member replacement and online restores.

use super::Services;
use super::authorizer::Authorizer;
use crate::member::proposer::Proposer;
use crate::membership::reconfigure::Reconfigurer;
use crate::survey::Surveyor;
use drystone_access::{Authority, ClientRequest};
use drystone_api::adminpb::{self as pb, admin_server::Admin};
use drystone_api::errors::EtcdError;
use drystone_machine::Privilege;
use drystone_machine::command::Command;
use drystone_machine::restore::{REQUEST_SLACK_BYTES, Refusal, check_step, kept_user, tenants};
use drystone_machine::tenancy::Tenancy as _;
use drystone_types::MemberId;
use prost::Message as _;
use std::sync::Arc;
use tonic::{Request, Response, Status};

type Reply<T> = Result<Response<T>, Status>;

/// Serves `adminpb.Admin`.
#[derive(Clone)]
pub(crate) struct AdminService {
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
    reconfigurer: Arc<Reconfigurer>,
    surveyor: Arc<Surveyor>,
}

impl AdminService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            proposer: services.proposer.clone(),
            authorizer: services.authorizer.clone(),
            reconfigurer: services.reconfigurer.clone(),
            surveyor: services.surveyor.clone(),
        }
    }

    async fn authorize_linearizably<T: ClientRequest>(
        &self,
        request: Request<T>,
    ) -> Result<(T, Authority), EtcdError> {
        self.proposer.reader.confirm_read().await?;
        self.authorizer.authorize_request(request).await
    }

    fn check(&self, step: &pb::RestoreStep) -> Result<bool, Status> {
        let view = self.proposer.cluster.view();
        check_step(step, &view.restores, &view.membership)
            .map_err(|refusal| Status::failed_precondition(refusal.to_string()))
    }
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn survey(&self, request: Request<pb::SurveyRequest>) -> Reply<pb::ClusterSurvey> {
        self.authorizer.authorize_request(request.map(|_| Privilege::Monitor)).await?;
        Ok(Response::new(self.surveyor.survey().await))
    }

    async fn replace(&self, request: Request<pb::ReplaceRequest>) -> Reply<pb::ReplaceResponse> {
        let (pb::ReplaceRequest { member_id, peer_urls }, authority) =
            self.authorize_linearizably(request).await?;
        let peer_urls = drystone_config::parse_urls(&peer_urls.join(","))
            .or_else(|_| peer_urls.is_empty().then(Vec::new).ok_or(EtcdError::MemberBadURLs))?;

        // In a task of its own, so that a caller who gives up cannot stop it between the removal and the addition.
        let Self { reconfigurer, surveyor, .. } = self.clone();
        let task = tokio::spawn(async move {
            reconfigurer
                .appoint_successor(&authority, &surveyor, MemberId(member_id), &peer_urls)
                .await
        });
        Ok(Response::new(pb::ReplaceResponse {
            member_id: task.await.map_err(|_| EtcdError::Stopped)??,
        }))
    }

    async fn describe_restores(
        &self,
        request: Request<pb::DescribeRestoresRequest>,
    ) -> Reply<pb::RestoresDescription> {
        let (request, authority) = self.authorize_linearizably(request).await?;
        crate::membership::level::raise_now(&self.proposer).await;

        let cluster = &self.proposer.cluster;
        let keys = self.proposer.reader.snapshot(&authority)?;
        let restores = Some(cluster.view().restores.clone());
        let read = self.proposer.reader.take_from_store(&authority, move |store| {
            Ok((
                kept_user(store, request.kept_revision, &request.user)?,
                tenants::records(store, None)?,
                tenants::records(store, Some(request.kept_revision))?,
            ))
        });
        let (kept_user, tenant_records, kept_tenant_records) = read.await?;

        let auth = cluster.auth();
        Ok(Response::new(pb::RestoresDescription {
            restores,
            kept_user,
            tenant_records,
            kept_tenant_records,
            cluster_id: cluster.id.0,
            history_id: cluster.membership().history().0,
            revision: keys.revision(),
            keys: keys.client_keys() as u64,
            is_auth_enabled: auth.is_enabled(),
            caller: String::from_utf8_lossy(authority.author_with_user(0).name).into_owned(),
            tenants: auth.tenants().map(|tenant| tenant.name.clone()).collect(),
        }))
    }

    async fn advance_restore(&self, request: Request<pb::RestoreStep>) -> Reply<pb::Restores> {
        let (step, authority) = self.authorize_linearizably(request).await?;
        let cluster = &self.proposer.cluster;
        if step.encoded_len() as u64 > cluster.config.max_request_bytes as u64 + REQUEST_SLACK_BYTES
        {
            return Err(EtcdError::RequestTooLarge.into());
        }

        if self.check(&step)? {
            let outcome =
                self.proposer.propose(&authority, Command::Restore(Box::new(step.clone()))).await;
            // The state machine has only one error for all refusals.
            if matches!(outcome, Err(EtcdError::NotCapable)) {
                self.check(&step)?;
                let invalid = Refusal::Invalid("user, role, tenant or lease");
                let has_arrivals = self.proposer.cluster.auth().tenants().any(|it| it.has_arrived);
                return Err(Status::failed_precondition(if has_arrivals {
                    format!(
                        "a tenant that has moved here cannot be kept, because that state has \
                         authentication disabled or uses the tenant's name or prefix. Nothing was \
                         replaced. Pass --keep-users. If that fails too, {invalid}"
                    )
                } else {
                    invalid.to_string()
                }));
            }
            outcome?;
        }
        Ok(Response::new(cluster.view().restores.clone()))
    }
}
