//! The Lease service. Grants and revokes are proposed to the log; the leader keeps the clocks.

mod renewals;

pub(crate) use renewals::{renew, renew_here};

use crate::member::cluster::Cluster;
use crate::member::inputs::ApplyInput;
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::member::settings::settings;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use crate::services::checks::{needs_leader, until_leaderless};
use crate::services::kv::unexpected;
use drystone_access::{Authority, split};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, lease_server::Lease,
};
use drystone_machine::command::Command;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::{Answer, convert};
use drystone_peer::{FetchError, LeaseRefused, PeerUrl};
use drystone_types::LeaseId;
use futures::FutureExt as _;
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
    cluster: Arc<Cluster>,
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
}

impl LeaseService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            reader: services.reader.clone(),
            proposer: services.proposer.clone(),
            authorizer: services.authorizer.clone(),
        }
    }

    /// Renews a lease that this member has granted for the caller, even if its token has expired since.
    pub(super) async fn renew_for(&self, lease: Request<i64>) -> Result<Option<i64>, EtcdError> {
        let (caller, id) = split(lease);
        let authorized =
            self.authorizer.authorize_current(&caller, LeaseKeepAliveRequest { id }).await;
        let id = match authorized {
            Ok(authorized) => authorized.into_parts().0.id,
            // Only the caller tells which lease a tenant means.
            Err(error) if self.cluster.auth().has_tenants() => return Err(error),
            Err(_) => id,
        };
        renew(&self.proposer, LeaseId(id)).await
    }

    /// The leases that the caller may see, as this member has applied them.
    async fn list(&self, authority: &Authority) -> Result<Vec<LeaseId>, EtcdError> {
        if let Some(tenant) = authority.tenant().cloned() {
            let ttls = self.proposer.inspect(authority, move |it| it.leases_of(&tenant)).await?;
            return Ok(ttls.into_keys().map(LeaseId).collect());
        }
        let who = authority.who().cloned();
        self.proposer.ask(authority, |reply| ApplyInput::Leases(who, reply)).await?
    }
}

