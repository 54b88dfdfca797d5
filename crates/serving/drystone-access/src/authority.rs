//! Authenticates a caller, and checks its permissions.

use crate::caller::Caller;
use crate::request::{Access, ClientRequest};
use crate::tokens::{TokenOwner, password_tag};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_auth::{Auth, Identity, Need};
use drystone_go::origin::Origin;
use drystone_limits::fair::ClientId;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Tenant, ToTenant, tenant_of};
use drystone_machine::{Attachments, Author, AuthorKind, Call, NoAttachments, convert};
use drystone_observability::calls::Record;
use drystone_types::LeaseId;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// Root may do everything, so the needs of its requests are not computed.
static ROOT_NEEDS: [Need; 1] = [Need::Root];

/// Permission to act, for an authenticated caller or for the member itself.
#[derive(Clone)]
pub struct Authority {
    who: Option<Identity>,
    /// If that is a tenant's user.
    tenant: Option<Arc<Tenant>>,
    /// For a watcher with a token: the hash of its user's password at the time of the check.
    password_hash: Option<Bytes>,
    /// The state of authentication when it was granted.
    auth_state: AuthState,
    /// The record of the call that it was granted for.
    record: Option<Arc<Record>>,
    /// The client of the call's connection.
    client: ClientId,
    /// Set if the author is not simply the user and the connection of the call.
    on_behalf: Option<Box<OnBehalf>>,
}

#[derive(Clone)]
struct OnBehalf {
    user: String,
    kind: AuthorKind,
    /// Set for a call that another member has forwarded, and for a summary of failed logins.
    origin: Option<Origin>,
    /// The number of failed logins in a summary, or 0.
    count: u64,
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
    /// With the user that the caller's certificate will stand for once authentication is enabled.
    AuthOff(Option<Arc<str>>),
    /// The revision of users and roles, and what the caller needed then.
    Revision(u64, Cow<'static, [Need]>),
}

impl Authority {
    /// For actions that no client requested: alarms, expired leases, publishing the member,
    /// automatic compaction, requests of other members. Never for a client's request.
    pub fn of_this_member() -> Self {
        let who = Some(Identity::server());
        Self {
            who,
            tenant: None,
            password_hash: None,
            auth_state: AuthState::ThisMember,
            record: None,
            client: ClientId::default(),
            on_behalf: None,
        }
    }

    /// [`Authority::of_this_member`] whose entries are refused once `user` has been deleted.
    #[must_use]
    pub fn of_this_member_as(user: &str) -> Self {
        Self {
            who: Some(Identity { user: user.to_owned(), ..Identity::server() }),
            ..Self::of_this_member()
        }
    }

    /// For the entry that records a caller's login as `user`.
    pub fn of_login(caller: &Caller, user: &str, kind: AuthorKind) -> Self {
        let on_behalf =
            Some(Box::new(OnBehalf { user: user.to_owned(), kind, origin: None, count: 0 }));
        Self { record: caller.record.clone(), on_behalf, ..Self::of_this_member() }
    }

    /// For the entry that stands for `count` failed logins.
    pub fn of_failed_logins(user: String, origin: Origin, count: u64) -> Self {
        let on_behalf =
            OnBehalf { user, kind: AuthorKind::FailedLogin, origin: Some(origin), count };
        Self { on_behalf: Some(Box::new(on_behalf)), ..Self::of_this_member() }
    }

    /// See [`Self::of_failed_logins`]. 0 for any other entry.
    fn count(&self) -> u64 {
        self.on_behalf.as_ref().map_or(0, |it| it.count)
    }

    /// What an entry with a header says of its author. The header has the user.
    pub fn author(&self, time_ms: u64) -> Author<'_> {
        let forwarded = self.on_behalf.as_ref().and_then(|it| it.origin.as_ref());
        let origin = forwarded.or(self.record.as_ref().map(|record| &record.origin));
        let common_name = origin.and_then(|it| it.common_name.as_deref()).unwrap_or_default();

