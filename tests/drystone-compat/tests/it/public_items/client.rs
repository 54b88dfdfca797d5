//! Names and signatures of `drystone-client`.

use drystone_api::etcdserverpb as pb;
use drystone_client::{
    Client, Config, Credentials, Dial, Dialing, Endpoint, EndpointError, Error, KeepAlive,
    RangeStream, Resolver, Retries, SrvError, SrvTarget, Stream, SystemDialer, Target, Timeouts,
    Transport, Watch, WatchOptions, Windows, discover_endpoints, lookup_srv, testing,
};
use http::Request;
use http::uri::Authority;
use std::fmt::{Debug, Display};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tonic::Code;
use tonic::body::Body;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

implements! { Client: Clone + Debug + Send + Sync }
const _: fn(Config) -> Result<Client, Error> = Client::new;
const _: fn(Config, Arc<dyn Dial>) -> Result<Client, Error> = Client::over;
async fn client_connect(config: Config) -> Result<Client, Error> {
    Client::connect(config).await
}
const _: fn(&Client) -> &Config = Client::config;
const _: fn(&Client) -> Transport = Client::transport;
async fn client_range(it: &Client, request: pb::RangeRequest) -> Result<pb::RangeResponse, Error> {
    Client::range(it, request).await
}
async fn client_put(it: &Client, request: pb::PutRequest) -> Result<pb::PutResponse, Error> {
    Client::put(it, request).await
}
async fn client_delete_range(
    it: &Client,
    request: pb::DeleteRangeRequest,
) -> Result<pb::DeleteRangeResponse, Error> {
    Client::delete_range(it, request).await
}
async fn client_txn(it: &Client, request: pb::TxnRequest) -> Result<pb::TxnResponse, Error> {
    Client::txn(it, request).await
}
async fn client_compact(
    it: &Client,
    request: pb::CompactionRequest,
) -> Result<pb::CompactionResponse, Error> {
    Client::compact(it, request).await
}
async fn client_lease_grant(
    it: &Client,
    request: pb::LeaseGrantRequest,
) -> Result<pb::LeaseGrantResponse, Error> {
    Client::lease_grant(it, request).await
}
async fn client_lease_revoke(
    it: &Client,
    request: pb::LeaseRevokeRequest,
) -> Result<pb::LeaseRevokeResponse, Error> {
    Client::lease_revoke(it, request).await
}
async fn client_lease_time_to_live(
    it: &Client,
    request: pb::LeaseTimeToLiveRequest,
) -> Result<pb::LeaseTimeToLiveResponse, Error> {
    Client::lease_time_to_live(it, request).await
}
async fn client_lease_leases(
    it: &Client,
    request: pb::LeaseLeasesRequest,
) -> Result<pb::LeaseLeasesResponse, Error> {
    Client::lease_leases(it, request).await
}
async fn client_member_list(
    it: &Client,
    request: pb::MemberListRequest,
) -> Result<pb::MemberListResponse, Error> {
    Client::member_list(it, request).await
}
async fn client_member_add(
    it: &Client,
    request: pb::MemberAddRequest,
) -> Result<pb::MemberAddResponse, Error> {
    Client::member_add(it, request).await
}
async fn client_member_remove(
    it: &Client,
    request: pb::MemberRemoveRequest,
) -> Result<pb::MemberRemoveResponse, Error> {
    Client::member_remove(it, request).await
}
async fn client_member_update(
    it: &Client,
    request: pb::MemberUpdateRequest,
) -> Result<pb::MemberUpdateResponse, Error> {
    Client::member_update(it, request).await
}
async fn client_member_promote(
    it: &Client,
    request: pb::MemberPromoteRequest,
) -> Result<pb::MemberPromoteResponse, Error> {
    Client::member_promote(it, request).await
}
async fn client_status(
    it: &Client,
    request: pb::StatusRequest,
) -> Result<pb::StatusResponse, Error> {
    Client::status(it, request).await
}
async fn client_hash_kv(
    it: &Client,
    request: pb::HashKvRequest,
) -> Result<pb::HashKvResponse, Error> {
    Client::hash_kv(it, request).await
}
async fn client_alarm(it: &Client, request: pb::AlarmRequest) -> Result<pb::AlarmResponse, Error> {
    Client::alarm(it, request).await
}
async fn client_auth_enable(
    it: &Client,
    request: pb::AuthEnableRequest,
) -> Result<pb::AuthEnableResponse, Error> {
    Client::auth_enable(it, request).await
}
async fn client_auth_disable(
    it: &Client,
    request: pb::AuthDisableRequest,
) -> Result<pb::AuthDisableResponse, Error> {
    Client::auth_disable(it, request).await
}
async fn client_auth_status(
    it: &Client,
    request: pb::AuthStatusRequest,
) -> Result<pb::AuthStatusResponse, Error> {
    Client::auth_status(it, request).await
}
async fn client_user_add(
    it: &Client,
    request: pb::AuthUserAddRequest,
) -> Result<pb::AuthUserAddResponse, Error> {
    Client::user_add(it, request).await
}
async fn client_user_get(
    it: &Client,
    request: pb::AuthUserGetRequest,
) -> Result<pb::AuthUserGetResponse, Error> {
    Client::user_get(it, request).await
}
async fn client_user_list(
    it: &Client,
    request: pb::AuthUserListRequest,
) -> Result<pb::AuthUserListResponse, Error> {
    Client::user_list(it, request).await
}
async fn client_user_delete(
    it: &Client,
    request: pb::AuthUserDeleteRequest,
) -> Result<pb::AuthUserDeleteResponse, Error> {
    Client::user_delete(it, request).await
}
async fn client_user_change_password(
    it: &Client,
    request: pb::AuthUserChangePasswordRequest,
) -> Result<pb::AuthUserChangePasswordResponse, Error> {
    Client::user_change_password(it, request).await
}
async fn client_user_grant_role(
    it: &Client,
    request: pb::AuthUserGrantRoleRequest,
) -> Result<pb::AuthUserGrantRoleResponse, Error> {
    Client::user_grant_role(it, request).await
}
async fn client_user_revoke_role(
    it: &Client,
    request: pb::AuthUserRevokeRoleRequest,
) -> Result<pb::AuthUserRevokeRoleResponse, Error> {
    Client::user_revoke_role(it, request).await
}
async fn client_role_add(
    it: &Client,
    request: pb::AuthRoleAddRequest,
) -> Result<pb::AuthRoleAddResponse, Error> {
    Client::role_add(it, request).await
}
async fn client_role_get(
    it: &Client,
    request: pb::AuthRoleGetRequest,
) -> Result<pb::AuthRoleGetResponse, Error> {
    Client::role_get(it, request).await
}
async fn client_role_list(
    it: &Client,
    request: pb::AuthRoleListRequest,
) -> Result<pb::AuthRoleListResponse, Error> {
    Client::role_list(it, request).await
}
async fn client_role_delete(
    it: &Client,
    request: pb::AuthRoleDeleteRequest,
) -> Result<pb::AuthRoleDeleteResponse, Error> {
    Client::role_delete(it, request).await
}
async fn client_role_grant_permission(
    it: &Client,
    request: pb::AuthRoleGrantPermissionRequest,
) -> Result<pb::AuthRoleGrantPermissionResponse, Error> {
    Client::role_grant_permission(it, request).await
}
async fn client_role_revoke_permission(
    it: &Client,
    request: pb::AuthRoleRevokePermissionRequest,
) -> Result<pb::AuthRoleRevokePermissionResponse, Error> {
    Client::role_revoke_permission(it, request).await
}
async fn client_defragment(
    it: &Client,
    request: pb::DefragmentRequest,
) -> Result<pb::DefragmentResponse, Error> {
    Client::defragment(it, request).await
}
async fn client_move_leader(
    it: &Client,
    request: pb::MoveLeaderRequest,
) -> Result<pb::MoveLeaderResponse, Error> {
    Client::move_leader(it, request).await
}
const _: fn(&Client, i64) -> KeepAlive = Client::keep_alive;
async fn client_keep_alive_once(it: &Client, id: i64) -> Result<pb::LeaseKeepAliveResponse, Error> {
    Client::keep_alive_once(it, id).await
}
async fn client_range_stream(it: &Client, request: pb::RangeRequest) -> Result<RangeStream, Error> {
    Client::range_stream(it, request).await
}
const _: fn(&Client, pb::WatchCreateRequest, WatchOptions) -> Watch = Client::watch;

