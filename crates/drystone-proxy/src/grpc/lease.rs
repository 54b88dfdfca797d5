//! Leases: keep-alives of one lease at the same time are sent once.

use super::cache::{Cache, Span};
use super::identity::{Identity, forwarded, relayed};
use super::lease_owners::LeaseOwners;
use super::namespace::Namespace;
use super::upstream::Upstream;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::lease_server::Lease;
use futures::future::{FutureExt as _, Shared};
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::{Request, Response, Status, Streaming, async_trait};

/// Timeout for renewing a lease.
const RENEW_MAX: Duration = Duration::from_secs(10);
/// Renewals of one client that are in progress at the same time.
const RENEWALS_MAX: usize = 64;
/// Leases of one list that are looked up at the same time.
const LOOKUPS_MAX: usize = 16;

type Answer = Result<pb::LeaseKeepAliveResponse, Status>;
type Renewals = HashMap<(Identity, i64), Shared<oneshot::Receiver<Answer>>>;

/// The service.
#[derive(Clone, Debug)]
pub(crate) struct LeaseService {
    upstream: Arc<Upstream>,
    namespace: Namespace,
    owners: Arc<LeaseOwners>,
    cache: Arc<Cache>,
    /// The renewals in progress.
    renewals: Arc<Mutex<Renewals>>,
}

impl LeaseService {
    pub(crate) fn new(
        upstream: Arc<Upstream>,
        namespace: Namespace,
        owners: Arc<LeaseOwners>,
        cache: Arc<Cache>,
    ) -> Self {
        Self { upstream, namespace, owners, cache, renewals: Arc::default() }
    }

    /// Renews a lease, or waits for a renewal that is in progress.
    async fn renew(self, identity: Identity, id: i64) -> Answer {
        let key = (identity, id);
        let renewal = {
            let mut renewals = self.renewals.lock().unwrap_or_else(PoisonError::into_inner);
            renewals.entry(key.clone()).or_insert_with(|| self.start(key)).clone()
        };
        let lost = |_| Err(Status::unavailable("a lease could not be renewed"));
        renewal.await.unwrap_or_else(lost)
    }

    /// The task goes on when the client that began it has gone.
    fn start(&self, key: (Identity, i64)) -> Shared<oneshot::Receiver<Answer>> {
        let (sender, renewal) = oneshot::channel();
        let service = self.clone();
        tokio::spawn(async move {
            let late = |_| Err(Status::unavailable("no server renewed the lease in time"));
            let renewed = tokio::time::timeout(RENEW_MAX, service.renew_once(&key)).await;
            let answer = renewed.unwrap_or_else(late);
            service.renewals.lock().unwrap_or_else(PoisonError::into_inner).remove(&key);
            let _ = sender.send(answer);
        });
        renewal.shared()
    }

    async fn renew_once(&self, (identity, id): &(Identity, i64)) -> Answer {
        let metadata = identity.request(()).into_parts().0;
        if self.owners.is_hidden(&metadata, *id).await? {
            return Ok(pb::LeaseKeepAliveResponse {
                header: Some(Default::default()),
                id: *id,
                ttl: 0,
            });
        }
        let request = pb::LeaseKeepAliveRequest { id: *id };
        let request = identity.request(tokio_stream::once(request));
        let answers = LeaseClient::new(self.upstream.transport()).lease_keep_alive(request).await;
        let answer = answers.map_err(|status| relayed(&status))?.into_inner().message().await;
        let ended = || Status::unavailable("the server ended the stream");
        answer.map_err(|status| relayed(&status))?.ok_or_else(ended)
    }
}

macro_rules! passed {
    ($service:expr, $request:expr, $name:ident) => {{
        let request = forwarded($request);
        let answer = LeaseClient::new($service.upstream.transport()).$name(request).await;
        answer.map_err(|status| relayed(&status))?.into_inner()
    }};
}

#[async_trait]
impl Lease for LeaseService {
    type LeaseKeepAliveStream = BoxStream<'static, Answer>;

    async fn lease_grant(
        &self,
        request: Request<pb::LeaseGrantRequest>,
    ) -> Result<Response<pb::LeaseGrantResponse>, Status> {
        let is_chosen_by_server = request.get_ref().id == 0;
        let answer = passed!(self, request, lease_grant);
        if is_chosen_by_server {
            self.owners.granted(answer.id);
        }
        Ok(Response::new(answer))
    }

    async fn lease_revoke(
        &self,
        request: Request<pb::LeaseRevokeRequest>,
    ) -> Result<Response<pb::LeaseRevokeResponse>, Status> {
        self.owners.may_revoke(request.metadata(), request.get_ref().id).await?;
        let answer = passed!(self, request, lease_revoke);
        // The proxy does not know which keys the lease had.
        self.cache.invalidate([Span::all()]);
        Ok(Response::new(answer))
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let identity = Identity::of(request.metadata());
        let service = self.clone();
        let renew = move |request: Result<pb::LeaseKeepAliveRequest, Status>| {
            let (service, identity) = (service.clone(), identity.clone());
            async move { service.renew(identity, request?.id).await }
        };
        Ok(Response::new(request.into_inner().map(renew).buffered(RENEWALS_MAX).boxed()))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        let is_hidden = self.owners.is_hidden(request.metadata(), request.get_ref().id).await?;
        let mut answer = passed!(self, request, lease_time_to_live);
        if is_hidden {
            (answer.ttl, answer.granted_ttl) = (-1, 0);
        }
        self.namespace.keep_own(&mut answer.keys);
        Ok(Response::new(answer))
    }

    async fn lease_leases(
        &self,
        request: Request<pb::LeaseLeasesRequest>,
    ) -> Result<Response<pb::LeaseLeasesResponse>, Status> {
        let metadata = &request.metadata().clone();
        let mut answer = passed!(self, request, lease_leases);
        let visible = |lease: pb::LeaseStatus| async move {
            let is_hidden = self.owners.is_hidden(metadata, lease.id).await;
            is_hidden.map(|is_hidden| (!is_hidden).then_some(lease))
        };
        let leases = futures::stream::iter(answer.leases).map(visible).buffered(LOOKUPS_MAX);
        answer.leases = leases.try_collect::<Vec<_>>().await?.into_iter().flatten().collect();
        Ok(Response::new(answer))
    }
}
