//! Authentication and authorization: the only way from a request to the store.
//!
//! Proposals, snapshots, requests to the apply thread and watchers all need an [`Authority`]. Only
//! two functions make one: [`check`], which checks the caller's permissions for the
//! request, and [`Authority::of_this_member`], for actions of the member itself.
//!
//! The check here keeps requests out of the log that would be refused anyway, and protects reads,
//! which never enter it. A proposal is checked again by the state machine when it is applied.

use crate::auth::tokens::TokenOwner;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_auth::{Auth, Identity, Need};
use drystone_limits::connection::ConnectionInfo;
use drystone_limits::fair::ClientId;
use drystone_limits::memory::Reservation;
use drystone_limits::read_batch::ReadBatch;
use drystone_machine::{Attachments, Author, AuthorKind, Call, NoAttachments, convert, needs};
use drystone_observability::calls::Record;
use drystone_peer::ForwardedClient;
use drystone_types::LeaseId;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request};

/// Prefix of a token in HTTP's `Authorization` header.
const BEARER: &str = "Bearer ";

/// Header that the JSON gateway sets on its calls. Their connection's certificate does not identify
/// the caller.
const OF_GATEWAY: &str = "grpcgateway-accept";

/// Root may do everything, so the needs of its requests are not computed.
static ROOT_NEEDS: [Need; 1] = [Need::Root];

/// The credentials of a call.
#[derive(Clone, Default)]
pub(crate) struct Caller {
    token: Option<Arc<str>>,
    /// The common name of the connection's certificate, if such names are users. Empty for a
    /// certificate without one.
    common_name: Option<Arc<str>>,
    /// The call's record for logs and traces.
    record: Option<Arc<Record>>,
    /// The calls that arrived together with this one.
    reads: Option<Arc<ReadBatch>>,
    /// The client of its connection.
    client: ClientId,
    memory: Option<Arc<Reservation>>,
}

/// Does not print the token.
impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller")
            .field("has_token", &self.token.is_some())
            .field("common_name", &self.common_name)
            .finish()
    }
}

impl Caller {
    /// Reads the first value of `token`, or else of `authorization`. A value that is not text is an
    /// invalid token. Without a token the common name of the connection's certificate counts,
    /// unless the call comes through the gateway.
    pub(crate) fn of(metadata: &MetadataMap, extensions: &Extensions) -> Self {
        let value = metadata.get("token").or_else(|| metadata.get("authorization"));
        let token = value.map(|value| strip(value.to_str().unwrap_or_default()));
        let connection = extensions.get::<ConnectionInfo>();
        let common_name = connection.and_then(|known| known.peer.common_name.clone());
        let by_gateway = metadata.contains_key(OF_GATEWAY);
        let is_ignored = |name: &&Arc<str>| by_gateway && token.is_none() && !name.is_empty();
        if let Some(common_name) = common_name.as_ref().filter(is_ignored) {
            tracing::warn!(
                "common-name" = %common_name,
                "ignoring common name in gRPC-gateway proxy request"
            );
        }
        Self {
            token,
            common_name: common_name.filter(|_| !by_gateway),
            record: extensions.get::<Arc<Record>>().cloned(),
            reads: None,
            client: connection.map(|known| known.client).unwrap_or_default(),
            memory: extensions.get::<Arc<Reservation>>().cloned(),
        }
    }

    /// The same credentials for another call.
    pub(crate) fn for_call(
        &self,
        record: Arc<Record>,
        reads: Arc<ReadBatch>,
        memory: Arc<Reservation>,
    ) -> Self {
        Self { record: Some(record), reads: Some(reads), memory: Some(memory), ..self.clone() }
    }

    /// The client as far as it is known before authentication.
    pub(crate) fn client(&self) -> ClientId {
        self.client
    }

    /// The call's memory, if it came from a client.
    pub(crate) fn memory(&self) -> Option<&Reservation> {
        self.memory.as_deref()
    }

    pub(crate) fn reads(&self) -> Option<&ReadBatch> {
        self.reads.as_deref()
    }

    /// The original caller of a request that another member forwarded.
    pub(crate) fn passed_on(passed_on: ForwardedClient) -> Self {
        let ForwardedClient { token, common_name } = passed_on;
        let common_name = common_name.map(Into::into);
        Self { token: token.as_deref().map(strip), common_name, ..Self::default() }
    }

    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// The call's record, if it came from a client.
    pub(crate) fn record(&self) -> Option<&Arc<Record>> {
        self.record.as_ref()
    }

