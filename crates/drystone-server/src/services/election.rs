//! The Election service: a lock whose key has a value set by its holder.

use crate::member::cluster::Cluster;
use crate::range::paged::streamed;
use crate::services::Services;
use crate::services::checks::{REQUIRE_LEADER, needs_leader, until_leaderless};
use crate::services::recipe::{
    CallerGone, Recipe, Recipes, delete, made_at, op, queue, run_to_completion, unknown,
};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::{PutRequest, ResponseHeader, TxnRequest, TxnResponse};
use drystone_api::frames::framed;
use drystone_api::mvccpb::{KeyValue, event::EventType};
use drystone_api::v3electionpb::election_server::Election;
use drystone_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use prost::Message as _;
use std::sync::Arc;
use tokio_stream::{Empty, Stream};
use tonic::{Request, Response, Status};

/// Serves `v3electionpb.Election`.
#[derive(Clone, Debug)]
pub(crate) struct ElectionService {
    cluster: Arc<Cluster>,
    recipes: Recipes,
}

impl ElectionService {
    pub(crate) fn new(services: &Services) -> Self {
        Self { recipes: Recipes::new(services), cluster: services.cluster.clone() }
    }
}

/// Enters the election and waits to win it, until the caller cancels.
async fn campaign(
    recipe: Recipe,
    request: CampaignRequest,
    gone: CallerGone,
) -> Result<CampaignResponse, Status> {
    let queue = queue(&request.name);
    let session = recipe.session(request.lease).await?;
    let claim = recipe.enter(&queue, session, request.value.clone()).await?;
    let leader = LeaderKey {
        name: request.name,
        key: claim.key.clone(),
        rev: claim.revision,
        lease: session.lease,
    };
    let value = claim.present.as_ref().map_or(&request.value, |present| &present.value);
    if *value != request.value
        && let Err(error) = proclaim(&recipe, &leader, session.lease, request.value).await
    {
        recipe.leave(&claim).await;
        return Err(error);
    }
    if claim.first.as_ref().is_some_and(|first| first.create_revision < claim.revision) {
        recipe.wait(&queue, &claim, gone).await?;
    } else {
        recipe.leave_if(gone, &claim).await;
    }
    // The header is that of the transaction that entered the election, as in etcd.
    Ok(CampaignResponse { header: claim.answer.header, leader: Some(leader) })
}

/// Changes the leader's value. Fails if it is not the leader any more.
async fn proclaim(
    recipe: &Recipe,
    leader: &LeaderKey,
    lease: i64,
    value: Bytes,
) -> Result<TxnResponse, Status> {
    let put = PutRequest { key: leader.key.clone(), value, lease, ..Default::default() };
    let answer = recipe
        .txn(TxnRequest {
            compare: vec![made_at(&leader.key, leader.rev)],
            success: vec![op(Op::RequestPut(put))],
            failure: Vec::new(),
        })
        .await?;
    if answer.succeeded { Ok(answer) } else { Err(EtcdError::ElectionNotLeader.into()) }
}

/// Streams the current leader, its new values, and all later leaders. If changes are faster than
/// the client reads, some values are skipped, but not the latest.
fn observe(
    recipe: Recipe,
    cluster: Arc<Cluster>,
    name: Bytes,
) -> impl Stream<Item = Result<LeaderResponse, Status>> + Send {
    async_stream::try_stream! {
        let queue = queue(&name);
        loop {
            let (kv, at) = present(&recipe, &queue).await.map_err(unknown)?;
            // A slice would keep the value in memory.
            let key = Bytes::copy_from_slice(&kv.key);
            yield LeaderResponse { header: cluster.header(at), kv: Some(kv) };
            let mut events =
                recipe.watch(key, Bytes::new(), at + 1).await.map_err(unknown)?;
            'leads: while let Some(batch) = events.next().await.map_err(unknown)? {
                for event in batch.events {
                    if event.r#type() == EventType::Delete {
                        break 'leads;
                    }
                    yield LeaderResponse { header: cluster.header(batch.revision), kv: event.kv };
                }
            }
        }
    }
}

/// The current leader and the revision of the read. Waits if there is none.
async fn present(recipe: &Recipe, queue: &Bytes) -> Result<(KeyValue, i64), Status> {
    loop {
        let found = recipe.first(queue).await?;
        let at = found.header.map_or(0, |header| header.revision);
        if let Some(leader) = found.kvs.into_iter().next() {
            return Ok((leader, at));
        }
        let mut events = recipe.watch_queue(queue, at + 1).await?;
        while let Some(batch) = events.next().await? {
            let put = batch.events.into_iter().find(|event| event.r#type() == EventType::Put);
            if let Some(kv) = put.and_then(|event| event.kv) {
                let at = kv.mod_revision;
                return Ok((kv, at));
            }
        }
    }
}

/// The leader key of a request.
fn of(leader: Option<LeaderKey>) -> Result<LeaderKey, Status> {
    leader.ok_or_else(|| EtcdError::ElectionLeaderMissing.into())
}

#[tonic::async_trait]
impl Election for ElectionService {
    async fn campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<Response<CampaignResponse>, Status> {
        let (recipe, request) = self.recipes.of(request);
        run_to_completion(|gone| campaign(recipe, request, gone)).await.map(Response::new)
    }

    async fn proclaim(
        &self,
        request: Request<ProclaimRequest>,
    ) -> Result<Response<ProclaimResponse>, Status> {
        let (recipe, request) = self.recipes.of(request);
        let leader = of(request.leader)?;
        let session = recipe.session(leader.lease).await.map_err(unknown)?;
        let answer = proclaim(&recipe, &leader, session.lease, request.value).await;
        let header = answer.map_err(unknown)?.header;
        Ok(Response::new(ProclaimResponse { header }))
    }

    async fn leader(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<LeaderResponse>, Status> {
        let (recipe, request) = self.recipes.of(request);
        let found = recipe.first(&queue(&request.name)).await.map_err(unknown)?;
        let Some(kv) = found.kvs.into_iter().next() else {
            return Err(EtcdError::ElectionNoLeader.into());
        };
        let header: Option<ResponseHeader> = found.header;
        Ok(Response::new(LeaderResponse { header, kv: Some(kv) }))
    }

    type ObserveStream = Empty<Result<LeaderResponse, Status>>;

    async fn observe(
        &self,
        mut request: Request<LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let needs_leader = needs_leader(request.metadata().as_ref());
        // The inner watch must not check too: its error would be returned as UNKNOWN.
        request.metadata_mut().remove(REQUIRE_LEADER);
        let (recipe, request) = self.recipes.of(request);
        let leaders = observe(recipe, self.cluster.clone(), request.name);
        // tonic would keep a buffer of the largest value for as long as the stream is open.
        let leaders =
            until_leaderless(self.cluster.clone(), needs_leader, Cluster::is_left_behind, leaders);
        Ok(streamed(leaders, |leader| Ok([framed(&leader.encode_to_vec())])))
    }

    async fn resign(
        &self,
        request: Request<ResignRequest>,
    ) -> Result<Response<ResignResponse>, Status> {
        let (recipe, request) = self.recipes.of(request);
        let leader = of(request.leader)?;
        let resigned = recipe
            .txn(TxnRequest {
                compare: vec![made_at(&leader.key, leader.rev)],
                success: vec![op(Op::RequestDeleteRange(delete(&leader.key)))],
                failure: Vec::new(),
            })
            .await
            .map_err(unknown)?;
        Ok(Response::new(ResignResponse { header: resigned.header }))
    }
}
