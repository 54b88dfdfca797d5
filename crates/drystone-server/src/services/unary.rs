//! Range, Put, DeleteRange and Txn without the steps of [`super::stack`], which cost more than these
//! calls themselves.
//!
//! Only the usual case is served here: one valid, uncompressed message, for a member that accepts it.
//! Deadline, memory limit and observers apply as they do there. Every other call goes through the
//! stack, which has the errors for it.

use crate::range::paged::KvReply;
use crate::range::pieces::{FRAME_HEADER_BYTES, frame};
use crate::services::Services;
use crate::services::accounts::Identity;
use crate::services::checks::CallRules;
use crate::services::kv::KvService;
use crate::services::stack::within;
use crate::services::{framing, request_cost};
use bytes::Bytes;
use drystone_access::Caller;
use drystone_api::etcdserverpb as pb;
use drystone_api::frames;
use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_api::methods::{KV, Method};
use drystone_limits::connection::ConnectionInfo;
use drystone_limits::memory::{Reservation, counted_response};
use drystone_limits::read_batch::ReadBatch;
use drystone_observability::calls::CallEnd;
use drystone_observability::metrics::CallCounters;
use futures::future::BoxFuture;
use http::{HeaderMap, Request, Response};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

/// The result of a call.
pub(crate) enum Reply {
    /// The message of a successful call with gRPC's prefix.
    Message(Bytes),
    Response(Response<Body>),
}

/// The result of a method. A whole message has gRPC's prefix.
type Output = KvReply<Bytes>;

/// What the calls of a connection that have the same headers share.
pub(crate) struct UnaryRoute {
    method: KV,
    kv: KvService,
    caller: Caller,
    rules: CallRules,
    counters: CallCounters,
    request_headers: HeaderMap,
    response_headers: HeaderMap,
}

/// Starts the unary calls of one connection.
pub(crate) struct UnaryService {
    services: Arc<Services>,
    connection: ConnectionInfo,
    reads: Arc<ReadBatch>,
}

impl UnaryService {
    pub(crate) fn new(services: Arc<Services>, connection: ConnectionInfo) -> Self {
        Self { services, connection, reads: Arc::default() }
    }

    /// The route of gRPC requests with these headers, if they are served here.
    pub(crate) fn route(
        &self,
        request: Request<Body>,
        response_headers: HeaderMap,
    ) -> Option<Arc<UnaryRoute>> {
        let method = match Method::of_path(request.uri().path())? {
            Method::KV(method @ (KV::Range | KV::Put | KV::DeleteRange | KV::Txn)) => method,
            _ => return None,
        };
        let (mut head, _) = request.into_parts();
        let is_compressed =
            head.headers.get("grpc-encoding").is_some_and(|name| name != "identity");
        if is_compressed {
            return None;
        }
        head.extensions.insert(self.connection.clone());
        let metadata = MetadataMap::from_headers(head.headers);
        Some(Arc::new(UnaryRoute {
            method,
            kv: KvService::new(&self.services),
            caller: Caller::of(&metadata, &head.extensions),
            rules: CallRules::of(head.uri.path(), metadata.as_ref()),
            counters: self.services.observers.calls.counters(head.uri.path(), metadata.as_ref())?,
            request_headers: metadata.into_headers(),
            response_headers,
        }))
    }

    /// Starts a call with this body. `None` if it is not the usual case; nothing was done then.
    pub(crate) fn call(
        &mut self,
        route: &Arc<UnaryRoute>,
        identity: &Identity,
        memory: &Arc<Reservation>,
        timeout: Option<Duration>,
        body: &Bytes,
    ) -> Option<BoxFuture<'static, Reply>> {
        route.rules.check(&self.services.cluster).ok()?;
        if FRAME_HEADER_BYTES + frames::length(body)? != body.len() {
            return None;
        }
        // Each method has a future of its own, which is no larger than that method needs.
        macro_rules! start {
            ($method:ident) => {{
                let request =
                    framing::decode(body, self.services.cluster.config.max_request_bytes).ok()?;
                let (caller, end) = self.begin(route, identity, body, memory);
                let route = route.clone();
                Some(Box::pin(async move {
                    let output = std::pin::pin!(route.$method(&caller, request));
                    let output = within(timeout, output).await;
                    route.reply(output, &caller, end)
                }))
            }};
        }
        match route.method {
            KV::Range => start!(range),
            KV::Put => start!(put),
            KV::DeleteRange => start!(delete_range),
            KV::Txn => {
                let method = Method::KV(KV::Txn);
                let ops_max = self.services.cluster.config.max_txn_ops;
                let message = &body[FRAME_HEADER_BYTES..];
                let cost = request_cost::of_message(
                    method,
                    message,
                    ops_max,
                    self.services.memory.limit(),
                )
                .ok()?;
                memory.cover_request(cost).ok()?;
                start!(txn)
            }
            KV::RangeStream | KV::Compact => None,
        }
    }

    fn begin(
        &mut self,
        route: &UnaryRoute,
        identity: &Identity,
        body: &Bytes,
        memory: &Arc<Reservation>,
    ) -> (Caller, CallEnd) {
        let mut end = self.services.observers.begin(
            &route.counters,
            Some(&self.connection.peer),
            &route.request_headers,
            Some(body),
        );
        if let Some(account) = identity.account() {
            end.count_for(account);
        }
        let reads = ReadBatch::join(&mut self.reads);
        (route.caller.for_call(end.record().clone(), reads, memory.clone()), end)
    }
}

impl UnaryRoute {
    async fn range(&self, caller: &Caller, request: pb::RangeRequest) -> Result<Output, Status> {
        encode(self.kv.list(caller, request).await?)
    }

    async fn put(&self, caller: &Caller, request: pb::PutRequest) -> Result<Output, Status> {
        encode(self.kv.serve_put(caller, request).await?)
    }

    async fn delete_range(
        &self,
        caller: &Caller,
        request: pb::DeleteRangeRequest,
    ) -> Result<Output, Status> {
        encode(self.kv.serve_delete_range(caller, request).await?)
    }

    async fn txn(&self, caller: &Caller, request: pb::TxnRequest) -> Result<Output, Status> {
        encode(self.kv.serve_txn(caller, request).await?)
    }

    fn reply(&self, output: Result<Output, Status>, caller: &Caller, end: CallEnd) -> Reply {
        let mut response = match output {
            Ok(KvReply::Whole(message)) => {
                end.succeeded(&message);
                return Reply::Message(message);
            }
            Ok(KvReply::Paged(body)) => Response::new(body),
            Err(status) => status.into_http(),
        };
        response.headers_mut().extend(self.response_headers.clone());
        let memory = caller.memory().expect("the call was begun with it").clone();
        Reply::Response(counted_response(end.observe(response), memory))
    }
}

fn encode(reply: KvReply<impl Message>) -> Result<Output, Status> {
    let message = match reply {
        KvReply::Whole(message) => message,
        KvReply::Paged(body) => return Ok(KvReply::Paged(body)),
    };
    let length = message.encoded_len();
    // A length above the limit is refused before any of this memory is touched.
    let mut bytes = Vec::with_capacity(FRAME_HEADER_BYTES + length.min(RESPONSE_BYTES_MAX));
    frame(length, &mut bytes)?;
    message.encode_raw(&mut bytes);
    Ok(KvReply::Whole(bytes.into()))
}
