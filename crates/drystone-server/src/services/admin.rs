//! The Admin service: cluster status, member replacement and online restores.

use super::Services;
use super::authorizer::Authorizer;
use crate::member::proposer::Proposer;
use crate::membership::level::require_newest;
use crate::membership::reconfigure::Reconfigurer;
use crate::survey::Surveyor;
use drystone_access::{Authority, ClientRequest};
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{self as pb, admin_server::Admin};
use drystone_api::errors::EtcdError;
use drystone_machine::command::Command;
use drystone_machine::restore::plan::{Earlier, outline, plan};
use drystone_machine::restore::{REQUEST_SLACK_BYTES, Refusal, check_step, standby_id};
use drystone_machine::{FeatureLevel, Privilege};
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
        check_step(step, &view.restores, &view.membership).map_err(refuse)
    }

    /// The tenants may have changed since the command made its plan.
    async fn check_switch(&self, step: &pb::RestoreStep, by: &Authority) -> Result<(), Status> {
        let Some(Action::Switch(switch)) = &step.action else { return Ok(()) };

        // An older command restores the users without being asked to, and its plan describes other rules.
        let level = self.proposer.cluster.membership().feature_level();
        if switch.keeps_users == switch.restores_users && level >= FeatureLevel::SAFE_DEFAULTS {
            return Err(Status::failed_precondition(
                "this command is older than the cluster, and would bring back revoked passwords. \
                 Run it again with the members' release of `drystone ctl`",
            ));
        }

        let kept_revision = standby_id(&self.proposer.cluster.view().restores, switch);
        let request = pb::DescribeRestoresRequest {
            kept_revision,
            wants_outline: true,
            ..Default::default()
        };
        let cluster = self.describe(request, by).await?;

        // An earlier attempt may have switched meanwhile.
        let without_sizes = pb::Kept::default();
        let earlier = Earlier::standby(&cluster, &without_sizes);
        match plan(&cluster, &earlier, Some(switch.keeps_users)) {
            Err(refusal) if self.check(step)? => Err(refuse(refusal)),
            _ => Ok(()),
        }
    }

    async fn describe(
        &self,
        request: pb::DescribeRestoresRequest,
        authority: &Authority,
    ) -> Result<pb::RestoresDescription, Status> {
        let cluster = &self.proposer.cluster;
        let level_error = if request.wants_outline {
            require_newest(&self.proposer).await.err().unwrap_or_default()
        } else {
            String::new()
        };
        let feature_level = cluster.membership().feature_level().0;

        let keys = self.proposer.reader.snapshot(authority)?;
        let restores = cluster.view().restores.clone();
        let mut description = pb::RestoresDescription {
            restores: Some(restores.clone()),
            outline: None,
            cluster_id: cluster.id.0,
            history_id: cluster.membership().history().0,
            revision: keys.revision(),
            keys: keys.client_keys() as u64,
            caller: String::from_utf8_lossy(authority.author_with_user(0).name).into_owned(),
        };

        if request.wants_outline {
            let read = self.proposer.reader.take_from_store(authority, move |store| {
                outline(store, &keys, &restores, &request)
            });
            description.outline = Some(pb::Outline { feature_level, level_error, ..read.await? });
        }
        Ok(description)
    }
}

fn refuse(refusal: Refusal) -> Status {
    Status::failed_precondition(refusal.to_string())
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
        Ok(Response::new(self.describe(request, &authority).await?))
    }

    async fn advance_restore(&self, request: Request<pb::RestoreStep>) -> Reply<pb::Restores> {
        let (step, authority) = self.authorize_linearizably(request).await?;
        let cluster = &self.proposer.cluster;
        if step.encoded_len() as u64 > cluster.config.max_request_bytes as u64 + REQUEST_SLACK_BYTES
        {
            return Err(EtcdError::RequestTooLarge.into());
        }

        // What has begun can go on, or be canceled, at any level.
        let begins = matches!(step.action, Some(Action::Begin(_) | Action::Prepare(_)));
        if begins && !matches!(self.check(&step), Ok(false)) {
            require_newest(&self.proposer).await.map_err(Status::failed_precondition)?;
        }

        if self.check(&step)? {
            self.check_switch(&step, &authority).await?;
            let outcome =
                self.proposer.propose(&authority, Command::Restore(Box::new(step.clone()))).await;

            // The state machine has only one error for all refusals.
            if matches!(outcome, Err(EtcdError::NotCapable)) {
                self.check(&step)?;
                return Err(refuse(Refusal::Invalid("user, role, tenant or lease")));
            }
            outcome?;
        }
        Ok(Response::new(cluster.view().restores.clone()))
    }
}
