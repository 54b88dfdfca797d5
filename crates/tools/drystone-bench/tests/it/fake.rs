//! An in-memory server: puts, ranges at the current revision, guarded updates, deletes, watches.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use drystone_api::etcdserverpb::compare::TargetUnion;
use drystone_api::etcdserverpb::kv_server::{Kv, KvServer};
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::response_op::Response as Done;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::watch_server::{Watch, WatchServer};
use drystone_api::{etcdserverpb as pb, mvccpb};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

#[derive(Clone, Default)]
pub(crate) struct Fake {
    pub(crate) state: Arc<Mutex<State>>,
    pub(crate) failing: bool,
    /// It has no RangeStream.
    pub(crate) is_old: bool,
}

#[derive(Default)]
pub(crate) struct State {
    revision: i64,
    pairs: BTreeMap<Bytes, mvccpb::KeyValue>,
    pub(crate) paged: Vec<pb::RangeRequest>,
    /// So many of the next reads and puts fail with "leader changed".
    pub(crate) interruptions: u32,
    watchers: Vec<(i64, Bytes, Bytes, Out)>,
    pub(crate) compactions: Vec<i64>,
    pub(crate) omits_prev_kv: bool,
    /// Watchers that were created with `prev_kv`.
    pub(crate) prev_kv_watchers: usize,
    /// Linearizable reads of the current revision.
    pub(crate) gets: u64,
    pub(crate) refuses_gets: bool,
    /// The number of operations in each transaction that deleted keys.
    pub(crate) delete_batches: Vec<usize>,
}

type Out = mpsc::Sender<Result<pb::WatchResponse, Status>>;
type Answer<T> = Result<Response<T>, Status>;
type Boxed<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl Fake {
    pub(crate) async fn serve(&self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = tonic::transport::Server::builder()
            .add_service(KvServer::new(self.clone()))
            .add_service(WatchServer::new(self.clone()));
        tokio::spawn(async move {
            router.serve_with_incoming(TcpListenerStream::new(listener)).await.unwrap();
        });
        address
    }

    pub(crate) fn pairs(&self) -> Vec<mvccpb::KeyValue> {
        self.state.lock().pairs.values().cloned().collect()
    }

    /// Writes a key as another program would.
    pub(crate) fn insert(&self, key: Bytes) {
        self.state.lock().put(pb::PutRequest {
            key,
            value: "foreign".into(),
            ..Default::default()
        });
    }

    /// As in etcd: 1 before the first write.
    pub(crate) fn revision(&self) -> i64 {
        self.state.lock().revision + 1
    }
}

impl State {
    fn check_leader(&mut self) -> Result<(), Status> {
        let Some(left) = self.interruptions.checked_sub(1) else { return Ok(()) };
        self.interruptions = left;
        Err(Status::unavailable("etcdserver: leader changed"))
    }

    fn header(&self) -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader { revision: self.revision + 1, ..Default::default() })
    }

    fn put(&mut self, put: pb::PutRequest) {
        self.store(put, self.revision + 2);
        self.revision += 1;
    }

    fn store(&mut self, put: pb::PutRequest, mod_revision: i64) {
        let previous = self.pairs.get(&put.key);
        let prev_kv = previous.filter(|_| !self.omits_prev_kv);
        let kv = mvccpb::KeyValue {
            version: previous.map_or(0, |it| it.version) + 1,
            key: put.key.clone(),
            value: put.value,
            mod_revision,
            ..Default::default()
        };
        for (watch_id, key, end, out) in &self.watchers {
            if put.key == *key || (put.key > *key && put.key < *end) {
                let event = mvccpb::Event {
                    kv: Some(kv.clone()),
                    prev_kv: prev_kv.cloned(),
                    ..Default::default()
                };
                let response = pb::WatchResponse {
                    watch_id: *watch_id,
                    events: vec![event],
                    ..Default::default()
                };
                // The watcher of an earlier run may not be removed yet.
                assert!(out.try_send(Ok(response)).is_ok() || out.is_closed());
            }
        }
        self.pairs.insert(put.key, kv);
    }

    fn range(&mut self, range: &pb::RangeRequest) -> pb::RangeResponse {
        let found: Vec<_> = match range.range_end.is_empty() {
            true => self.pairs.get(&range.key).into_iter().cloned().collect(),
            false => {
                let bounds = range.key.clone()..range.range_end.clone();
                self.pairs.range(bounds).map(|(_, kv)| kv.clone()).collect()
            }
        };
        let asked = usize::try_from(range.limit).unwrap();
        let limit = if asked > 0 { asked } else { usize::MAX };
        if range.limit > 0 {
            self.paged.push(range.clone());
        }
        pb::RangeResponse {
            header: self.header(),
            count: found.len() as i64,
            more: found.len() > limit,
            kvs: match range.count_only {
                true => Vec::new(),
                false => found.into_iter().take(limit).collect(),
            },
        }
    }
}

