//! An etcd in memory with the calls that the tests need. It speaks gRPC with `h2` alone.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::mvccpb::event::EventType;
use drystone_api::mvccpb::{Event, KeyValue};
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Request, Response};
use prost::Message;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// gRPC's number and text of an error.
type Refusal = (u32, &'static str);

/// The status that a call ends with, unless its connection fails first.
type Ended = Result<Result<(), Refusal>, h2::Error>;

const UNAVAILABLE: u32 = 14;

/// Longer than any wait of a test that succeeds.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) struct Fake {
    pub(crate) address: String,
    state: Mutex<State>,
    changed: watch::Sender<()>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) revision: i64,
    pub(crate) history: Vec<Event>,
    /// Watches of this revision and older ones are refused.
    pub(crate) compacted: i64,
    /// TTLs by id.
    pub(crate) leases: BTreeMap<i64, i64>,
    /// Renewed leases.
    pub(crate) renewals: Vec<i64>,
    /// Names of the calls, each with its token.
    pub(crate) calls: Vec<(String, String)>,
    /// While it is set, writes are refused.
    pub(crate) is_down: bool,
    /// While it is set, unary calls fail for lack of permission.
    pub(crate) denies: bool,
    /// The answer to `Snapshot`.
    pub(crate) snapshot: Vec<pb::SnapshotResponse>,
    /// How the snapshot ends; `None` if it never does.
    pub(crate) snapshot_end: Option<Result<(), Refusal>>,
    pub(crate) downgrades: Vec<pb::DowngradeRequest>,
    /// New passwords.
    pub(crate) passwords: Vec<String>,
    /// The page of metrics.
    pub(crate) metrics: String,
    connections: Vec<AbortHandle>,
}

impl State {
    fn apply(&mut self, op: Op) {
        let revision = self.revision;
        let change = |r#type: EventType, kv| Event { r#type: r#type.into(), kv, prev_kv: None };
        match op {
            Op::RequestPut(put) => {
                let pb::PutRequest { key, value, lease, .. } = put;
                let kv =
                    KeyValue { key, value, lease, mod_revision: revision, ..Default::default() };
                self.history.push(change(EventType::Put, Some(kv)));
            }
            Op::RequestDeleteRange(range) => {
                for key in self.pairs(revision).into_keys() {
                    if is_in(&key, &range.key, &range.range_end) {
                        let kv = KeyValue { key, mod_revision: revision, ..Default::default() };
                        self.history.push(change(EventType::Delete, Some(kv)));
                    }
                }
            }
            other => panic!("{other:?} is not implemented"),
        }
    }

    /// All pairs at a revision.
    pub(crate) fn pairs(&self, revision: i64) -> BTreeMap<Bytes, KeyValue> {
        let mut pairs = BTreeMap::new();
        for event in &self.history {
            let kv = event.kv.clone().unwrap();
            if kv.mod_revision > revision {
                break;
            }
            match event.r#type() {
                EventType::Put => pairs.insert(kv.key.clone(), kv),
                EventType::Delete => pairs.remove(&kv.key),
            };
        }
        pairs
    }

    /// Keys and values as text.
    pub(crate) fn texts(&self) -> Vec<(String, String)> {
        let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        let pairs = self.pairs(self.revision);
        pairs.values().map(|kv| (text(&kv.key), text(&kv.value))).collect()
    }

    fn header(&self) -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader { revision: self.revision, ..Default::default() })
    }
}

fn is_in(key: &[u8], start: &[u8], end: &[u8]) -> bool {
    match end {
        b"" => key == start,
        b"\0" => key >= start,
        end => key >= start && key < end,
    }
}

pub(crate) fn put(key: &'static str, value: &'static str, lease: i64) -> Op {
    let (key, value) = (key.into(), value.into());
    Op::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() })
}

pub(crate) fn delete(key: &'static str) -> Op {
    Op::RequestDeleteRange(pb::DeleteRangeRequest { key: key.into(), ..Default::default() })
}