/// The remaining time of a lease on this member, which must lead.
pub(crate) async fn time_to_live_here(
    proposer: &Proposer,
    request: &LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, EtcdError> {
    proposer.reader.confirm_read().await?;
    // Another member asks a quarantined leader too. It asks again after the hand-over.
    if proposer.cluster.quarantine.get().is_some() {
        return Err(EtcdError::Corrupt);
    }
    let id = LeaseId(request.id);
    let own = Authority::of_this_member();
    let found =
        proposer.ask(&own, |reply| ApplyInput::TimeToLive(id, request.keys, reply)).await??;
    let header = proposer.cluster.header(proposer.cluster.revision());
    Ok(convert::time_to_live_response(header, request.id, found))
}

/// True for errors after which a retry, maybe with another leader, can succeed.
fn may_pass(error: EtcdError) -> bool {
    matches!(error, EtcdError::NotPrimaryLessor | EtcdError::LeaderChanged)
}

async fn time_to_live(
    proposer: &Proposer,
    request: &LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, EtcdError> {
    let cluster = &*proposer.cluster;
    let deadline = Instant::now() + cluster.config.request_timeout();
    loop {
        if proposer.cluster.raft.is_leader() {
            match time_to_live_here(proposer, request).await {
                Err(error) if may_pass(error) => {}
                other => return other,
            }
        } else if let Some(answer) = ask_leader(cluster, |url| async move {
            cluster.fetch.lease_time_to_live(&url, *request).await
        })
        .await
        {
            match answer {
                Ok(mut response) => {
                    response.header = proposer.cluster.header(proposer.cluster.revision());
                    return Ok(response);
                }
                Err(FetchError::Refused(LeaseRefused::NotFound)) => {
                    let header = cluster.header(cluster.revision());
                    return Ok(convert::time_to_live_response(header, request.id, None));
                }
                Err(error) => tracing::debug!(%error, "failed to read a lease; retrying"),
            }
        }
        pause(&proposer.cluster, deadline).await?;
    }
}

async fn pause(cluster: &Cluster, deadline: Instant) -> Result<(), EtcdError> {
    if Instant::now() >= deadline {
        return Err(match cluster.raft.leader() {
            None => EtcdError::NoLeader,
            Some(_) => EtcdError::Timeout,
        });
    }
    tokio::time::sleep(FORWARD_PAUSE).await;
    Ok(())
}

/// `None` without a leader, and as soon as it has changed: a silent one would take the call's whole timeout.
/// `call` may run at several of the leader's URLs at once.
async fn ask_leader<T, F: Future<Output = Result<T, FetchError<LeaseRefused>>>>(
    cluster: &Cluster,
    call: impl Fn(PeerUrl) -> F,
) -> Option<F::Output> {
    let leader = cluster.raft.leader()?;
    // These refusals are answers, and no reason to try another URL.
    let call = |url| {
        call(url).map(|outcome| match outcome {
            Ok(_)
            | Err(FetchError::Refused(LeaseRefused::NotFound | LeaseRefused::ApplyTimeout)) => {
                Ok(outcome)
            }
            Err(error) => Err(error),
        })
    };
    tokio::select! {
        biased;
        answer = cluster.transport.get()?.call(leader, call) => answer.map(Result::flatten),
        true = cluster.raft.leader_becomes(Duration::MAX, |now| now != Some(leader)) => None,
    }
}

#[tonic::async_trait]
impl Lease for LeaseService {
    async fn lease_grant(
        &self,
        request: Request<LeaseGrantRequest>,
    ) -> Result<Response<LeaseGrantResponse>, Status> {
        let (caller, request) = split(request);
        let (mut request, mut authority) =
            self.authorizer.authorize_change(&caller, request).await?;
        // A certificate's common name need not be a user. Such callers may grant leases, as in
        // etcd, but below feature level 3 the state machine accepts grants from users only.
        let auth = self.cluster.auth();
        if authority.who().is_some_and(|who| auth.user(&who.user).is_none()) {
            authority = authority.in_own_name();
        }
        let picked = request.id == 0;
        loop {
            if picked {
                // A tenant gets an id of the usual form, which tells nothing about the ids of others.
                let id = self.proposer.ids.next_lease();
                request.id = authority.tenant().map_or(id, |tenant| tenant.translate_lease(id));
            }
            let level = self.cluster.membership().feature_level();
            let ttl_seconds_min = settings(&self.cluster.config, level).ttl_seconds_min;
            let proposal = Command::LeaseGrant(request, Some(ttl_seconds_min));
            match self.proposer.propose(&authority, proposal).await {
                Ok(Answer::LeaseGrant(mut response)) => {
                    self.cluster.complete(&mut response.header);
                    authority.translate(&mut response)?;
                    return Ok(Response::new(response));
                }
                // The server chose the id, so it retries with another one.
                Err(EtcdError::LeaseExist) if picked => {}
                Err(error) => return Err(error.into()),
                Ok(other) => {
                    return Err(unexpected(&other));
                }
            }
        }
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> Result<Response<LeaseRevokeResponse>, Status> {
        let (caller, request) = split(request);
        let (request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        // An entry cannot name a certificate without a common name. Below feature level 3 it gets the
        // answer for other names that are no users (`Machine::permit_entry`).
        if authority.who().is_some_and(|who| who.user.is_empty())
            && self.cluster.membership().feature_level()
                < drystone_machine::FeatureLevel::ETCD_RULES
        {
            return Err(EtcdError::PermissionDenied.into());
        }
        match self.proposer.propose(&authority, Command::LeaseRevoke(request)).await? {
            Answer::LeaseRevoke(mut response) => {
                self.cluster.complete(&mut response.header);
                Ok(Response::new(response))
            }
            other => Err(unexpected(&other)),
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
        let stream = renewals::serve(self.clone(), caller, requests);
        Ok(Response::new(Box::pin(until_leaderless(
            self.cluster.clone(),
            needs_leader,
            |_| false,
            stream,
        ))))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        let (caller, request) = split(request);
        let authorize = || self.authorizer.authorize_current(&caller, request);
        let (mut request, mut authority) = authorize().await?.into_parts();
        let mut response = time_to_live(&self.proposer, &request).await?;
        if response.ttl < 0 && self.authorizer.has_missed_tenant(&authority).await {
            (request, authority) = authorize().await?.into_parts();
            response = time_to_live(&self.proposer, &request).await?;
        }

        if let Some(tenant) = authority.tenant().cloned() {
            // This member then knows whose the lease is, unless that has ended meanwhile.
            self.reader.confirm_read().await?;
            let id = LeaseId(request.id);
            if !self.proposer.inspect(&authority, move |it| it.is_lease_of(&tenant, id)).await? {
                response = convert::time_to_live_response(response.header, request.id, None);
            }
        }
        if request.keys && authority.who().is_some() {
            // The keys are the leader's. So catch up with it before checking permissions for them.
            self.reader.confirm_read().await?;
            self.authorizer.allow_keys(&authority, &request, &response.keys)?;
        }
        authority.translate(&mut response)?;
        Ok(Response::new(response))
    }

    async fn lease_leases(
        &self,
        request: Request<LeaseLeasesRequest>,
    ) -> Result<Response<LeaseLeasesResponse>, Status> {
        let (caller, request) = split(request);
        let authorize = || self.authorizer.authorize_current(&caller, request);
        let (_, authority) = authorize().await?.into_parts();
        let mut leases = self.list(&authority).await;
        // Checked afterwards, because the tenant may be applied meanwhile. An empty list reveals nothing.
        let is_empty = leases.as_ref().is_ok_and(Vec::is_empty);
        if !is_empty && self.authorizer.has_missed_tenant(&authority).await {
            let (_, authority) = authorize().await?.into_parts();
            leases = self.list(&authority).await;
        }

        Ok(Response::new(LeaseLeasesResponse {
            header: self.cluster.header(self.cluster.revision()),
            leases: leases?.into_iter().map(|id| LeaseStatus { id: id.0 }).collect(),
        }))
    }
}