implements! { Config: Clone + Debug + Send + Sync }
fields! { Config {
    endpoints: Vec<Endpoint>,
    timeouts: Timeouts,
    retries: Retries,
    request_bytes_max: usize,
    response_bytes_max: usize,
    windows: Windows,
    require_leader: bool,
    credentials: Credentials,
    tls: Option<drystone_tls::Settings>,
} }
const _: fn(Vec<Endpoint>) -> Config = Config::new;
const _: fn([&'static str; 2]) -> Result<Config, Error> = Config::parse;

implements! { Credentials: Clone + Default + PartialEq + Eq + Debug + Send + Sync }
variants! { Credentials { None, Token(String), Password { user: String, password: String } } }

implements! { Retries: Clone + Copy + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Retries { attempts_max: u32, pause: Duration, pause_max: Duration } }

implements! { Timeouts: Clone + Copy + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Timeouts {
    connect: Duration,
    call: Option<Duration>,
    keepalive_interval: Duration,
    keepalive_answer: Duration,
} }

implements! { Windows: Clone + Copy + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Windows { stream_bytes: u32, connection_bytes: u32 } }

impl<T: Dial> Dial for Mine<T> {
    fn dial(&self, endpoint: &Endpoint) -> Dialing {
        self.0.dial(endpoint)
    }
}

const _: fn(Dialing) -> Pin<Box<dyn Future<Output = io::Result<Box<dyn Stream>>> + Send>> = |it| it;

fn stream(it: TcpStream) -> Box<dyn Stream> {
    Box::new(it)
}

implements! { SystemDialer: Clone + Copy + Debug + Default + Dial + Send + Sync }

implements! { Endpoint: Clone + Debug + PartialEq + Eq + FromStr + Display + Send + Sync }
const _: fn(&str) -> Result<Endpoint, EndpointError> = Endpoint::parse;
const _: fn(&Endpoint) -> &str = Endpoint::as_str;
const _: fn(&Endpoint) -> &Target = Endpoint::target;
const _: fn(&Endpoint, bool) -> bool = Endpoint::is_secure;
const _: fn(&Endpoint) -> &Authority = Endpoint::authority;

implements! { EndpointError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { EndpointError {
    UnknownScheme { endpoint: String, scheme: String },
    MissingPort { endpoint: String },
    Malformed { endpoint: String },
} }

implements! { Target: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Target { Tcp(String), Unix(PathBuf) } }

implements! { Error: Clone + Debug + std::error::Error + Send + Sync }
variants! { Error {
    NoEndpoints,
    Endpoint(EndpointError),
    Tls { message: String },
    Server { code: Code, message: String },
    Deadline,
    Unreachable { message: String },
    Lost { message: String },
    Token,
    RequestTooLarge { bytes: usize, bytes_max: usize },
} }
const _: fn(&Error) -> Code = Error::code;
const _: fn(&Error, &str) -> bool = Error::is_server;

implements! { KeepAlive: Debug + Send + Sync }
async fn keep_alive_next(it: &mut KeepAlive) -> Result<Option<pb::LeaseKeepAliveResponse>, Error> {
    KeepAlive::next(it).await
}

implements! { RangeStream: Debug + Send + Sync }
async fn range_stream_message(it: &mut RangeStream) -> Result<Option<pb::RangeResponse>, Error> {
    RangeStream::message(it).await
}
async fn range_stream_merged(it: RangeStream) -> Result<pb::RangeResponse, Error> {
    RangeStream::merged(it).await
}

implements! { Resolver: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
variants! { Resolver { System, At(SocketAddr) } }

implements! { SrvError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { SrvError {
    System { message: String },
    Lookup { name: String, message: String },
    Neither { secure: Box<SrvError>, clear: Box<SrvError> },
} }

implements! { SrvTarget: Clone + Debug + PartialEq + Eq + PartialOrd + Ord + Send + Sync }
fields! { SrvTarget { priority: u16, host: String, port: u16 } }
const _: fn(&SrvTarget) -> String = SrvTarget::authority;

async fn call_discover_endpoints(
    domain: &str,
    suffix: &str,
    resolver: Resolver,
) -> Result<Vec<String>, SrvError> {
    discover_endpoints(domain, suffix, resolver).await
}
async fn call_lookup_srv(
    service: &str,
    domain: &str,
    resolver: Resolver,
) -> Result<Vec<SrvTarget>, SrvError> {
    lookup_srv(service, domain, resolver).await
}

implements! { Transport: Clone + Debug + tower_service::Service<Request<Body>> + Send + Sync }
const _: fn(&Config) -> Result<Transport, Error> = Transport::new;
const _: fn(&Config, Arc<dyn Dial>) -> Result<Transport, Error> = Transport::over;
async fn transport_connect(it: &Transport) -> Result<(), Error> {
    Transport::connect(it).await
}
const _: fn(&Transport) -> usize = Transport::endpoints;

implements! { Watch: Debug + Send + Sync }
async fn watch_next(it: &mut Watch) -> Result<Option<pb::WatchResponse>, Error> {
    Watch::next(it).await
}
const _: fn(&mut Watch) = Watch::request_progress;

implements! { WatchOptions: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { WatchOptions { require_leader: bool, created_notify: bool } }

implements! { testing::SrvRecord: Clone + Debug + Send + Sync }
fields! { testing::SrvRecord { name: String, priority: u16, target: String, port: u16 } }
const _: fn(&str, &str, u16) -> testing::SrvRecord = testing::SrvRecord::new;

implements! { testing::NameServer: Debug + Send + Sync }
async fn name_server_start(records: Vec<testing::SrvRecord>) -> io::Result<testing::NameServer> {
    testing::NameServer::start(records).await
}
const _: fn(&testing::NameServer) -> SocketAddr = testing::NameServer::address;

const _: fn(drystone_client::Pair) -> drystone_tls::Pair = |it| it;
const _: fn(drystone_client::TlsSettings) -> drystone_tls::Settings = |it| it;
const _: fn(drystone_client::Code) -> tonic::Code = |it| it;