impl Fake {
    /// Starts a server, which runs as long as the test's runtime.
    pub(crate) async fn start() -> Arc<Fake> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let fake = Arc::new(Fake {
            address: listener.local_addr().unwrap().to_string(),
            state: Mutex::new(State { revision: 1, ..State::default() }),
            changed: watch::Sender::new(()),
        });
        let server = fake.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let task = tokio::spawn(server.clone().connection(socket));
                server.state().connections.push(task.abort_handle());
            }
        });
        fake
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Changes the state, which wakes watches and [`Fake::until`].
    pub(crate) fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state());
        self.changed.send_replace(());
    }

    /// Writes at one new revision.
    pub(crate) fn write(&self, ops: impl IntoIterator<Item = Op>) {
        self.change(|state| {
            state.revision += 1;
            ops.into_iter().for_each(|op| state.apply(op));
        });
    }

    /// Goes back to a revision as a restore does, and writes each of `ops` before a client returns.
    pub(crate) fn restore(&self, revision: i64, ops: Vec<Op>) {
        self.close_connections();
        let mut state = self.state();
        state.history.retain(|event| event.kv.as_ref().unwrap().mod_revision <= revision);
        state.revision = revision;
        for op in ops {
            state.revision += 1;
            state.apply(op);
        }
    }

    pub(crate) fn close_connections(&self) {
        self.state().connections.drain(..).for_each(|connection| connection.abort());
    }

    /// Waits until the state is as expected.
    pub(crate) async fn until(&self, expected: impl Fn(&State) -> bool) {
        let mut changed = self.changed.subscribe();
        let wait = async {
            while !expected(&self.state()) {
                changed.changed().await.unwrap();
            }
        };
        tokio::time::timeout(PATIENCE, wait).await.expect("the state is never as expected");
    }

    async fn connection(self: Arc<Fake>, mut socket: TcpStream) {
        let mut first = [0; 4];
        if socket.peek(&mut first).await.is_ok() && first.starts_with(b"GET") {
            let page = self.state().metrics.clone();
            let length = page.len();
            let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{page}");
            socket.write_all(answer.as_bytes()).await.unwrap();
            return;
        }
        let Ok(mut connection) = h2::server::handshake(socket).await else { return };
        // Ends with the connection, and all calls with it.
        let mut calls = tokio::task::JoinSet::new();
        while let Some(Ok((request, respond))) = connection.accept().await {
            calls.spawn(self.clone().call(request, respond));
        }
    }

    /// Errors mean that the client has gone.
    async fn call(
        self: Arc<Fake>,
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
    ) -> Result<(), h2::Error> {
        let method = request.uri().path().rsplit('/').next().unwrap().to_owned();
        let token = request.headers().get("token").map_or("", |token| token.to_str().unwrap());
        let token = token.to_owned();
        self.change(|state| state.calls.push((method.clone(), token)));
        let mut requests = Frames { body: request.into_body(), buffer: BytesMut::new() };
        let Some(first) = requests.next().await else { return Ok(()) };
        let head = Response::builder().header("content-type", "application/grpc").body(());
        let mut out = respond.send_response(head.unwrap(), false)?;
        let ended = match method.as_str() {
            "Snapshot" => self.snapshot(&mut out).await?,
            "Watch" => self.watch(first, &mut out).await?,
            "LeaseKeepAlive" => self.keep_alive(first, &mut requests, &mut out).await?,
            method => match self.unary(method, first) {
                Ok(answer) => out.send_data(frame(&answer), false).map(Ok)?,
                Err(refusal) => Err(refusal),
            },
        };
        self.changed.send_replace(());
        let (code, text) = ended.err().unwrap_or((0, ""));
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", code.into());
        trailers.insert("grpc-message", text.parse().unwrap());
        out.send_trailers(trailers)
    }

    async fn snapshot(&self, out: &mut SendStream<Bytes>) -> Ended {
        let (pieces, end) = {
            let state = self.state();
            (state.snapshot.clone(), state.snapshot_end)
        };
        for piece in pieces {
            out.send_data(frame(&piece.encode_to_vec()), false)?;
        }
        match end {
            Some(end) => Ok(end),
            None => std::future::pending().await,
        }
    }

    async fn watch(&self, request: Bytes, out: &mut SendStream<Bytes>) -> Ended {
        let request = pb::WatchRequest::decode(request).unwrap().request_union;
        let Some(RequestUnion::CreateRequest(request)) = request else { panic!("{request:?}") };
        let mut changed = self.changed.subscribe();
        let header = self.state().header();
        let created = pb::WatchResponse { header, created: true, ..Default::default() };
        out.send_data(frame(&created.encode_to_vec()), false)?;
        let mut next = request.start_revision;
        loop {
            let response = {
                let state = self.state();
                let mut response =
                    pb::WatchResponse { header: state.header(), ..Default::default() };
                if next <= state.compacted {
                    response.canceled = true;
                    response.compact_revision = state.compacted;
                }
                let later = state.history.iter().filter(|event| {
                    let kv = event.kv.as_ref().unwrap();
                    kv.mod_revision >= next && is_in(&kv.key, &request.key, &request.range_end)
                });
                response.events = later.cloned().collect();
                next = state.revision + 1;
                response
            };
            if response.canceled || !response.events.is_empty() {
                out.send_data(frame(&response.encode_to_vec()), false)?;
            }
            if response.canceled {
                return Ok(Ok(()));
            }
            changed.changed().await.unwrap();
        }
    }

    async fn keep_alive(
        &self,
        first: Bytes,
        requests: &mut Frames,
        out: &mut SendStream<Bytes>,
    ) -> Ended {
        let mut request = Some(first);
        while let Some(renewal) = request {
            let id = pb::LeaseKeepAliveRequest::decode(renewal).unwrap().id;
            let mut ttl = 0;
            self.change(|state| {
                state.renewals.push(id);
                ttl = state.leases.get(&id).copied().unwrap_or(0);
            });
            let answer = pb::LeaseKeepAliveResponse { id, ttl, ..Default::default() };
            out.send_data(frame(&answer.encode_to_vec()), false)?;
            request = requests.next().await;
        }
        Ok(Ok(()))
    }

    fn unary(&self, method: &str, request: Bytes) -> Result<Vec<u8>, Refusal> {
        let mut state = self.state();
        if state.denies {
            return Err((7, "etcdserver: permission denied"));
        }
        if state.is_down && matches!(method, "Put" | "Txn" | "LeaseGrant") {
            return Err((UNAVAILABLE, "etcdserver: no leader"));
        }
        Ok(match method {
            "Range" => range(&state, &pb::RangeRequest::decode(request).unwrap())?.encode_to_vec(),
            "Put" => {
                state.revision += 1;
                state.apply(Op::RequestPut(pb::PutRequest::decode(request).unwrap()));
                pb::PutResponse { header: state.header(), prev_kv: None }.encode_to_vec()
            }
            "DeleteRange" => {
                state.revision += 1;
                let range = pb::DeleteRangeRequest::decode(request).unwrap();
                state.apply(Op::RequestDeleteRange(range));
                let header = state.header();
                pb::DeleteRangeResponse { header, ..Default::default() }.encode_to_vec()
            }
            "Txn" => {
                let ops = pb::TxnRequest::decode(request).unwrap().success;
                let ops: Vec<Op> = ops.into_iter().map(|op| op.request.unwrap()).collect();
                for op in &ops {
                    if let Op::RequestPut(put) = op
                        && put.lease != 0
                        && !state.leases.contains_key(&put.lease)
                    {
                        return Err((5, "etcdserver: requested lease not found"));
                    }
                }
                state.revision += 1;
                ops.into_iter().for_each(|op| state.apply(op));
                pb::TxnResponse { header: state.header(), ..Default::default() }.encode_to_vec()
            }
            "LeaseGrant" => {
                let ttl = pb::LeaseGrantRequest::decode(request).unwrap().ttl;
                let id = state.leases.keys().max().copied().unwrap_or(100) + 1;
                state.leases.insert(id, ttl);
                pb::LeaseGrantResponse { id, ttl, ..Default::default() }.encode_to_vec()
            }
            "LeaseTimeToLive" => {
                let id = pb::LeaseTimeToLiveRequest::decode(request).unwrap().id;
                let ttl = state.leases.get(&id).copied().unwrap_or(-1);
                let pairs = state.pairs(state.revision);
                let keys = pairs.values().filter(|kv| kv.lease == id).map(|kv| kv.key.clone());
                let keys = keys.collect();
                pb::LeaseTimeToLiveResponse { id, ttl, keys, ..Default::default() }.encode_to_vec()
            }
            "Authenticate" => {
                let token = pb::AuthenticateRequest::decode(request).unwrap().name;
                pb::AuthenticateResponse { header: None, token }.encode_to_vec()
            }
            "UserAdd" => {
                state.passwords.push(pb::AuthUserAddRequest::decode(request).unwrap().password);
                Vec::new()
            }
            "UserChangePassword" => {
                let request = pb::AuthUserChangePasswordRequest::decode(request).unwrap();
                state.passwords.push(request.password);
                Vec::new()
            }
            "Compact" | "Defragment" | "RoleRevokePermission" => Vec::new(),
            // Quotas and tenants.
            "Change" | "List" => Vec::new(),
            "Downgrade" => {
                state.downgrades.push(pb::DowngradeRequest::decode(request).unwrap());
                let version = "3.7".to_owned();
                pb::DowngradeResponse { header: state.header(), version }.encode_to_vec()
            }
            _ => return Err((12, "unknown method")),
        })
    }
}