        let (name, kind) = match (self.on_behalf.as_deref(), &self.who) {
            (Some(it), _) if it.kind != AuthorKind::Client || !it.user.is_empty() => {
                (it.user.as_str(), it.kind)
            }
            _ if matches!(self.auth_state, AuthState::ThisMember) => ("", AuthorKind::Member),
            (None, Some(who)) if !who.user.is_empty() => ("", AuthorKind::Client),
            _ => (common_name, AuthorKind::Client),
        };
        let (address, proxy) = origin.map(|it| (it.address, it.proxy)).unwrap_or_default();
        Author { time_ms, address, proxy, name: name.as_bytes(), kind, count: self.count() }
    }

    /// The same permission for a call that another member has received from `origin`.
    pub fn forwarded_from(self, origin: Option<Origin>) -> Self {
        let on_behalf =
            OnBehalf { user: String::new(), kind: AuthorKind::Client, origin, count: 0 };
        Self { on_behalf: Some(Box::new(on_behalf)), ..self }
    }

    /// The same for a change of membership, which has no header.
    pub fn author_with_user(&self, time_ms: u64) -> Author<'_> {
        let author = self.author(time_ms);
        match &self.who {
            Some(who) if author.kind == AuthorKind::Client => {
                Author { name: who.user.as_bytes(), ..author }
            }
            _ => author,
        }
    }

    /// The client that is charged for the work in fair queues.
    pub fn client(&self) -> ClientId {
        self.who.as_ref().map_or(self.client, |who| ClientId::named(&who.user))
    }

    /// The record of the call that it was granted for, if any.
    pub fn record(&self) -> Option<&Arc<Record>> {
        self.record.as_ref()
    }

    /// The same permission, but acting as the member itself.
    pub fn in_own_name(self) -> Self {
        let user = self.who.map(|who| who.user).unwrap_or_default();
        let on_behalf =
            Some(Box::new(OnBehalf { user, kind: AuthorKind::Client, origin: None, count: 0 }));
        Self { who: Some(Identity::server()), on_behalf, ..self }
    }

    /// The identity that the log entry names.
    pub fn who(&self) -> Option<&Identity> {
        self.who.as_ref()
    }

    /// The caller's tenant. Its request has the keys and leases of the store now, and so will the answer.
    pub fn tenant(&self) -> Option<&Arc<Tenant>> {
        self.tenant.as_ref()
    }

    /// Makes an answer one for the caller. Each answer with keys or leases must pass here.
    ///
    /// # Errors
    /// If it has a key that is not the tenant's.
    pub fn translate(&self, answer: &mut impl ToTenant) -> Result<(), EtcdError> {
        self.tenant.as_ref().map_or(Ok(()), |tenant| answer.to_tenant(tenant))
    }

    /// The user whose permissions a watcher follows, also if authentication is only enabled later.
    pub fn watching_user(&self) -> Option<&str> {
        match &self.auth_state {
            AuthState::AuthOff(name) => name.as_deref(),
            _ => self.who.as_ref().map(|who| &*who.user),
        }
    }

    /// The hash of the password that a watcher's login depends on.
    pub fn password_hash(&self) -> Option<&Bytes> {
        self.password_hash.as_ref()
    }

    /// Checks that the caller still has the permissions that it was granted with. A snapshot taken before
    /// this check contains nothing that was written after one of them was revoked.
    ///
    /// # Errors
    /// [`EtcdError::AuthOldRevision`] when it has lost one, or its login has ended. If its tenant has gone
    /// offline since, the error that a new request would get.
    pub fn holds(&self, auth: &Auth) -> Result<(), EtcdError> {
        let holds = match &self.auth_state {
            AuthState::ThisMember => true,
            AuthState::AuthOff(_) => !auth.is_enabled(),
            AuthState::Revision(revision, _) if auth.revision() == *revision => true,
            AuthState::Revision(_, needs) => {
                self.check_tenant(auth, needs)?;
                !auth.is_enabled() || self.identity_in(auth).is_some()
            }
        };
        if holds { Ok(()) } else { Err(EtcdError::AuthOldRevision) }
    }

    /// A tenant keeps its role while its keys here are stale or incomplete, so permissions do not cover this.
    fn check_tenant(&self, auth: &Auth, needs: &[Need]) -> Result<(), EtcdError> {
        let Some(then) = &self.tenant else { return Ok(()) };
        let uses_keys = needs.iter().any(|need| matches!(need, Need::Read(_) | Need::Write(_)));
        match auth.tenant(&then.name).filter(|now| now.id == then.id).map(|now| now.lifecycle()) {
            Some(now) if uses_keys && now.is_removed() => Err(EtcdError::PermissionDenied),
            Some(now) if now.is_elsewhere() => Err(EtcdError::TenantElsewhere),
            Some(now) if uses_keys && !now.is_online() => Err(EtcdError::TenantImporting),
            _ => Ok(()),
        }
    }

    /// The caller's identity at the auth revision of `auth`, if it would be granted the same there.
    pub fn identity_in(&self, auth: &Auth) -> Option<Identity> {
        let (AuthState::Revision(granted_at, needs), Some(Identity { user, .. })) =
            (&self.auth_state, &self.who)
        else {
            return None;
        };
        let now = Identity { user: user.clone(), revision: auth.revision() };
        let id = |tenant: &Arc<Tenant>| tenant.id;
        let is_granted = !has_ended(auth, user, *granted_at)
            && auth.tenant(user).map(id) == self.tenant.as_ref().map(id)
            && auth.decide(Some(&now), needs).is_ok();
        is_granted.then_some(now)
    }
}

