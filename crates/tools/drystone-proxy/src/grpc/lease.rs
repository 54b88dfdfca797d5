//! Leases: the renewals that have arrived on a stream are sent together.

use super::cache::{Cache, Span};
use super::identity::{Identity, forwarded, message, relayed};
use super::lease_owners::LeaseOwners;
use super::namespace::Namespace;
use super::upstream::Upstream;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::lease_server::Lease;
use drystone_client::raw::Transport;
use futures::stream::{BoxStream, SelectAll, Stream, StreamExt as _, TryStreamExt as _};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming, async_trait};

/// Timeout for the answer to a renewal.
const RENEW_MAX: Duration = Duration::from_secs(10);
/// Renewals that are sent together, and such batches of one stream at the same time.
const RENEWALS_MAX: usize = 4_096;
const BATCHES_MAX: usize = 4;
/// How long a batch waits for its next answer before later batches may overtake it.
const ORDER_WAIT_MAX: Duration = Duration::from_millis(500);
/// Batches of one stream that have been overtaken, and still wait for answers.
const LATE_BATCHES_MAX: usize = 64;
/// Leases of one list that are looked up at the same time.
const LOOKUPS_MAX: usize = 16;

type Answer = Result<pb::LeaseKeepAliveResponse, Status>;

/// The answers to renewals that were sent together.
#[derive(Default)]
struct Batch {
    answers: Vec<Answer>,
    /// Those that did not arrive within [`ORDER_WAIT_MAX`].
    late: Option<BoxStream<'static, Answer>>,
}

/// The service.
#[derive(Clone, Debug)]
pub(crate) struct LeaseService {
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) namespace: Namespace,
    pub(crate) owners: Arc<LeaseOwners>,
    pub(crate) cache: Arc<Cache>,
}

impl LeaseService {
    fn leases(&self) -> LeaseClient<Transport> {
        LeaseClient::new(self.upstream.transport())
    }

    /// Adds an answer for each lease to `batch`, up to the first error.
    async fn renew(
        &self,
        identity: &Identity,
        ids: Vec<i64>,
        batch: &mut Batch,
    ) -> Result<(), Status> {
        let metadata = &identity.request(()).into_parts().0;
        let look_up = |id| async move { (id, in_time(self.owners.is_hidden(metadata, id)).await) };
        let mut lookups = futures::stream::iter(ids).map(look_up).buffered(LOOKUPS_MAX);
        let mut leases = Vec::new();
        let mut outcome = Ok(());
        while outcome.is_ok()
            && let Some((id, is_hidden)) = lookups.next().await
        {
            outcome = is_hidden.map(|is_hidden| leases.push((id, is_hidden)));
        }

        let visible = leases.iter().filter(|(_, is_hidden)| !is_hidden);
        let requests: Vec<_> = visible.map(|&(id, _)| pb::LeaseKeepAliveRequest { id }).collect();
        let mut client = LeaseClient::new(self.upstream.transport().for_renewals());
        let call = client.lease_keep_alive(identity.request(tokio_stream::iter(requests)));
        let mut answers = answer_each(leases, in_time(call).await?.into_inner()).boxed();

        loop {
            match timeout(ORDER_WAIT_MAX, answers.next()).await {
                Ok(Some(answer)) => batch.answers.push(Ok(answer?)),
                Ok(None) => return outcome,
                Err(_) => break,
            }
        }
        batch.late = Some(answers.chain(futures::stream::iter(outcome.err().map(Err))).boxed());
        Ok(())
    }
}

/// Answers for the hidden leases itself, and passes on the member's responses for the others.
fn answer_each(
    leases: Vec<(i64, bool)>,
    mut renewed: Streaming<pb::LeaseKeepAliveResponse>,
) -> impl Stream<Item = Answer> {
    let unknown = |id| pb::LeaseKeepAliveResponse { header: Some(Default::default()), id, ttl: 0 };
    let ended = || Status::unavailable("the server closed the stream");
    async_stream::try_stream! {
        for (id, is_hidden) in leases {
            yield match is_hidden {
                true => unknown(id),
                false => in_time(renewed.message()).await?.ok_or_else(ended)?,
            };
        }
        // A stream that is dropped before its end is reset, and servers limit resets.
        let _ = in_time(renewed.message()).await;
    }
}

/// Keeps the order, except for late answers. A member delays the renewal of a lease that is being revoked, and the
/// client's other leases must not expire behind it.
fn merge(batches: impl Stream<Item = Batch>) -> impl Stream<Item = Answer> {
    async_stream::stream! {
        let mut batches = pin!(batches.fuse());
        let mut late = SelectAll::new();
        loop {
            let answers = tokio::select! {
                Some(batch) = batches.next(), if late.len() < LATE_BATCHES_MAX => {
                    late.extend(batch.late);
                    batch.answers
                }
                answer = late.next(), if !late.is_empty() => Vec::from_iter(answer),
                else => return,
            };
            for answer in answers {
                yield answer;
            }
        }
    }
}

/// One step of a renewal, with its timeout.
async fn in_time<T>(step: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Status::unavailable("no server renewed the lease in time");
    timeout(RENEW_MAX, step).await.map_err(late)?.map_err(|status| relayed(&status))
}

#[async_trait]
impl Lease for LeaseService {
    type LeaseKeepAliveStream = BoxStream<'static, Answer>;

    async fn lease_grant(
        &self,
        request: Request<pb::LeaseGrantRequest>,
    ) -> Result<Response<pb::LeaseGrantResponse>, Status> {
        let is_chosen_by_server = request.get_ref().id == 0;
        let answer = message(self.leases().lease_grant(forwarded(request)).await)?;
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
        let answer = message(self.leases().lease_revoke(forwarded(request)).await)?;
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
        let renew = move |requests: Vec<Result<pb::LeaseKeepAliveRequest, Status>>| {
            let service = service.clone();
            let identity = identity.clone();
            async move {
                let ids = requests.iter().map_while(|it| Some(it.as_ref().ok()?.id)).collect();
                let mut batch = Batch::default();
                let failed = service.renew(&identity, ids, &mut batch).await.err();
                let error = failed.or(requests.into_iter().find_map(Result::err));
                batch.answers.extend(error.map(Err));
                batch
            }
        };
        let batches = request.into_inner().ready_chunks(RENEWALS_MAX);
        Ok(Response::new(merge(batches.map(renew).buffered(BATCHES_MAX)).boxed()))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        let is_hidden = self.owners.is_hidden(request.metadata(), request.get_ref().id).await?;
        let mut answer = message(self.leases().lease_time_to_live(forwarded(request)).await)?;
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
        let mut answer = message(self.leases().lease_leases(forwarded(request)).await)?;
        let visible = |lease: pb::LeaseStatus| async move {
            let is_hidden = self.owners.is_hidden(metadata, lease.id).await;
            is_hidden.map(|is_hidden| (!is_hidden).then_some(lease))
        };
        let leases = futures::stream::iter(answer.leases).map(visible).buffered(LOOKUPS_MAX);
        answer.leases = leases.try_collect::<Vec<_>>().await?.into_iter().flatten().collect();
        Ok(Response::new(answer))
    }
}