fn range(state: &State, request: &pb::RangeRequest) -> Result<pb::RangeResponse, Refusal> {
    let revision = if request.revision == 0 { state.revision } else { request.revision };
    if revision < state.compacted {
        return Err((11, "etcdserver: mvcc: required revision has been compacted"));
    }
    if revision > state.revision {
        return Err((11, "etcdserver: mvcc: required revision is a future revision"));
    }
    let pairs = state.pairs(revision).into_values();
    let pairs = pairs.filter(|kv| kv.mod_revision >= request.min_mod_revision);
    let mut kvs: Vec<KeyValue> =
        pairs.filter(|kv| is_in(&kv.key, &request.key, &request.range_end)).collect();
    let count = kvs.len();
    if request.limit > 0 {
        kvs.truncate(usize::try_from(request.limit).unwrap());
    }
    let more = kvs.len() < count;
    let count = i64::try_from(count).unwrap();
    Ok(pb::RangeResponse { header: state.header(), kvs, more, count })
}

/// A message with gRPC's prefix: not compressed, and its length.
fn frame(message: &[u8]) -> Bytes {
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    [&[0], &length[..], message].concat().into()
}

/// The messages of a request.
struct Frames {
    body: RecvStream,
    buffer: BytesMut,
}

impl Frames {
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(length) = self.buffer.get(1..5) {
                let length = u32::from_be_bytes(length.try_into().unwrap()) as usize;
                if self.buffer.len() >= 5 + length {
                    self.buffer.advance(5);
                    return Some(self.buffer.split_to(length).freeze());
                }
            }
            let data = self.body.data().await?.ok()?;
            self.body.flow_control().release_capacity(data.len()).ok()?;
            self.buffer.extend_from_slice(&data);
        }
    }
}
