//! The common part of locks and elections: a queue of keys, ordered by their create revisions.
//!
//! These are the recipes of etcd's client library, run inside the server with the same keys. So
//! clients of these services and clients that run the recipes themselves exclude each other. All
//! inner calls use the caller's credentials and permissions.

use crate::range::paged::into_message;
use crate::services::Services;
use crate::services::kv::KvService;
use crate::services::lease::LeaseService;
use crate::services::watch::WatchService;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::lease_server::Lease as _;
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::response_op::Response as OpAnswer;
use drystone_api::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest,
    RangeResponse, RequestOp, TxnRequest, TxnResponse, WatchCreateRequest, WatchRequest,
    watch_request::RequestUnion,
};
use drystone_api::mvccpb::{Event, KeyValue, event::EventType};
use drystone_api::raw::{self, kv_server::Kv as _};
use drystone_limits::memory::Reservation;
use prost::Message as _;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio_stream::StreamExt as _;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Status};

/// Lifetime in seconds of the lease for a caller without one (etcd's).
const SESSION_TTL_SECONDS: i64 = 60;
/// How often that lease is renewed while its caller waits.
const SESSION_RENEWAL: Duration = Duration::from_secs(20);

/// Makes a [`Recipe`] for each caller.
#[derive(Clone, Debug)]
pub(crate) struct Recipes {
    kv: KvService,
    lease: LeaseService,
    watch: WatchService,
}

impl Recipes {
    pub(crate) fn new(services: &Services) -> Self {
        let kv = KvService::new(services);
        let lease = LeaseService::new(services);
        Self { kv, lease, watch: WatchService::new(services) }
    }

    /// A recipe with the credentials of a request, and the request's message.
    pub(crate) fn of<T>(&self, request: Request<T>) -> (Recipe, T) {
        let (metadata, extensions, message) = request.into_parts();
        (Recipe { services: self.clone(), metadata, extensions }, message)
    }
}

/// The inner calls of a recipe, with the caller's credentials.
#[derive(Clone, Debug)]
pub(crate) struct Recipe {
    services: Recipes,
    metadata: MetadataMap,
    extensions: Extensions,
}

/// The lease that a caller's key is attached to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    pub(crate) lease: i64,
    /// Granted here, so it must be renewed here while the caller waits.
    ours: bool,
}

/// A caller's key in the queue.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) session: Session,
    pub(crate) key: Bytes,
    /// The create revision of the key: its position in the queue.
    pub(crate) revision: i64,
    /// The existing key, if the caller was in the queue already.
    pub(crate) present: Option<KeyValue>,
    /// The oldest key of the queue, without its value.
    pub(crate) first: Option<KeyValue>,
    pub(crate) answer: TxnResponse,
}

/// Completes when the caller has cancelled its call.
pub(crate) type CallerGone = oneshot::Receiver<()>;

/// Runs a recipe to completion even if its caller cancels, so that it can remove its key from the
/// queue. Errors are returned as UNKNOWN with their text, as in etcd.
pub(crate) async fn run_to_completion<T, F>(
    program: impl FnOnce(CallerGone) -> F,
) -> Result<T, Status>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Status>> + Send + 'static,
{
    let (here, gone) = oneshot::channel();
    let ended = tokio::spawn(program(gone)).await;
    drop(here);
    ended.map_err(|_| Status::from(EtcdError::Stopped))?.map_err(unknown)
}

/// Converts the error of an inner call for the caller of a recipe.
pub(crate) fn unknown(status: Status) -> Status {
    // This stays UNAVAILABLE, so that the client tries again where its tenant is now.
    if status.message() == EtcdError::TenantElsewhere.message() {
        return status;
    }
    Status::unknown(status.message())
}

/// The prefix of all keys of a lock or an election.
pub(crate) fn queue(name: &[u8]) -> Bytes {
    [name, b"/"].concat().into()
}

