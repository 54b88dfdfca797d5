//! Authentication and authorization as clients see them.

mod advisories;
mod downloads;
mod json;
mod lists;
mod log;
mod members;
mod order;
mod secrets;
mod sweep;
mod table;
mod tokens;
mod watching;

use crate::READY_MAX;
use bytes::Bytes;
use drystone_api::authpb::{Permission, permission};
use drystone_api::etcdserverpb::auth_client::AuthClient;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::*;
use drystone_server::Server;
use std::path::Path;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Request, Status};

/// A user whose role may read and write the keys that begin with `open/`.
pub(crate) const ALICE: &str = "alice";
/// A user without a role.
pub(crate) const NO_ROLES: &str = "no-roles";
pub(crate) const ROOT: &str = "root";

/// A server in this process, with additional arguments.
pub(crate) async fn server(folder: &Path, args: &[&str]) -> (Server, Channel) {
    crate::start_as(crate::config_with(folder, &[&["--bcrypt-cost=4"], args].concat())).await
}

pub(crate) async fn connect(endpoint: String) -> Channel {
    let endpoint = Channel::from_shared(endpoint).unwrap();
    crate::eventually(|| async { endpoint.connect().await.ok() }).await
}

/// `message` with a token.
pub(crate) fn by<T>(token: Option<&str>, message: T) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(token) = token {
        request.metadata_mut().insert("token", token.parse().unwrap());
    }
    request
}

/// A server with authentication enabled, and tokens of its users.
pub(crate) struct Guarded {
    pub(crate) server: Server,
    pub(crate) channel: Channel,
    pub(crate) root: String,
    pub(crate) alice: String,
    pub(crate) no_roles: String,
    _folder: tempfile::TempDir,
}

impl Guarded {
    /// Three users whose passwords are their names, some keys, and lease 7 with a key that only
    /// root may use.
    pub(crate) async fn start(args: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (server, channel) = server(folder.path(), args).await;
        let mut kv = KvClient::new(channel.clone());
        let grant = LeaseGrantRequest { ttl: 600, id: 7 };
        lease_client::LeaseClient::new(channel.clone()).lease_grant(grant).await.unwrap();
        for (key, value, lease) in
            [("open/1", "one", 0), ("open/2", "two", 0), ("secret/1", "hidden", 7)]
        {
            kv.put(put(key, value, lease)).await.unwrap();
        }
        guard(&channel).await;
        Self {
            server,
            root: login(&channel, ROOT).await,
            alice: login(&channel, ALICE).await,
            no_roles: login(&channel, NO_ROLES).await,
            channel,
            _folder: folder,
        }
    }

    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    pub(crate) fn auth(&self) -> AuthClient<Channel> {
        AuthClient::new(self.channel.clone())
    }
}

/// Creates the users and the role, and enables authentication.
pub(crate) async fn guard(channel: &Channel) {
    let mut auth = AuthClient::new(channel.clone());
    for name in [ROOT, ALICE, NO_ROLES] {
        let (name, password) = (name.to_owned(), name.to_owned());
        auth.user_add(AuthUserAddRequest { name, password, ..Default::default() }).await.unwrap();
    }
    auth.role_add(AuthRoleAddRequest { name: "open".into() }).await.unwrap();
    auth.role_grant_permission(grant("open", "open/", "open0")).await.unwrap();
    for (user, role) in [(ROOT, "root"), (ALICE, "open")] {
        let (user, role) = (user.to_owned(), role.to_owned());
        auth.user_grant_role(AuthUserGrantRoleRequest { user, role }).await.unwrap();
    }
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
}

pub(crate) fn grant(role: &str, key: &str, end: &str) -> AuthRoleGrantPermissionRequest {
    AuthRoleGrantPermissionRequest {
        name: role.to_owned(),
        perm: Some(Permission {
            perm_type: permission::Type::Readwrite as i32,
            key: Bytes::copy_from_slice(key.as_bytes()),
            range_end: Bytes::copy_from_slice(end.as_bytes()),
        }),
    }
}

/// Logs in as a user whose password is its name.
pub(crate) async fn login(channel: &Channel, name: &str) -> String {
    authenticate(channel, name, name).await.unwrap()
}

pub(crate) async fn authenticate(
    channel: &Channel,
    name: &str,
    password: &str,
) -> Result<String, Status> {
    let request = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
    let response = AuthClient::new(channel.clone()).authenticate(request).await?;
    Ok(response.into_inner().token)
}

pub(crate) fn put(key: &str, value: &str, lease: i64) -> PutRequest {
    PutRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        lease,
        ..Default::default()
    }
}

pub(crate) fn range(key: &str, end: &str) -> RangeRequest {
    RangeRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        range_end: Bytes::copy_from_slice(end.as_bytes()),
        ..Default::default()
    }
}

/// The first response to a watcher; an error if it was refused.
pub(crate) async fn watch(
    channel: &Channel,
    token: Option<&str>,
    key: &str,
    end: &str,
) -> Result<WatchResponse, Status> {
    use watch_request::RequestUnion::CreateRequest;
    let create = WatchCreateRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        range_end: Bytes::copy_from_slice(end.as_bytes()),
        ..Default::default()
    };
    let create = WatchRequest { request_union: Some(CreateRequest(create)) };
    let open = tokio_stream::StreamExt::chain(tokio_stream::once(create), tokio_stream::pending());
    let mut client = watch_client::WatchClient::new(channel.clone());
    let mut responses = client.watch(by(token, open)).await?.into_inner();
    let first = responses.message().await?.unwrap();
    assert!(first.created);
    if first.canceled {
        assert_eq!(first.watch_id, -1);
        return Err(Status::unknown(first.cancel_reason));
    }
    Ok(first)
}

const DENIED: &str = "etcdserver: permission denied";
const NO_USER: &str = "etcdserver: user name is empty";
const BAD_TOKEN: &str = "etcdserver: invalid auth token";

/// Checks that permission is denied. For a watcher this is in the cancel reason.
#[track_caller]
pub(crate) fn denied<T>(answer: Result<T, Status>) {
    match answer {
        Ok(_) => panic!("it was allowed"),
        Err(status) => assert!(status.message().ends_with(DENIED), "{status:?}"),
    }
}

/// Checks that the request was refused because it has no user.
#[track_caller]
pub(crate) fn unnamed<T>(answer: Result<T, Status>) {
    match answer {
        Ok(_) => panic!("it was allowed"),
        Err(status) => assert!(status.message().ends_with(NO_USER), "{status:?}"),
    }
}