/// A request with the permission to execute it.
#[derive(Debug)]
pub struct Authorized<T> {
    request: T,
    authority: Authority,
}

impl<T> Authorized<T> {
    /// Pairs a request with the authority that allows it.
    pub fn new(request: T, authority: Authority) -> Self {
        Self { request, authority }
    }

    /// See [`Authority::tenant`].
    pub fn tenant(&self) -> Option<&Arc<Tenant>> {
        self.authority.tenant()
    }

    /// The request and the permission.
    pub fn into_parts(self) -> (T, Authority) {
        (self.request, self.authority)
    }
}

/// Keys attached to leases that a response contains. The caller must be allowed to read them.
#[derive(Debug)]
pub struct AttachedKeys<'a>(pub &'a [Bytes]);

impl Attachments for AttachedKeys<'_> {
    fn attached(&self, _: LeaseId) -> Vec<Bytes> {
        self.0.to_vec()
    }

    fn all_attached(&self) -> Vec<Bytes> {
        self.0.to_vec()
    }
}

/// Whether `who` has the permissions that `access` needs.
pub fn decide(
    auth: &Auth,
    who: Option<&Identity>,
    access: &Access<'_>,
    attachments: &dyn Attachments,
) -> Result<(), EtcdError> {
    if auth.is_open_to(who) {
        return Ok(());
    }
    let tenant = tenant_of(auth, who).map(|tenant| &**tenant);
    auth.decide(who, &access.needs(tenant, attachments)?).map_err(convert::denial)
}

