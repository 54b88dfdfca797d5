//! The Activity service: this member's clock, its last hour, and who made a revision.

use crate::member::cluster::Cluster;
use crate::member::times::Times;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use drystone_api::activitypb::{self as pb, activity_server::Activity};
use drystone_api::errors::EtcdError;
use drystone_audit::AuditLog;
use sha2::{Digest as _, Sha256};
use std::sync::Arc;
use tonic::{Request, Response, Status};

const REVISIONS_MAX: usize = 1_000;

type Answer<T> = Result<Response<T>, Status>;

/// Serves `activitypb.Activity`.
#[derive(Clone, Debug)]
pub(crate) struct ActivityService {
    cluster: Arc<Cluster>,
    authorizer: Arc<Authorizer>,
    audit: Option<Arc<AuditLog>>,
}

impl ActivityService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            authorizer: services.authorizer.clone(),
            audit: services.audit.clone(),
        }
    }
}

#[tonic::async_trait]
impl Activity for ActivityService {
    async fn identify(
        &self,
        request: Request<pb::IdentifyRequest>,
    ) -> Answer<pb::IdentifyResponse> {
        let (_, authority) = self.authorizer.authorize_request(request).await?;
        // With the id itself, a tenant could choose the ids that its leases have in the store.
        let hash = authority.tenant().map(|tenant| Sha256::digest(tenant.id.to_le_bytes()));
        let tenant = hash.map_or(0, |hash| u64::from_le_bytes(hash.as_chunks().0[0]).max(1));
        let history_id = self.cluster.membership().history().0;
        Ok(Response::new(pb::IdentifyResponse { time_ms: Times::now_ms(), history_id, tenant }))
    }

    async fn recent(&self, request: Request<pb::RecentRequest>) -> Answer<pb::RecentResponse> {
        self.authorizer.authorize_request(request).await?;
        Ok(Response::new(crate::member::recent::until_now(&self.cluster)))
    }

    async fn authors(&self, request: Request<pb::AuthorsRequest>) -> Answer<pb::AuthorsResponse> {
        let revisions = self.authorizer.authorize_request(request).await?.0.revisions;
        if revisions.len() > REVISIONS_MAX {
            return Err(Status::invalid_argument(format!(
                "give at most {REVISIONS_MAX} revisions"
            )));
        }
        let Some(audit) = self.audit.clone() else { return Ok(Response::new(Default::default())) };
        let search =
            tokio::task::spawn_blocking(move || audit.authors(revisions.into_iter().collect()));
        match search.await.or(Err(EtcdError::Stopped))? {
            Ok(authors) => Ok(Response::new(pb::AuthorsResponse { authors })),
            Err(error) => Err(Status::internal(format!("cannot read the audit trail: {error}"))),
        }
    }
}
