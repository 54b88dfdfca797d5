//! Reads and writes of keys.

use super::cache::{Cache, Span};
use super::identity::{Identity, message, passed_on, relayed};
use super::lease_owners::LeaseOwners;
use super::namespace::Namespace;
use super::upstream::Upstream;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::kv_server::Kv;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use drystone_client::raw::Transport;
use futures::stream::BoxStream;
use std::collections::BTreeSet;
use std::mem::DropGuard;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;
use tokio_stream::StreamExt as _;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Response, Status, async_trait};

/// The service.
#[derive(Clone, Debug)]
pub(crate) struct KvService {
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) namespace: Namespace,
    pub(crate) leases: Arc<LeaseOwners>,
    pub(crate) cache: Arc<Cache>,
    /// The highest revision that a client has seen, if serializable reads must not go back.
    pub(crate) newest: Option<Arc<AtomicI64>>,
}

impl KvService {
    fn client(&self) -> KvClient<Transport> {
        self.client_over(self.upstream.transport())
    }

    fn client_over(&self, transport: Transport) -> KvClient<Transport> {
        KvClient::new(transport)
            .max_decoding_message_size(self.upstream.config().response_bytes_max)
            .max_encoding_message_size(usize::MAX)
    }

    fn request<T: prost::Message>(
        &self,
        metadata: MetadataMap,
        message: T,
    ) -> Result<Request<T>, Status> {
        self.upstream.check_size(&message)?;
        Ok(Request::from_parts(metadata, Extensions::new(), message))
    }

    /// A guard that removes from the cache what a write changes, when the write has ended or its client
    /// has gone: it may have happened then.
    fn written(&self, spans: Vec<Span>) -> DropGuard<Vec<Span>, impl FnOnce(Vec<Span>)> {
        DropGuard::new(spans, |spans| self.cache.invalidate(spans))
    }

    async fn read(
        &self,
        metadata: MetadataMap,
        request: RangeRequest,
    ) -> Result<RangeResponse, Status> {
        let request = self.request(metadata, request)?;
        message(self.client().range(request).await)
    }

    /// Whether an answer is as new as all before it.
    fn is_in_order(&self, answer: &RangeResponse) -> bool {
        let Some(newest) = &self.newest else { return true };
        let revision = answer.revision();
        newest.fetch_max(revision, Ordering::Relaxed) <= revision
    }
}

/// The keys that the operations of a transaction write, and their leases, in nested ones too.
fn writes(txn: &TxnRequest, spans: &mut Vec<Span>, leases: &mut BTreeSet<i64>) {
    for operation in txn.success.iter().chain(&txn.failure) {
        match &operation.request {
            Some(Op::RequestPut(put)) => {
                spans.push(Span { key: put.key.clone(), end: "".into() });
                leases.insert(put.lease);
            }
            Some(Op::RequestDeleteRange(delete)) => {
                spans.push(Span { key: delete.key.clone(), end: delete.range_end.clone() });
            }
            Some(Op::RequestTxn(txn)) => writes(txn, spans, leases),
            Some(Op::RequestRange(_)) | None => {}
        }
    }
}

#[async_trait]
impl Kv for KvService {
    type RangeStreamStream = BoxStream<'static, Result<RangeStreamResponse, Status>>;

    async fn range(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<RangeResponse>, Status> {
        let identity = Identity::of(request.metadata());
        let metadata = passed_on(request.metadata());
        let mut range = request.into_inner();
        self.namespace.range(&mut range.key, &mut range.range_end);
        let reading = self.cache.begin(&identity, &range);
        if range.serializable
            && let Some(answer) = self.cache.find(&reading, Instant::now())
            && self.is_in_order(&answer)
        {
            return Ok(Response::new(answer));
        }
        let mut answer = self.read(metadata.clone(), range.clone()).await?;
        if !self.is_in_order(&answer) {
            // The server is behind another one. A linearizable read waits until it is not.
            let linearizable = RangeRequest { serializable: false, ..range };
            answer = self.read(metadata, linearizable).await?;
        }
        self.namespace.strip_pairs(&mut answer.kvs);
        self.cache.keep(reading, &answer, Instant::now());
        Ok(Response::new(answer))
    }

    async fn range_stream(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let metadata = passed_on(request.metadata());
        let share = request.extensions().get().cloned().unwrap_or_default();
        let mut range = request.into_inner();
        self.namespace.range(&mut range.key, &mut range.range_end);
        let request = self.request(metadata, range)?;
        let (transport, counted) = self.upstream.own_transport(share).await?;
        let parts = message(self.client_over(transport).range_stream(request).await)?;
        let namespace = self.namespace.clone();
        let parts = parts.map(move |part| {
            let _until_the_end = &counted;
            let mut part = part.map_err(|status| relayed(&status))?;
            part.range_response.iter_mut().for_each(|part| namespace.strip_pairs(&mut part.kvs));
            Ok(part)
        });
        Ok(Response::new(Box::pin(parts)))
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        let metadata = passed_on(request.metadata());
        let mut put = request.into_inner();
        self.leases.may_attach(&metadata, put.lease).await?;
        self.namespace.key(&mut put.key);
        let _written = self.written(vec![Span { key: put.key.clone(), end: "".into() }]);
        let mut client = self.client_over(self.upstream.transport_for(&put));
        let mut answer = message(client.put(self.request(metadata, put)?).await)?;
        self.namespace.strip_pairs(&mut answer.prev_kv);
        Ok(Response::new(answer))
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        let metadata = passed_on(request.metadata());
        let mut delete = request.into_inner();
        self.namespace.range(&mut delete.key, &mut delete.range_end);
        let span = Span { key: delete.key.clone(), end: delete.range_end.clone() };
        let _written = self.written(vec![span]);
        let mut answer =
            message(self.client().delete_range(self.request(metadata, delete)?).await)?;
        self.namespace.strip_pairs(&mut answer.prev_kvs);
        Ok(Response::new(answer))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        let metadata = passed_on(request.metadata());
        let mut txn = request.into_inner();
        self.namespace.txn(&mut txn);
        let mut spans = Vec::new();
        let mut leases = BTreeSet::new();
        writes(&txn, &mut spans, &mut leases);
        for lease in leases {
            self.leases.may_attach(&metadata, lease).await?;
        }
        let _written = self.written(spans);
        let mut client = self.client_over(self.upstream.transport_for(&txn));
        let mut answer = message(client.txn(self.request(metadata, txn)?).await)?;
        self.namespace.strip_txn(&mut answer);
        Ok(Response::new(answer))
    }

    async fn compact(
        &self,
        request: Request<CompactionRequest>,
    ) -> Result<Response<CompactionResponse>, Status> {
        let metadata = passed_on(request.metadata());
        // Reads of older revisions fail from now on.
        let _written = self.written(vec![Span::all()]);
        let request = self.request(metadata, request.into_inner())?;
        message(self.client().compact(request).await).map(Response::new)
    }
}
