//! Names and signatures of `drystone-peer`.

use bytes::{Bytes, BytesMut};
use drystone_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use drystone_peer::{
    Answers, ApiVersion, CallError, ClusterInfo, Config, ConfigError, Dial, DigestMark, Fetch,
    FetchError, Handler, HashKv, HashKvRefused, Inbox, LeaseRefused, Listen, MemberInfo, Opened,
    Opening, PassedOn, PeerStatus, PeerUrl, Phase, PromoteRefused, ReplaceRefused, Replacement,
    Scheme, SnapshotFile, SnapshotSource, Snapshots, StepRefused, Stream, TcpDialer, Transfer,
    Transport, UrlError, VersionError, VersionInfo, codec, members_from_json, members_to_json,
    serve_as_new, version_to_json,
};
use drystone_raft::Message;
use drystone_types::{ClusterId, MemberId};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::convert::Infallible;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::io;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

implements! { Config: Clone + Debug + Send + Sync }
fields! { Config {
    member: MemberId,
    cluster: ClusterId,
    peer_urls: Vec<PeerUrl>,
    token_hash: Option<u64>,
    version: ApiVersion,
    dial_timeout: Duration,
    read_timeout: Duration,
    write_timeout: Duration,
    redial_pause: Duration,
    heartbeat_pause: Duration,
    probe_pause: Duration,
    idle_timeout: Duration,
    stop_timeout: Duration,
    stream_messages_max: usize,
    stream_bytes_max: usize,
    pipeline_messages_max: usize,
    pipeline_bytes_max: usize,
    frame_bytes_max: usize,
    remotes_max: usize,
    connections_max: usize,
    snapshot_chunk_bytes: usize,
    snapshot_bytes_per_second: u64,
    snapshot_sends_max: usize,
    snapshot_receives_max: usize,
    snapshot_files_max: u32,
    snapshot_bytes_max: u64,
    snapshot_write_timeout: Duration,
    snapshot_read_timeout: Duration,
    snapshot_settle_timeout: Duration,
    snapshot_no_room_pause: Duration,
} }
const _: fn(MemberId, ClusterId) -> Config = Config::new;
const _: fn(&Config) -> Result<(), ConfigError> = Config::check;