/// The key of a lease in a queue. As in etcd the lease is a signed hexadecimal number.
fn own_key(queue: &[u8], lease: i64) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    [queue, format!("{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into()
}

/// A range over all keys of a queue. `0` is the byte after `/`.
fn whole(queue: &Bytes) -> RangeRequest {
    let mut end = queue.to_vec();
    end.pop();
    end.push(b'0');
    RangeRequest { key: queue.clone(), range_end: end.into(), ..Default::default() }
}

/// The oldest key of a queue.
fn first(queue: &Bytes) -> RangeRequest {
    RangeRequest {
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        limit: 1,
        ..whole(queue)
    }
}

/// True if the key's create revision is `revision`; 0 means that it does not exist.
pub(crate) fn made_at(key: &Bytes, revision: i64) -> Compare {
    Compare {
        key: key.clone(),
        target: CompareTarget::Create.into(),
        result: CompareResult::Equal.into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

pub(crate) fn op(op: Op) -> RequestOp {
    RequestOp { request: Some(op) }
}

pub(crate) fn delete(key: &Bytes) -> DeleteRangeRequest {
    DeleteRangeRequest { key: key.clone(), ..Default::default() }
}

/// Decodes the response of an inner call. It is small.
fn plain<R, T: TryFrom<R, Error = prost::DecodeError>>(raw: R) -> Result<T, Status> {
    T::try_from(raw).map_err(|error| Status::internal(error.to_string()))
}

fn pairs(answer: &TxnResponse, op: usize) -> &[KeyValue] {
    match answer.responses.get(op).and_then(|op| op.response.as_ref()) {
        Some(OpAnswer::ResponseRange(range)) => &range.kvs,
        _ => &[],
    }
}

impl Recipe {
    fn asks<T>(&self, message: T) -> Request<T> {
        // The previous response is not sent to the client, and this call may now wait for any time.
        self.extensions.get::<Arc<Reservation>>().inspect(|memory| memory.expect_nothing());
        Request::from_parts(self.metadata.clone(), self.extensions.clone(), message)
    }

    pub(crate) async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Status> {
        plain(into_message(self.services.kv.txn(self.asks(request)).await?).await?)
    }

    /// Repeats a read that a change of leader interrupted. The caller would get that error as
    /// UNKNOWN, which clients do not retry.
    pub(crate) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Status> {
        loop {
            match self.services.kv.range(self.asks(request.clone())).await {
                Err(error) if error.message() == EtcdError::LeaderChanged.message() => {}
                answer => return plain(into_message(answer?).await?),
            }
        }
    }

    pub(crate) async fn delete(
        &self,
        request: DeleteRangeRequest,
    ) -> Result<raw::DeleteRangeResponse, Status> {
        into_message(self.services.kv.delete_range(self.asks(request)).await?).await
    }

    /// The oldest key of a queue: the holder of the lock, or the leader.
    pub(crate) async fn first(&self, queue: &Bytes) -> Result<RangeResponse, Status> {
        self.range(first(queue)).await
    }

    /// The caller's lease, or a new one.
    pub(crate) async fn session(&self, lease: i64) -> Result<Session, Status> {
        if lease != 0 {
            return Ok(Session { lease, ours: false });
        }
        let grant = self.asks(LeaseGrantRequest { ttl: SESSION_TTL_SECONDS, id: 0 });
        let granted = self.services.lease.lease_grant(grant).await?;
        Ok(Session { lease: granted.into_inner().id, ours: true })
    }

    /// Enters a queue, or finds the position that this lease has in it already.
    pub(crate) async fn enter(
        &self,
        queue: &Bytes,
        session: Session,
        value: Bytes,
    ) -> Result<Claim, Status> {
        let key = own_key(queue, session.lease);
        let lease = session.lease;
        let put = PutRequest { key: key.clone(), value, lease, ..Default::default() };
        let own = RangeRequest { key: key.clone(), ..Default::default() };
        // A waiter must not keep the values of others in memory.
        let oldest = || op(Op::RequestRange(RangeRequest { keys_only: true, ..first(queue) }));
        let answer = self
            .txn(TxnRequest {
                compare: vec![made_at(&key, 0)],
                success: vec![op(Op::RequestPut(put)), oldest()],
                failure: vec![op(Op::RequestRange(own)), oldest()],
            })
            .await?;
        let present = pairs(&answer, 0).first().cloned();
        let entered = answer.header.map_or(0, |header| header.revision);
        let revision = present.as_ref().map_or(entered, |own| own.create_revision);
        let first = pairs(&answer, 1).first().cloned();
        Ok(Claim { session, key, revision, present, first, answer })
    }

    /// Waits until the claim is the oldest in the queue. Leaves the queue on failure or if the
    /// caller cancels.
    pub(crate) async fn wait(
        &self,
        queue: &Bytes,
        claim: &Claim,
        gone: CallerGone,
    ) -> Result<(), Status> {
        let done = tokio::select! {
            done = self.wait_for_older(queue, claim.revision - 1) => done,
            lost = self.keep(claim.session) => Err(lost.into()),
            _ = gone => Err(Status::cancelled("the client canceled the request")),
        };
        if done.is_err() {
            self.leave(claim).await;
        }
        done
    }

    /// Leaves a queue that was just entered, if the caller has cancelled meanwhile.
    pub(crate) async fn leave_if(&self, mut gone: CallerGone, claim: &Claim) {
        let here = matches!(gone.try_recv(), Err(TryRecvError::Empty));
        if !here && claim.present.is_none() {
            self.leave(claim).await;
        }
    }

    /// Leaves a queue. If that fails, the key is removed when its lease expires.
    pub(crate) async fn leave(&self, claim: &Claim) {
        if claim.session.ours {
            let revoke = self.asks(LeaseRevokeRequest { id: claim.session.lease });
            let revoked = self.services.lease.lease_revoke(revoke).await;
            if let Err(error) = revoked {
                tracing::debug!(%error, "failed to revoke the lease of a canceled lock or election");
            }
            return;
        }
        let request = TxnRequest {
            compare: vec![made_at(&claim.key, claim.revision)],
            success: vec![op(Op::RequestDeleteRange(delete(&claim.key)))],
            failure: Vec::new(),
        };
        if let Err(error) = self.txn(request).await {
            tracing::debug!(%error, "failed to delete the key of a canceled lock or election");
        }
    }

    async fn wait_for_older(&self, queue: &Bytes, made_max: i64) -> Result<(), Status> {
        loop {
            let youngest_older = RangeRequest {
                sort_target: SortTarget::Create.into(),
                sort_order: SortOrder::Descend.into(),
                limit: 1,
                max_create_revision: made_max,
                keys_only: true,
                ..whole(queue)
            };
            let older = self.range(youngest_older).await?;
            let Some(before) = older.kvs.into_iter().next() else { return Ok(()) };
            let from = older.header.map_or(0, |header| header.revision);
            self.wait_for_delete(before.key, from).await?;
        }
    }

    /// Waits until a key is deleted at `from` or later. May return early if that revision was
    /// compacted.
    async fn wait_for_delete(&self, key: Bytes, from: i64) -> Result<(), Status> {
        let mut events = self.watch(key, Bytes::new(), from).await?;
        while let Some(batch) = events.next().await? {
            if batch.events.iter().any(|event| event.r#type() == EventType::Delete) {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Renews a lease that was granted here while its caller waits. Returns if it has expired.
    async fn keep(&self, session: Session) -> EtcdError {
        if !session.ours {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep(SESSION_RENEWAL).await;
            match self.services.lease.renew_for(self.asks(session.lease)).await {
                Ok(None) => return EtcdError::SessionExpired,
                Ok(Some(_)) => {}
                Err(error) => {
                    tracing::debug!(%error, "failed to renew the lease of a waiting lock or election")
                }
            }
        }
    }

    /// Watches one key, or up to `range_end`, from a revision on.
    pub(crate) async fn watch(
        &self,
        key: Bytes,
        range_end: Bytes,
        start_revision: i64,
    ) -> Result<WatchedQueue, Status> {
        let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::once(Ok(create)).chain(tokio_stream::pending());
        let request = self.asks(Box::pin(requests));
        Ok(WatchedQueue { responses: self.services.watch.open(request).await? })
    }

    /// Watches all of a queue.
    pub(crate) async fn watch_queue(
        &self,
        queue: &Bytes,
        from: i64,
    ) -> Result<WatchedQueue, Status> {
        let RangeRequest { key, range_end, .. } = whole(queue);
        self.watch(key, range_end, from).await
    }
}

/// The events of one watcher.
pub(crate) struct WatchedQueue {
    responses: crate::services::watch::Responses,
}

/// Events of one response, and the revision in its header.
pub(crate) struct WatchedEvents {
    pub(crate) revision: i64,
    pub(crate) events: Vec<Event>,
}

impl WatchedQueue {
    /// The next events; `None` if the watcher's revision was compacted, and its state must be read
    /// again. (etcd's recipes fail then.)
    pub(crate) async fn next(&mut self) -> Result<Option<WatchedEvents>, Status> {
        loop {
            let Some(response) = self.responses.next().await else {
                return Err(EtcdError::LostWatcher.into());
            };
            let response = response?;
            if response.canceled {
                if response.compact_revision > 0 {
                    return Ok(None);
                }
                return Err(Status::unknown(response.cancel_reason));
            }
            if response.events.is_empty() {
                continue;
            }
            let decode = |event: Bytes| {
                Event::decode(event).map_err(|error| Status::internal(error.to_string()))
            };
            let events = response.events.into_iter().map(decode).collect::<Result<_, _>>()?;
            let revision = response.header.map_or(0, |header| header.revision);
            return Ok(Some(WatchedEvents { revision, events }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_named_as_etcd_names_them() {
        let queue = queue(b"L");
        assert_eq!(own_key(&queue, 0x12c8_a1f9_6b3e_8a53), "L/12c8a1f96b3e8a53");
        assert_eq!(own_key(&queue, -0x1f), "L/-1f");
        assert_eq!(own_key(&super::queue(b""), 1), "/1");
        assert_eq!((whole(&queue).key, whole(&queue).range_end), ("L/".into(), "L0".into()));
    }
}
