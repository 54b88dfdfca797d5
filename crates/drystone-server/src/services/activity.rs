//! The Activity service: this member's clock, its last hour, and its audit trail.

use crate::member::cluster::Cluster;
use crate::member::times::Times;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use crate::services::slots::{Eviction, Slots};
use drystone_access::tokens::password_tag;
use drystone_api::activitypb::{self as pb, activity_server::Activity};
use drystone_api::errors::EtcdError;
use drystone_audit::{AuditLog, OPERATIONS};
use drystone_auth::Need;
use drystone_machine::tenancy::Tenant;
use drystone_observability::calls::Sampler;
use futures::stream::BoxStream;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

const REVISIONS_MAX: usize = 1_000;
const NEWEST_LINES_MAX: u32 = 10_000;
const OPERATIONS_MAX: usize = 100;
/// Searches of the audit trail that read at the same time. They take turns, a page each.
const READING_SEARCHES_MAX: usize = 2;
/// Each has its files open. Others wait until one ends.
const OPEN_SEARCHES_MAX: usize = 16;

type Answer<T> = Result<Response<T>, Status>;

/// Serves `activitypb.Activity`.
#[derive(Clone, Debug)]
pub(crate) struct ActivityService {
    cluster: Arc<Cluster>,
    authorizer: Arc<Authorizer>,
    sampler: Arc<Sampler>,
    audit: Option<Arc<AuditLog>>,
    open_searches: Arc<Slots>,
    pub(crate) reading_searches: Arc<Semaphore>,
}

impl ActivityService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            authorizer: services.authorizer.clone(),
            sampler: services.observers.sampler.clone(),
            audit: services.audit.clone(),
            open_searches: Slots::new("audit log searches", OPEN_SEARCHES_MAX),
            reading_searches: Arc::new(Semaphore::new(READING_SEARCHES_MAX)),
        }
    }
}

async fn read_trail<T: Send + 'static>(
    read: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let outcome = tokio::task::spawn_blocking(read).await.or(Err(EtcdError::Stopped))?;
    outcome.map_err(|error| Status::internal(format!("cannot read the audit log: {error}")))
}

#[tonic::async_trait]
impl Activity for ActivityService {
    async fn identify(
        &self,
        request: Request<pb::IdentifyRequest>,
    ) -> Answer<pb::IdentifyResponse> {
        let (_, authority) = self.authorizer.authorize_request(request).await?;
        let tenant = authority.tenant().map_or(0, |it| Tenant::public_id(it.id).cast_unsigned());
        let history_id = self.cluster.membership().history().0;

        let auth = self.cluster.auth();
        let is_root = auth.decide(authority.who(), &[Need::Root]).is_ok();
        let restricted_user =
            authority.who().filter(|_| !is_root).map(|who| who.user.clone()).unwrap_or_default();
        let user = authority.who().and_then(|who| auth.user(&who.user));
        let tag = user.map(|user| password_tag(user.password_hash()).into_owned());
        Ok(Response::new(pb::IdentifyResponse {
            time_ms: Times::now_ms(),
            history_id,
            tenant,
            restricted_user,
            password_tag: if auth.is_enabled() { tag } else { Some(String::new()) },
        }))
    }

    async fn recent(&self, request: Request<pb::RecentRequest>) -> Answer<pb::RecentResponse> {
        let with_top_calls = self.authorizer.authorize_request(request).await?.0.with_top_calls;
        Ok(Response::new(crate::member::recent::until_now(
            &self.cluster,
            &self.sampler,
            with_top_calls,
        )))
    }

    async fn authors(&self, request: Request<pb::AuthorsRequest>) -> Answer<pb::AuthorsResponse> {
        let (pb::AuthorsRequest { revisions }, authority) =
            self.authorizer.authorize_request(request).await?;
        if revisions.len() > REVISIONS_MAX {
            return Err(Status::invalid_argument(format!(
                "too many revisions: request at most {REVISIONS_MAX}"
            )));
        }
        let Some(audit) = self.audit.clone() else { return Ok(Response::new(Default::default())) };
        let _turn = self.reading_searches.acquire().await.or(Err(EtcdError::Stopped))?;
        let authors = read_trail(move || audit.authors(revisions.into_iter().collect())).await?;
        authority.holds(&self.cluster.auth())?;
        Ok(Response::new(pb::AuthorsResponse { authors }))
    }

    type AuditStream = BoxStream<'static, Result<pb::AuditPage, Status>>;

    async fn audit(&self, request: Request<pb::AuditRequest>) -> Answer<Self::AuditStream> {
        let (request, authority) = self.authorizer.authorize_request(request).await?;
        if request.newest > NEWEST_LINES_MAX || request.operations.len() > OPERATIONS_MAX {
            return Err(Status::invalid_argument(format!(
                "request at most {NEWEST_LINES_MAX} lines and {OPERATIONS_MAX} operations"
            )));
        }
        if let Some(name) = request.operations.iter().find(|it| !OPERATIONS.contains(&it.as_str()))
        {
            let name: String = name.chars().take(40).collect();
            return Err(Status::invalid_argument(format!(
                "unknown operation {name:?}. Choose from {}",
                OPERATIONS.join(", ")
            )));
        }
        let audit = self.audit.clone().ok_or_else(|| {
            Status::failed_precondition("--audit-log-path is not set on this member")
        })?;

        let open = self.open_searches.acquire().await?;
        let mut search = read_trail(move || audit.search(&request)).await?;

        // Pages are read only as fast as the client takes them.
        let Self { cluster, reading_searches, .. } = self.clone();
        let pages = async_stream::try_stream! {
            loop {
                let turn = reading_searches.acquire().await.or(Err(EtcdError::Stopped))?;
                let (page, rest) = read_trail(move || Ok((search.next_page()?, search))).await?;
                drop(turn);
                authority.holds(&cluster.auth())?;

                search = rest;
                let Some(page) = page else { break };
                yield page;
            }
        };
        Ok(Response::new(Box::pin(open.relay(Eviction::WhenOthersWait, pages))))
    }
}