    /// The credentials for a forwarded request. With a token the common name is ignored, so it is
    /// not sent.
    pub(crate) fn to_pass_on(&self) -> ForwardedClient {
        let owned = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
        let token = owned(&self.token);
        let common_name = if token.is_some() { None } else { owned(&self.common_name) };
        ForwardedClient { token, common_name }
    }
}

/// Splits a request into its caller and its message.
pub(crate) fn split<T>(request: Request<T>) -> (Caller, T) {
    (Caller::of(request.metadata(), request.extensions()), request.into_inner())
}

fn strip(token: &str) -> Arc<str> {
    token.strip_prefix(BEARER).unwrap_or(token).into()
}

/// A request whose required permissions follow from its message.
pub(crate) trait ClientRequest {
    /// The request as the permission check takes it.
    fn call(&self) -> Call<'_>;
}

macro_rules! client_requests {
    ($($message:ident as $call:ident),* $(,)?) => {
        $(impl ClientRequest for pb::$message {
            fn call(&self) -> Call<'_> {
                Call::$call(self)
            }
        })*
    };
}

client_requests! {
    RangeRequest as Range,
    PutRequest as Put,
    DeleteRangeRequest as DeleteRange,
    TxnRequest as Txn,
    CompactionRequest as Compact,
    WatchCreateRequest as WatchCreate,
    LeaseGrantRequest as LeaseGrant,
    LeaseRevokeRequest as LeaseRevoke,
    LeaseKeepAliveRequest as LeaseKeepAlive,
    LeaseTimeToLiveRequest as LeaseTimeToLive,
    LeaseLeasesRequest as LeaseLeases,
    MemberAddRequest as MemberAdd,
    MemberRemoveRequest as MemberRemove,
    MemberUpdateRequest as MemberUpdate,
    MemberListRequest as MemberList,
    MemberPromoteRequest as MemberPromote,
    AlarmRequest as Alarm,
    StatusRequest as Status,
    DefragmentRequest as Defragment,
    HashRequest as Hash,
    HashKvRequest as HashKv,
    SnapshotRequest as Snapshot,
    MoveLeaderRequest as MoveLeader,
    DowngradeRequest as Downgrade,
    AuthEnableRequest as AuthEnable,
    AuthDisableRequest as AuthDisable,
    AuthStatusRequest as AuthStatus,
    AuthenticateRequest as Authenticate,
    AuthUserAddRequest as UserAdd,
    AuthUserGetRequest as UserGet,
    AuthUserListRequest as UserList,
    AuthUserDeleteRequest as UserDelete,
    AuthUserChangePasswordRequest as UserChangePassword,
    AuthUserGrantRoleRequest as UserGrantRole,
    AuthUserRevokeRoleRequest as UserRevokeRole,
    AuthRoleAddRequest as RoleAdd,
    AuthRoleGetRequest as RoleGet,
    AuthRoleListRequest as RoleList,
    AuthRoleDeleteRequest as RoleDelete,
    AuthRoleGrantPermissionRequest as RoleGrantPermission,
    AuthRoleRevokePermissionRequest as RoleRevokePermission,
}

/// Permission to act, for an authenticated caller or for the member itself.
#[derive(Clone)]
pub(crate) struct Authority {
    who: Option<Identity>,
    /// For a watcher with a token: the hash of its user's password at the time of the check.
    password_hash: Option<Bytes>,
    /// The state of authentication when it was granted.
    auth_state: AuthState,
    /// The record of the call that it was granted for.
    record: Option<Arc<Record>>,
    /// The client of the call's connection.
    client: ClientId,
    /// Set if the member proposes in its own name what a client has asked for.
    on_behalf: Option<Box<OnBehalf>>,
}

#[derive(Clone)]
struct OnBehalf {
    user: String,
    kind: AuthorKind,
}

/// Does not print the hash.
impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority").field("who", &self.who).finish_non_exhaustive()
    }
}

#[derive(Clone)]
enum AuthState {
    ThisMember,
    AuthOff,
    /// The revision of users and roles, and what the caller needed then.
    Revision(u64, Cow<'static, [Need]>),
}

impl Authority {
    /// For actions that no client requested: alarms, expired leases, publishing the member,
    /// automatic compaction, requests of other members. Never for a client's request.
    pub(crate) fn of_this_member() -> Self {
        let who = Some(Identity::server());
        Self {
            who,
            password_hash: None,
            auth_state: AuthState::ThisMember,
            record: None,
            client: ClientId::default(),
            on_behalf: None,
        }
    }