implements! { ConfigError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { ConfigError {
    Zero(&'static str),
    ChunkBytes(usize),
    HeartbeatPause,
    NoMember,
    NoRuntime,
} }

implements! {
    DigestMark: Clone + Copy + Debug + PartialEq + Eq + Serialize + for<'a> Deserialize<'a> + Send
        + Sync
}
fields! { DigestMark { revision: i64, sum: u64 } }

implements! { CallError: Debug + std::error::Error + Send + Sync }
variants! { CallError {
    NoUrl,
    Dial { url: String, source: std::io::Error },
    DialTimeout { url: String, after: Duration },
    ReadTimeout { after: Duration },
    Http(Box<dyn std::error::Error + Send + Sync>),
    Codec(codec::CodecError),
    ClusterMismatch,
    Incompatible(String),
    Removed,
    NewMember,
    Status { status: u16, text: String },
    TooLong { bytes_max: usize },
    Malformed(&'static str),
    NoNativeSnapshot,
    NoRoom(String),
    SnapshotSource(std::io::Error),
    Stopped,
} }

implements! { Fetch: Clone + Debug + Send + Sync }
const _: fn(Arc<dyn Dial>, Duration) -> Fetch = Fetch::new;
async fn fetch_members(it: &Fetch, url: &PeerUrl) -> Result<ClusterInfo, CallError> {
    Fetch::members(it, url).await
}
async fn fetch_members_and_token(
    it: &Fetch,
    url: &PeerUrl,
) -> Result<(ClusterInfo, Option<u64>), CallError> {
    Fetch::members_and_token(it, url).await
}
async fn fetch_version(it: &Fetch, url: &PeerUrl) -> Result<VersionInfo, CallError> {
    Fetch::version(it, url).await
}
async fn fetch_downgrade_enabled(it: &Fetch, url: &PeerUrl) -> Result<bool, CallError> {
    Fetch::downgrade_enabled(it, url).await
}
async fn fetch_hash_kv(
    it: &Fetch,
    url: &PeerUrl,
    cluster: ClusterId,
    revision: i64,
) -> Result<HashKv, FetchError<HashKvRefused>> {
    Fetch::hash_kv(it, url, cluster, revision).await
}
async fn fetch_digests(
    it: &Fetch,
    url: &PeerUrl,
    cluster: ClusterId,
    revisions: &[i64],
) -> Result<Vec<DigestMark>, CallError> {
    Fetch::digests(it, url, cluster, revisions).await
}
const _: fn(&Fetch, Duration) -> Fetch = Fetch::with_timeout;
async fn fetch_lease_keep_alive(
    it: &Fetch,
    url: &PeerUrl,
    request: LeaseKeepAliveRequest,
) -> Result<LeaseKeepAliveResponse, FetchError<LeaseRefused>> {
    Fetch::lease_keep_alive(it, url, request).await
}
async fn fetch_lease_time_to_live(
    it: &Fetch,
    url: &PeerUrl,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, FetchError<LeaseRefused>> {
    Fetch::lease_time_to_live(it, url, request).await
}
async fn fetch_promote_member(
    it: &Fetch,
    url: &PeerUrl,
    id: MemberId,
    caller: &PassedOn,
) -> Result<Vec<MemberInfo>, FetchError<PromoteRefused>> {
    Fetch::promote_member(it, url, id, caller).await
}
async fn fetch_replace_member(
    it: &Fetch,
    url: &PeerUrl,
    cluster: ClusterId,
    replacement: &Replacement,
) -> Result<Vec<MemberInfo>, FetchError<ReplaceRefused>> {
    Fetch::replace_member(it, url, cluster, replacement).await
}
async fn fetch_promote_replacement(
    it: &Fetch,
    url: &PeerUrl,
    cluster: ClusterId,
    id: MemberId,
) -> Result<Vec<MemberInfo>, FetchError<ReplaceRefused>> {
    Fetch::promote_replacement(it, url, cluster, id).await
}

implements! { FetchError<LeaseRefused>: Debug + std::error::Error + Send + Sync }
variants! { FetchError<LeaseRefused> { Call(CallError), Refused(LeaseRefused) } }

impl<T: Answers> Answers for Mine<T> {
    fn members(&self) -> Vec<MemberInfo> {
        self.0.members()
    }

    fn version(&self) -> VersionInfo {
        self.0.version()
    }

    fn lease_keep_alive(
        &self,
        request: LeaseKeepAliveRequest,
    ) -> BoxFuture<'static, Result<LeaseKeepAliveResponse, LeaseRefused>> {
        self.0.lease_keep_alive(request)
    }

    fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> BoxFuture<'static, Result<LeaseTimeToLiveResponse, LeaseRefused>> {
        self.0.lease_time_to_live(request)
    }

    fn hash_kv(&self, revision: i64) -> BoxFuture<'static, Result<HashKv, HashKvRefused>> {
        self.0.hash_kv(revision)
    }

    fn promote_member(
        &self,
        id: MemberId,
        caller: PassedOn,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>> {
        self.0.promote_member(id, caller)
    }

    fn replace_member(
        &self,
        replacement: Replacement,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>> {
        self.0.replace_member(replacement)
    }

    fn promote_replacement(
        &self,
        id: MemberId,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>> {
        self.0.promote_replacement(id)
    }

    fn downgrade_enabled(&self) -> BoxFuture<'static, Result<bool, String>> {
        self.0.downgrade_enabled()
    }
}
fn answers_provided<T: Answers>() {
    let _: fn(&T, &[i64]) -> Vec<DigestMark> = T::digests;
}

fn handler(it: impl Inbox + Snapshots + Answers) -> Box<dyn Handler> {
    Box::new(it)
}

implements! { HashKvRefused: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { HashKvRefused { Compacted, Future, Other(String) } }

impl<T: Inbox> Inbox for Mine<T> {
    fn step(&self, message: Message) -> Result<(), StepRefused> {
        self.0.step(message)
    }

    fn report_unreachable(&self, id: MemberId) {
        self.0.report_unreachable(id)
    }

    fn report_snapshot(&self, id: MemberId, delivered: bool) {
        self.0.report_snapshot(id, delivered)
    }

    fn is_removed(&self, id: MemberId) -> bool {
        self.0.is_removed(id)
    }

    fn removed_from_cluster(&self) {
        self.0.removed_from_cluster()
    }
}

implements! { LeaseRefused: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { LeaseRefused { NotFound, ApplyTimeout, Other(String) } }

implements! { PassedOn: Clone + Default + PartialEq + Eq + Debug + Send + Sync }
fields! { PassedOn { token: Option<String>, common_name: Option<String> } }

implements! { Phase: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { Phase { Begun, Done(Duration), Failed } }

implements! { PromoteRefused: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { PromoteRefused { NotFound, NotLearner, NotReady, Other(String) } }

implements! { ReplaceRefused: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { ReplaceRefused { NotLeader, Later(String), Never(String) } }

implements! { SnapshotFile: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { SnapshotFile { name: String, path: PathBuf, bytes: u64 } }

implements! { SnapshotSource: Debug + Send }
fields! { SnapshotSource { files: Vec<SnapshotFile>, guard: Box<dyn Any + Send> } }

impl<T: Snapshots> Snapshots for Mine<T> {
    fn snapshot_dir(&self) -> PathBuf {
        self.0.snapshot_dir()
    }

    fn open_snapshot(&self, message: &Message) -> std::io::Result<SnapshotSource> {
        self.0.open_snapshot(message)
    }

    fn snapshot_received(&self, message: Message, dir: PathBuf) -> Result<(), StepRefused> {
        self.0.snapshot_received(message, dir)
    }
}
fn snapshots_provided<T: Snapshots>() {
    let _: fn(&T) -> std::io::Result<Option<u64>> = T::snapshot_room;
    let _: fn(&T, &Transfer) = T::transferred;
}

implements! { StepRefused: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { StepRefused { Full, Stopped, UnknownSender } }

implements! { Transfer: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { Transfer { peer: Option<MemberId>, incoming: bool, phase: Phase } }

implements! { ClusterInfo: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { ClusterInfo { cluster: ClusterId, members: Vec<MemberInfo> } }

implements! { HashKv: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { HashKv { revision: i64, hash: u32, compact_revision: i64, hash_revision: i64 } }

implements! {
    MemberInfo: Clone + Debug + Default + PartialEq + Eq + Serialize + for<'a> Deserialize<'a>
        + Send + Sync
}
fields! { MemberInfo {
    id: u64,
    peer_urls: Vec<String>,
    is_learner: bool,
    name: String,
    client_urls: Vec<String>,
} }
const _: fn(&MemberInfo) -> MemberId = MemberInfo::member;

implements! { Replacement: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Replacement { name: String, peer_urls: Vec<String>, old: MemberId, new: MemberId } }

implements! {
    VersionInfo: Clone + Debug + Default + PartialEq + Eq + Serialize + for<'a> Deserialize<'a>
        + Send + Sync
}
fields! { VersionInfo { server: String, cluster: String, storage: String } }

const _: fn(&[u8]) -> Result<Vec<MemberInfo>, serde_json::Error> = members_from_json;
const _: fn(&[MemberInfo]) -> String = members_to_json;
const _: fn(&VersionInfo) -> String = version_to_json;

impl<T: Dial> Dial for Mine<T> {
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        self.0.dial(url)
    }
}

impl<T: Listen> Listen for Mine<T> {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Opening>> {
        self.0.accept()
    }
}

implements! { Opened: Debug + Send }
fields! { Opened { stream: Box<dyn Stream>, is_proven: bool } }
const _: fn(TcpStream) -> Opened = Opened::by_anybody;

const _: fn(Opening) -> BoxFuture<'static, io::Result<Opened>> = |it| it;

fn stream(it: TcpStream) -> Box<dyn Stream> {
    Box::new(it)
}

implements! { TcpDialer: Clone + Copy + Debug + Default + Dial + Send + Sync }

async fn call_serve_as_new(listeners: &mut [Box<dyn Listen>]) -> Infallible {
    serve_as_new(listeners).await
}

implements! { PeerStatus: Clone + Debug + Send + Sync }
fields! { PeerStatus {
    id: MemberId,
    urls: Vec<PeerUrl>,
    is_peer: bool,
    active_since: Option<Instant>,
    last_contact: Option<Instant>,
    last_failure: Option<String>,
    msgapp_stream: bool,
    message_stream: bool,
    round_trip: Option<Duration>,
    probes: u64,
    clock_difference_nanos: Option<i64>,
    disconnects: u64,
    sent_bytes: u64,
    sent_failures: u64,
    received_bytes: u64,
    received_failures: u64,
    dropped_messages: u64,
    snapshots_sent: u64,
    snapshots_failed: u64,
    snapshots_in_flight: u64,
} }

implements! { Transport: Clone + Debug + Send + Sync }
const _: fn(Config, Arc<dyn Handler>, Arc<dyn Dial>) -> Result<Transport, ConfigError> =
    Transport::new;
const _: fn(&Transport, Vec<Message>) = Transport::send;
const _: fn(&Transport, MemberId, Vec<PeerUrl>) = Transport::add_peer;
const _: fn(&Transport, MemberId, Vec<PeerUrl>) = Transport::update_peer;
const _: fn(&Transport, MemberId) = Transport::remove_peer;
const _: fn(&Transport, MemberId, Vec<PeerUrl>) = Transport::add_remote;
const _: fn(&Transport) -> Vec<PeerStatus> = Transport::peers;
const _: fn(&Transport, MemberId) -> Option<PeerStatus> = Transport::peer;
async fn transport_serve(it: &Transport, listener: Box<dyn Listen>) {
    Transport::serve(it, listener).await
}
async fn transport_serve_connection(it: &Transport, opened: Opened) {
    Transport::serve_connection(it, opened).await
}
async fn transport_stop(it: &Transport) {
    Transport::stop(it).await
}

implements! {
    PeerUrl: Clone + Debug + PartialEq + Eq + PartialOrd + Ord + Hash + Display + FromStr + Send
        + Sync
}
const _: fn(&PeerUrl) -> Scheme = PeerUrl::scheme;
const _: fn(&PeerUrl) -> &str = PeerUrl::authority;
const _: fn(&PeerUrl) -> &str = PeerUrl::host;

implements! {
    Scheme: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Hash + Send + Sync
}
variants! { Scheme { Http, Https, Unix, Unixs } }

implements! { UrlError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { UrlError { Scheme(String), Authority(String), Path(String) } }

implements! {
    ApiVersion: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Hash + Display + FromStr
        + Send + Sync
}
fields! { ApiVersion { major: u64, minor: u64, patch: u64 } }
const _: ApiVersion = ApiVersion::UNKNOWN;
const _: ApiVersion = ApiVersion::OLDEST;
const _: fn(u64, u64, u64) -> ApiVersion = ApiVersion::new;
const _: fn(ApiVersion) -> (u64, u64) = ApiVersion::release;
const _: fn(ApiVersion, ApiVersion, ApiVersion) -> bool = ApiVersion::may_talk_to;

implements! { VersionError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
fields! { VersionError { 0: String } }

const _: [u8; 10] = codec::FRAME_HEARTBEAT;

implements! { codec::FrameDecoder: Debug + Send + Sync }
const _: fn(usize) -> codec::FrameDecoder = codec::FrameDecoder::new;
const _: fn(
    &mut codec::FrameDecoder,
    &mut BytesMut,
) -> Result<Option<codec::Item>, codec::CodecError> = codec::FrameDecoder::decode;

const _: fn(&Message, &mut BytesMut) = codec::encode_frame;

implements! { codec::MessageError: Clone + Debug + PartialEq + std::error::Error + Send + Sync }
variants! { codec::MessageError {
    Undecodable(prost::DecodeError),
    BrokenField,
    Entries(usize, usize),
    Kind(i32),
    EntryKind(i32),
    Joint,
} }

const _: fn(Bytes) -> Result<Message, codec::MessageError> = codec::decode_message;
const _: fn(&Message, &mut BytesMut) -> usize = codec::encode_message;
const _: fn(&Message) -> usize = codec::message_bytes;
const _: [u8; 1] = codec::MSGAPP_HEARTBEAT;

implements! { codec::MsgAppDecoder: Debug + Send + Sync }
const _: fn(MemberId, MemberId, usize) -> codec::MsgAppDecoder = codec::MsgAppDecoder::new;
const _: fn(
    &mut codec::MsgAppDecoder,
    &mut BytesMut,
) -> Result<Option<codec::Item>, codec::CodecError> = codec::MsgAppDecoder::decode;

implements! { codec::MsgAppEncoder: Debug + Default + Send + Sync }
const _: fn() -> codec::MsgAppEncoder = codec::MsgAppEncoder::new;
const _: fn(&mut codec::MsgAppEncoder, &Message, &mut BytesMut) = codec::MsgAppEncoder::encode;

implements! { codec::Item: Clone + Debug + PartialEq + Send + Sync }
variants! { codec::Item { Heartbeat, Message(drystone_raft::Message) } }

implements! { codec::CodecError: Debug + std::error::Error + Send + Sync }
variants! { codec::CodecError {
    TooLong { bytes: u64, bytes_max: usize },
    UnknownItem(u8),
    NoContext,
    Message(codec::MessageError),
} }