#[tonic::async_trait]
impl Kv for Fake {
    async fn range(&self, request: Request<pb::RangeRequest>) -> Answer<pb::RangeResponse> {
        let mut state = self.state.lock();
        state.check_leader()?;
        let range = request.get_ref();
        let is_get =
            range.key == "bench/pods/" && range.range_end.is_empty() && !range.serializable;
        if is_get && state.refuses_gets {
            return Err(Status::internal("broken"));
        }
        state.gets += u64::from(is_get);
        Ok(Response::new(state.range(range)))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Answer<pb::PutResponse> {
        if self.failing {
            return Err(Status::internal("broken"));
        }
        let mut state = self.state.lock();
        state.check_leader()?;
        state.put(request.into_inner());
        Ok(Response::new(pb::PutResponse { header: state.header(), prev_kv: None }))
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> Answer<pb::TxnResponse> {
        let txn = request.into_inner();
        let mut state = self.state.lock();
        let holds = |compare: &pb::Compare| {
            let modified = state.pairs.get(&compare.key).map_or(0, |kv| kv.mod_revision);
            compare.target_union == Some(TargetUnion::ModRevision(modified))
        };
        let succeeded = txn.compare.iter().all(holds);
        let ops = if succeeded { txn.success } else { txn.failure };
        if ops.iter().any(|op| matches!(op.request, Some(Op::RequestDeleteRange(_)))) {
            state.delete_batches.push(ops.len());
        }
        let mut responses = Vec::new();
        let mod_revision = state.revision + 2;
        let mut wrote = false;
        for op in ops {
            responses.push(match op.request.unwrap() {
                Op::RequestPut(put) => {
                    state.store(put, mod_revision);
                    wrote = true;
                    Done::ResponsePut(pb::PutResponse::default())
                }
                Op::RequestRange(range) => Done::ResponseRange(state.range(&range)),
                Op::RequestDeleteRange(delete) if delete.range_end.is_empty() => {
                    wrote |= state.pairs.remove(&delete.key).is_some();
                    Done::ResponseDeleteRange(pb::DeleteRangeResponse::default())
                }
                other => panic!("not expected: {other:?}"),
            });
        }
        state.revision += i64::from(wrote);
        let responses =
            responses.into_iter().map(|done| pb::ResponseOp { response: Some(done) }).collect();
        Ok(Response::new(pb::TxnResponse { header: state.header(), succeeded, responses }))
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Answer<pb::DeleteRangeResponse> {
        let range = request.into_inner();
        self.state.lock().pairs.retain(|key, _| *key < range.key || *key >= range.range_end);
        Ok(Response::new(pb::DeleteRangeResponse::default()))
    }

    type RangeStreamStream = Boxed<pb::RangeStreamResponse>;

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Answer<Self::RangeStreamStream> {
        if self.is_old {
            return Err(Status::unimplemented("range_stream"));
        }
        let mut last = self.state.lock().range(request.get_ref());
        let kvs = last.kvs.drain(..last.kvs.len() / 2).collect();
        let chunks = [pb::RangeResponse { kvs, ..Default::default() }, last];
        let chunks = chunks.map(|it| Ok(pb::RangeStreamResponse { range_response: Some(it) }));
        Ok(Response::new(Box::pin(tokio_stream::iter(chunks))))
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Answer<pb::CompactionResponse> {
        self.state.lock().compactions.push(request.get_ref().revision);
        Ok(Response::new(pb::CompactionResponse::default()))
    }
}

#[tonic::async_trait]
impl Watch for Fake {
    type WatchStream = Boxed<pb::WatchResponse>;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Answer<Self::WatchStream> {
        let mut requests = request.into_inner();
        let (out, responses) = mpsc::channel(1024);
        let state = self.state.clone();
        tokio::spawn(async move {
            let mut watch_id = 0;
            while let Some(Ok(request)) = requests.next().await {
                let Some(RequestUnion::CreateRequest(create)) = request.request_union else {
                    continue;
                };
                let mut state = state.lock();
                state.prev_kv_watchers += usize::from(create.prev_kv);
                state.watchers.push((watch_id, create.key, create.range_end, out.clone()));
                let created = pb::WatchResponse { watch_id, created: true, ..Default::default() };
                out.try_send(Ok(created)).unwrap();
                watch_id += 1;
            }
            state.lock().watchers.retain(|(_, _, _, other)| !other.same_channel(&out));
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(responses))))
    }
}