    /// For the entry that records a caller's login as `user`.
    pub(crate) fn of_login(caller: &Caller, user: &str, kind: AuthorKind) -> Self {
        let on_behalf = Some(Box::new(OnBehalf { user: user.to_owned(), kind }));
        Self { record: caller.record.clone(), on_behalf, ..Self::of_this_member() }
    }

    /// What an entry with a header says of its author. The header has the user.
    pub(crate) fn author(&self, time_ms: u64) -> Author<'_> {
        let (address, common_name) =
            self.record.as_deref().map(Record::connection).unwrap_or_default();
        let (name, kind) = match (&self.on_behalf, &self.who) {
            (Some(on_behalf), _) => (on_behalf.user.as_str(), on_behalf.kind),
            _ if matches!(self.auth_state, AuthState::ThisMember) => ("", AuthorKind::Member),
            (None, Some(_)) => ("", AuthorKind::Client),
            (None, None) => (common_name, AuthorKind::Client),
        };
        Author { time_ms, address, name: name.as_bytes(), kind }
    }

    /// The same for a change of membership, which has no header.
    pub(crate) fn author_with_user(&self, time_ms: u64) -> Author<'_> {
        let author = self.author(time_ms);
        match &self.who {
            Some(who) if author.kind == AuthorKind::Client => {
                Author { name: who.user.as_bytes(), ..author }
            }
            _ => author,
        }
    }

    /// The client that is charged for the work in fair queues.
    pub(crate) fn client(&self) -> ClientId {
        self.who.as_ref().map_or(self.client, |who| ClientId::named(&who.user))
    }

    /// The record of the call that it was granted for, if any.
    pub(crate) fn record(&self) -> Option<&Arc<Record>> {
        self.record.as_ref()
    }

    /// The same permission, but acting as the member itself.
    pub(crate) fn in_own_name(self) -> Self {
        let user = self.who.map(|who| who.user).unwrap_or_default();
        let on_behalf = Some(Box::new(OnBehalf { user, kind: AuthorKind::Client }));
        Self { who: Some(Identity::server()), on_behalf, ..self }
    }

    /// The identity that the log entry names.
    pub(crate) fn who(&self) -> Option<&Identity> {
        self.who.as_ref()
    }

    /// The hash of the password that a watcher's login depends on.
    pub(crate) fn password_hash(&self) -> Option<&Bytes> {
        self.password_hash.as_ref()
    }

    /// Checks that the caller still has the permissions that it was granted with. A snapshot taken before
    /// this check contains nothing that was written after one of them was revoked.
    ///
    /// # Errors
    /// [`EtcdError::AuthOldRevision`] when it has lost one, or its login has ended.
    pub(crate) fn holds(&self, auth: &Auth) -> Result<(), EtcdError> {
        let holds = match &self.auth_state {
            AuthState::ThisMember => true,
            AuthState::AuthOff => !auth.is_enabled(),
            AuthState::Revision(revision, needs) => {
                !auth.is_enabled()
                    || auth.revision() == *revision
                    || self.is_granted_again(auth, *revision, needs)
            }
        };
        if holds { Ok(()) } else { Err(EtcdError::AuthOldRevision) }
    }

    fn is_granted_again(&self, auth: &Auth, granted_at: u64, needs: &[Need]) -> bool {
        let Some(Identity { user, .. }) = &self.who else { return false };
        let now = Identity { user: user.clone(), revision: auth.revision() };
        !has_ended(auth, user, granted_at) && auth.decide(Some(&now), needs).is_ok()
    }
}

/// A request with the permission to execute it.
#[derive(Debug)]
pub(crate) struct Authorized<T> {
    request: T,
    authority: Authority,
}

impl<T> Authorized<T> {
    pub(crate) fn new(request: T, authority: Authority) -> Self {
        Self { request, authority }
    }

    /// The request and the permission.
    pub(crate) fn into_parts(self) -> (T, Authority) {
        (self.request, self.authority)
    }
}

/// Keys attached to leases that a response contains. The caller must be allowed to read them.
pub(crate) struct AttachedKeys<'a>(pub(crate) &'a [Bytes]);

impl Attachments for AttachedKeys<'_> {
    fn attached(&self, _: LeaseId) -> Vec<Bytes> {
        self.0.to_vec()
    }

    fn all_attached(&self) -> Vec<Bytes> {
        self.0.to_vec()
    }
}

/// Whether `who` has the permissions that `call` needs.
pub(crate) fn decide(
    auth: &Auth,
    who: Option<&Identity>,
    call: &Call<'_>,
    attachments: &dyn Attachments,
) -> Result<(), EtcdError> {
    if auth.is_open_to(who) {
        return Ok(());
    }
    auth.decide(who, &needs(call, attachments)).map_err(convert::denial)
}

