//! The Lease service. Grants and revokes are proposed to the log; the leader keeps the clocks.

mod renewals;

pub(crate) use renewals::{renew, renew_here};

use crate::member::access::{Authority, split};
use crate::member::handles::ClusterView;
use crate::member::inputs::ApplyInput;
use crate::member::shared::Shared;
use crate::services::checks::{needs_leader, while_led};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    InternalRaftRequest, LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest,
    LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest,
    LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    lease_server::Lease,
};
use drystone_machine::Answer;
use drystone_peer::{FetchError, LeaseRefused, PeerUrl};
use drystone_types::LeaseId;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

/// How long a follower waits before it asks the leader again (etcd: 50 ms).
const FORWARD_PAUSE: Duration = Duration::from_millis(50);

/// Serves `etcdserverpb.Lease`.
#[derive(Clone, Debug)]
pub(crate) struct LeaseService {
    shared: Arc<Shared>,
}

impl LeaseService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }
}

/// The remaining time of a lease on this member, which must lead.
pub(crate) async fn time_to_live_here(
    shared: &Shared,
    request: &LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, EtcdError> {
    shared.confirm_read().await?;
    let id = LeaseId(request.id);
    let own = Authority::of_this_member();
    let found = shared.ask(&own, |reply| ApplyInput::TimeToLive(id, request.keys, reply)).await??;
    let header = shared.header(shared.revision());
    Ok(match found {
        Some(found) => LeaseTimeToLiveResponse {
            header,
            id: request.id,
            ttl: found.remaining_seconds,
            granted_ttl: found.granted_seconds,
            keys: found.keys,
        },
        None => LeaseTimeToLiveResponse { header, id: request.id, ttl: -1, ..Default::default() },
    })
}

fn leads(shared: &Shared) -> bool {
    shared.status.is_leader.load(std::sync::atomic::Ordering::Acquire)
}

/// True for errors after which a retry, maybe with another leader, can succeed.
fn may_pass(error: EtcdError) -> bool {
    matches!(error, EtcdError::NotPrimaryLessor | EtcdError::LeaderChanged)
}

async fn time_to_live(
    shared: &Shared,
    request: &LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, EtcdError> {
    let deadline = Instant::now() + shared.config.request_timeout();
    loop {
        if leads(shared) {
            match time_to_live_here(shared, request).await {
                Err(error) if may_pass(error) => {}
                other => return other,
            }
        } else if let Some(url) = leader_url(shared) {
            match shared.fetch.lease_time_to_live(&url, *request).await {
                Ok(mut response) => {
                    response.header = shared.header(shared.revision());
                    return Ok(response);
                }
                Err(FetchError::Refused(LeaseRefused::NotFound)) => {
                    return Ok(LeaseTimeToLiveResponse {
                        header: shared.header(shared.revision()),
                        id: request.id,
                        ttl: -1,
                        ..Default::default()
                    });
                }
                Err(error) => tracing::debug!(%error, "failed to read a lease; retrying"),
            }
        }
        pause(shared, deadline).await?;
    }
}

async fn pause(shared: &Shared, deadline: Instant) -> Result<(), EtcdError> {
    if Instant::now() >= deadline {
        return Err(match shared.status.leader() {
            None => EtcdError::NoLeader,
            Some(_) => EtcdError::Timeout,
        });
    }
    tokio::time::sleep(FORWARD_PAUSE).await;
    Ok(())
}

fn leader_url(shared: &Shared) -> Option<PeerUrl> {
    let leader = shared.status.leader()?;
    let membership = shared.view.read().membership.clone();
    membership.member(leader)?.peer_urls.iter().find_map(|url| url.parse().ok())
}

#[tonic::async_trait]
impl Lease for LeaseService {
    async fn lease_grant(
        &self,
        request: Request<LeaseGrantRequest>,
    ) -> Result<Response<LeaseGrantResponse>, Status> {
        let (caller, request) = split(request);
        let authorized = self.shared.authorize_change(&caller, request).await?;
        let (mut request, mut authority) = authorized.into_parts();
        // A certificate's common name need not be a user. Such callers may grant leases, as in
        // etcd, but the state machine accepts grants from users only (`Machine::permit_lease`).
        let auth = self.shared.auth();
        if authority.who().is_some_and(|who| auth.user(&who.user).is_none()) {
            authority = authority.in_own_name();
        }
        let picked = request.id == 0;
        loop {
            if picked {
                request.id = self.shared.ids.next_lease();
            }
            let proposal = InternalRaftRequest { lease_grant: Some(request), ..Default::default() };
            match self.shared.propose(&authority, proposal).await {
                Ok(Answer::LeaseGrant(mut response)) => {
                    self.shared.complete(&mut response.header);
                    return Ok(Response::new(response));
                }
                // The server chose the id, so it retries with another one.
                Err(EtcdError::LeaseExist) if picked => {}
                Err(error) => return Err(error.into()),
                Ok(other) => {
                    return Err(Status::internal(format!(
                        "unexpected result of a grant: {other:?}"
                    )));
                }
            }
        }
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> Result<Response<LeaseRevokeResponse>, Status> {
        let (caller, request) = split(request);
        let authorized = self.shared.authorize_change(&caller, request).await?;
        let (request, authority) = authorized.into_parts();
        // An entry cannot name a certificate without a common name. It gets the answer that the state
        // machine gives to other names that are no users (`Machine::permit_lease`).
        if authority.who().is_some_and(|who| who.user.is_empty()) {
            return Err(EtcdError::PermissionDenied.into());
        }
        let proposal = InternalRaftRequest { lease_revoke: Some(request), ..Default::default() };
        match self.shared.propose(&authority, proposal).await? {
            Answer::LeaseRevoke(mut response) => {
                self.shared.complete(&mut response.header);
                Ok(Response::new(response))
            }
            other => Err(Status::internal(format!("unexpected result of a revoke: {other:?}"))),
        }
    }

    type LeaseKeepAliveStream =
        Pin<Box<dyn Stream<Item = Result<LeaseKeepAliveResponse, Status>> + Send>>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let needs_leader = needs_leader(request.metadata().as_ref());
        let (caller, requests) = split(request);
        let stream = renewals::serve(self.shared.clone(), caller, requests);
        Ok(Response::new(Box::pin(while_led(ClusterView::new(&self.shared), needs_leader, stream))))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        let (caller, request) = split(request);
        let shared = &self.shared;
        let (request, authority) = shared.authorize(&caller, request).await?.into_parts();
        let response = time_to_live(shared, &request).await?;
        if request.keys && authority.who().is_some() {
            // The keys are the leader's. So catch up with it before checking permissions for them.
            shared.confirm_read().await?;
            shared.allow_keys(&authority, &request, &response.keys)?;
        }
        Ok(Response::new(response))
    }

    async fn lease_leases(
        &self,
        request: Request<LeaseLeasesRequest>,
    ) -> Result<Response<LeaseLeasesResponse>, Status> {
        let (caller, request) = split(request);
        let (_, authority) = self.shared.authorize(&caller, request).await?.into_parts();
        let who = authority.who().cloned();
        let leases = self.shared.ask(&authority, |reply| ApplyInput::Leases(who, reply)).await??;
        Ok(Response::new(LeaseLeasesResponse {
            header: self.shared.header(self.shared.revision()),
            leases: leases.into_iter().map(|id| LeaseStatus { id: id.0 }).collect(),
        }))
    }
}