/// Refuses a JWT from before its user's password was changed, or before the user was added again,
/// for all calls that a name without a user could not make too. The state machine refuses it for
/// keys only, and must stay so to apply entries as etcd does. Other changes do not end the token, so
/// that a script can manage users with one login.
fn check_login(auth: &Auth, who: &Identity, access: &Access<'_>) -> Result<(), EtcdError> {
    if who.revision >= auth.revision() || !has_ended(auth, &who.user, who.revision) {
        return Ok(());
    }
    // A tenant's leases and size are its own, and the token may be of an earlier tenant of that name.
    let is_tenant = auth.tenant(&who.user).is_some();
    // The keys of a lease are not known here, and etcd lets root delete them at any revision.
    let needs_user = matches!(access, Access::Etcd(Call::LeaseRevoke(_)))
        || access.needs(None, &NoAttachments)?.iter().any(|need| is_tenant || *need != Need::User);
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
        let has_ended_by_revision = || has_ended(auth, &owner.user, owner.revision);
        // A restore takes the revision back, so it does not reveal a token from after the snapshot.
        let is_of_other_password = owner.password_tag.as_ref().is_some_and(|tag| {
            auth.user(&owner.user).is_some_and(|user| *tag != password_tag(user.password_hash()))
                && !has_ended_by_revision()
        });
        if is_of_other_password || !owner.is_signed && has_ended_by_revision() {
            return Err(EtcdError::InvalidAuthToken);
        }
        // As in etcd, any change of users outdates a signed token. A tenant must not notice the others.
        let lasts = !owner.is_signed
            || auth.tenant(&owner.user).is_some() && !has_ended(auth, &owner.user, owner.revision);
        let revision = if lasts { auth_revision } else { owner.revision };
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
/// If it is granted to a tenant, `request` becomes what the tenant means in the store.
pub fn check(
    auth: &Auth,
    caller: &Caller,
    request: &mut impl ClientRequest,
    read: impl FnOnce(&str) -> Option<TokenOwner>,
) -> Result<Authority, EtcdError> {
    let who = identify(auth, caller, read)?;
    if let (Some(record), Some(who)) = (&caller.record, &who)
        && !who.user.is_empty()
    {
        record.authenticated(&who.user);
    }

    // A tenant's permissions apply to the keys in the store, so its request is translated first.
    let tenant = tenant_of(auth, who.as_ref());
    let mut in_store = None;
    let auth_state = if !auth.is_enabled() {
        let is_user = |name: &Arc<str>| caller.token.is_none() && !name.is_empty();
        AuthState::AuthOff(caller.common_name.clone().filter(is_user))
    } else if auth.is_open_to(who.as_ref()) {
        AuthState::Revision(auth.revision(), Cow::Borrowed(&ROOT_NEEDS))
    } else {
        if let Some(tenant) = tenant {
            caller.record.iter().for_each(|record| record.confined_to(&tenant.prefix));
            in_store = request.in_store(tenant)?;
        }
        let access = in_store.as_ref().unwrap_or(request).access();
        let needs = match request.privilege().and_then(|it| it.role_of(auth, &who.as_ref()?.user)) {
            Some(role) => vec![Need::RoleOrRoot(role.clone())],
            None => access.needs(tenant.map(|tenant| &**tenant), &NoAttachments)?,
        };
        auth.decide(who.as_ref(), &needs).map_err(convert::denial)?;
        // In etcd a certificate needs no user for leases and the status. A purged tenant still has its
        // certificate, and would have neither limits nor a confined view.
        let has_no_user = || who.as_ref().is_some_and(|who| auth.user(&who.user).is_none());
        if auth.has_tenants() && !needs.is_empty() && has_no_user() {
            return Err(EtcdError::PermissionDenied);
        }
        AuthState::Revision(auth.revision(), needs.into())
    };

    // A token ends with its password, and so do the watches that it has opened.
    let mut password_hash = None;
    if caller.token.is_some()
        && let Some(who) = &who
    {
        check_login(auth, who, &request.access())?;
        if let Access::Etcd(Call::WatchCreate(_)) = request.access() {
            let user = auth.user(&who.user);
            password_hash = user.map(|user| Bytes::copy_from_slice(user.password_hash()));
        }
    }

    // The request changes only on success, because a refused one may be checked again.
    if let Some(in_store) = in_store {
        *request = in_store;
    }
    Ok(Authority {
        who,
        tenant: tenant.cloned(),
        password_hash,
        auth_state,
        record: caller.record.clone(),
        client: caller.client,
        on_behalf: None,
    })
}

/// Why a watcher is refused, as Go's gRPC formats errors: clients search for these texts. Errors
/// that are not named here count as a denied permission, as in etcd.
pub fn cancel_reason(error: EtcdError) -> String {
    let (code, error) = match error {
        EtcdError::UserEmpty | EtcdError::AuthOldRevision => ("InvalidArgument", error),
        EtcdError::InvalidAuthToken => ("Unauthenticated", error),
        EtcdError::TenantWatchLimit => ("ResourceExhausted", error),
        _ => ("PermissionDenied", EtcdError::PermissionDenied),
    };
    format!("rpc error: code = {code} desc = {}", error.message())
}

#[cfg(test)]
mod tests;