/// Refuses a JWT from before its user's password was changed, or before the user was added again,
/// for all calls that a name without a user could not make too. The state machine refuses it for
/// keys only, and must stay so to apply entries as etcd does. Other changes do not end the token, so
/// that a script can manage users with one login.
fn check_login(auth: &Auth, who: &Identity, call: &Call<'_>) -> Result<(), EtcdError> {
    if who.revision >= auth.revision() || !has_ended(auth, &who.user, who.revision) {
        return Ok(());
    }
    // The keys of a lease are not known here, and etcd lets root delete them at any revision.
    let needs_user = matches!(call, Call::LeaseRevoke(_))
        || needs(call, &NoAttachments).iter().any(|need| *need != Need::User);
    if needs_user { Err(EtcdError::AuthOldRevision) } else { Ok(()) }
}

/// Whether a login that was valid at `revision` has ended since.
fn has_ended(auth: &Auth, user: &str, revision: u64) -> bool {
    auth.password_revision(user).is_some_and(|changed| revision < changed)
}

/// The caller's identity: from the token, or without one from the certificate. `None` while
/// authentication is off.
///
/// `auth` must be taken before `read` is called: if users change in between, the identity's revision
/// is too old and the request is retried, never too new.
///
/// # Errors
/// [`EtcdError::InvalidAuthToken`] for a token that `read` does not accept.
fn identify(
    auth: &Auth,
    caller: &Caller,
    read: impl FnOnce(&str) -> Option<TokenOwner>,
) -> Result<Option<Identity>, EtcdError> {
    if !auth.is_enabled() {
        return Ok(None);
    }
    let auth_revision = auth.revision();
    if let Some(token) = &caller.token {
        let owner = read(token).ok_or(EtcdError::InvalidAuthToken)?;
        if !owner.is_signed && has_ended(auth, &owner.user, owner.revision) {
            return Err(EtcdError::InvalidAuthToken);
        }
        let revision = if owner.is_signed { owner.revision } else { auth_revision };
        return Ok(Some(Identity { user: owner.user, revision }));
    }
    let Some(name) = caller.common_name.as_deref() else { return Ok(None) };
    tracing::debug!(
        "common-name" = name,
        "user-name" = name,
        revision = auth_revision,
        "found command name"
    );
    Ok(Some(Identity { user: name.to_owned(), revision: auth_revision }))
}

/// Authenticates the caller, and checks its permissions for `request`. `read` finds the owner of a token.
pub(crate) fn check(
    auth: &Auth,
    caller: &Caller,
    request: &impl ClientRequest,
    read: impl FnOnce(&str) -> Option<TokenOwner>,
) -> Result<Authority, EtcdError> {
    let who = identify(auth, caller, read)?;
    if let (Some(record), Some(who)) = (&caller.record, &who)
        && !who.user.is_empty()
    {
        record.authenticated(&who.user);
    }
    let auth_state = if !auth.is_enabled() {
        AuthState::AuthOff
    } else if auth.is_open_to(who.as_ref()) {
        AuthState::Revision(auth.revision(), Cow::Borrowed(&ROOT_NEEDS))
    } else {
        let needs = needs(&request.call(), &NoAttachments);
        auth.decide(who.as_ref(), &needs).map_err(convert::denial)?;
        AuthState::Revision(auth.revision(), needs.into())
    };
    let mut password_hash = None;
    if let Some(who) = who.as_ref().filter(|_| caller.token.is_some()) {
        check_login(auth, who, &request.call())?;
        if let Call::WatchCreate(_) = request.call() {
            let user = auth.user(&who.user);
            password_hash = user.map(|user| Bytes::copy_from_slice(user.password_hash()));
        }
    }
    Ok(Authority {
        who,
        password_hash,
        auth_state,
        record: caller.record.clone(),
        client: caller.client,
        on_behalf: None,
    })
}

/// Why a watcher is refused, as Go's gRPC formats errors: clients search for these texts. All other
/// errors count as a denied permission, as in etcd.
pub(crate) fn cancel_reason(error: EtcdError) -> String {
    let error = match error {
        EtcdError::UserEmpty | EtcdError::InvalidAuthToken | EtcdError::AuthOldRevision => error,
        _ => EtcdError::PermissionDenied,
    };
    let code = match error {
        EtcdError::UserEmpty | EtcdError::AuthOldRevision => "InvalidArgument",
        EtcdError::InvalidAuthToken => "Unauthenticated",
        _ => "PermissionDenied",
    };
    format!("rpc error: code = {code} desc = {}", error.message())
}

#[cfg(test)]
mod tests;
