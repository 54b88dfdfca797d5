//! The Auth service: users, roles, permissions, and logging in.
//!
//! Passwords are handled only in this file and in [`drystone_access::passwords`]: proposals contain
//! their hashes, and the server's log contains neither.

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::services::Services;
use crate::services::accounts::Accounts;
use crate::services::authorizer::Authorizer;
use crate::services::failed_logins::FailedLogins;
use bytes::Bytes;
use drystone_access::passwords::check_length;
use drystone_access::tokens::Tokens;
use drystone_access::{Authority, Caller, split};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::auth_server::Auth;
use drystone_api::etcdserverpb::*;
use drystone_auth::JwtError;
use drystone_machine::command::{AuthCommand, Command};
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::{Answer, AuthReply, AuthorKind, convert};
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// How often a login is retried because users or roles changed while its password was compared.
const LOGIN_TRIES_MAX: usize = 16;

/// Serves `etcdserverpb.Auth`.
#[derive(Clone, Debug)]
pub(crate) struct AuthService {
    cluster: Arc<Cluster>,
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
    accounts: Arc<Accounts>,
    failed_logins: Arc<FailedLogins>,
    has_audit_trail: bool,
}

impl AuthService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            reader: services.reader.clone(),
            proposer: services.proposer.clone(),
            authorizer: services.authorizer.clone(),
            accounts: services.accounts.clone(),
            failed_logins: services.failed_logins.clone(),
            has_audit_trail: services.audit.is_some(),
        }
    }

    fn header(&self) -> Option<ResponseHeader> {
        self.cluster.header(self.cluster.revision())
    }

    /// Proposes a change of users, roles or permissions.
    async fn change(
        &self,
        authority: &Authority,
        change: AuthCommand,
    ) -> Result<Option<ResponseHeader>, Status> {
        match self.proposer.propose(authority, Command::Auth(change)).await? {
            Answer::Auth { mut header, reply: AuthReply::Done } => {
                self.cluster.complete(&mut header);
                Ok(header)
            }
            _ => Err(Status::internal("unexpected result of a user or role change")),
        }
    }

    /// Checks the password and issues a token, both at the same auth revision.
    ///
    /// # Errors
    /// Why the login failed; [`EtcdError::Busy`] when users or roles changed each time.
    async fn login(
        &self,
        caller: &Caller,
        name: &str,
        password: String,
    ) -> Result<String, EtcdError> {
        self.reader.confirm_read().await?;
        for _ in 0..LOGIN_TRIES_MAX {
            let auth = self.cluster.auth();
            // A password is compared even for a user who is unknown or has none, so that the response time does
            // not reveal which users exist, and no failure is cheaper than another.
            let (hash, refusal) = match auth.login(name) {
                Ok(user) => {
                    (Some(Bytes::copy_from_slice(user.password_hash())), EtcdError::AuthFailed)
                }
                Err(error) if !auth.is_enabled() => return Err(convert::auth_refusal(error)),
                Err(error) => (None, convert::auth_refusal(error)),
            };
            let account = auth.tenant(name).map(|tenant| self.accounts.of(tenant));
            let passwords = &self.authorizer.passwords;
            if !passwords
                .matches_login(account.as_deref(), caller.client(), password.clone(), hash.clone())
                .await?
            {
                return Err(self.refuse(caller, name, refusal).await);
            }

            let token =
                self.token(caller, name, auth.revision(), &hash.unwrap_or_default()).await?;
            let now = self.cluster.auth();
            // Other changes outdate only a signed token, and not that of a tenant.
            let lasts =
                matches!(*self.authorizer.tokens, Tokens::Simple(_)) || auth.tenant(name).is_some();
            let is_unchanged = now.treats_alike(&auth, name)
                && now.password_revision(name) == auth.password_revision(name);
            if now.revision() == auth.revision() || lasts && is_unchanged {
                return Ok(token);
            }
        }
        Err(EtcdError::Busy)
    }

    /// Records a failed login. The caller gets `error` also if that fails.
    async fn refuse(&self, caller: &Caller, name: &str, error: EtcdError) -> EtcdError {
        if self.has_audit_trail
            && self.failed_logins.needs_own_entry(&self.proposer, caller, name)
            && let Err(cause) = self.record_login(caller, name, AuthorKind::FailedLogin).await
        {
            tracing::warn!(error = %cause, "a failed login may be missing from the audit log");
        }
        error
    }

    /// Puts a login that has no entry of its own into the log, and so into every member's audit trail. The
    /// request changes nothing, also in etcd.
    async fn record_login(
        &self,
        caller: &Caller,
        name: &str,
        kind: AuthorKind,
    ) -> Result<(), EtcdError> {
        if self.has_audit_trail {
            let authority = Authority::of_login(caller, name, kind);
            self.proposer.propose(&authority, Command::LoginAttempt).await?;
        }
        Ok(())
    }

    /// Issues a token after the password was checked. A simple token is proposed, so that all
    /// members know it.
    async fn token(
        &self,
        caller: &Caller,
        name: &str,
        revision: u64,
        password_hash: &[u8],
    ) -> Result<String, EtcdError> {
        if let Some(signed) = self.authorizer.tokens.sign(name, revision, password_hash) {
            let token = signed.map_err(|error| match error {
                JwtError::VerifyOnly => EtcdError::VerifyOnlyKey,
                error => {
                    tracing::error!(%error, "failed to create a token");
                    EtcdError::AuthFailed
                }
            })?;
            self.record_login(caller, name, AuthorKind::Login).await?;
            return Ok(token);
        }
        if !matches!(*self.authorizer.tokens, Tokens::Simple(_)) {
            return Err(EtcdError::AuthFailed);
        }
        let login = InternalAuthenticateRequest {
            name: name.to_owned(),
            password: String::new(),
            simple_token: Tokens::random_part(),
        };
        let login = Command::Auth(AuthCommand::Login(login));
        let authority = Authority::of_login(caller, name, AuthorKind::Login);
        match self.proposer.propose(&authority, login).await? {
            Answer::Auth { reply: AuthReply::Token(token), .. } => Ok(token),
            _ => Err(EtcdError::AuthFailed),
        }
    }
}

/// Proposes a request as it was received.
macro_rules! change {
    ($self:ident, $request:ident, $variant:ident, $response:ident) => {{
        let (caller, request) = split($request);
        let (request, authority) = $self.authorizer.authorize_change(&caller, request).await?;
        let header = $self.change(&authority, AuthCommand::$variant(request)).await?;
        Ok(Response::new($response { header }))
    }};
}

#[tonic::async_trait]
impl Auth for AuthService {
    async fn auth_enable(
        &self,
        request: Request<AuthEnableRequest>,
    ) -> Result<Response<AuthEnableResponse>, Status> {
        change!(self, request, AuthEnable, AuthEnableResponse)
    }

    async fn auth_disable(
        &self,
        request: Request<AuthDisableRequest>,
    ) -> Result<Response<AuthDisableResponse>, Status> {
        let disabled: Result<_, Status> =
            async { change!(self, request, AuthDisable, AuthDisableResponse) }.await;
        disabled.map_err(|status| match status.message() == EtcdError::InvalidAuthMgmt.message() {
            true => Status::failed_precondition(
                "cannot disable authentication, because all tenants would share one keyspace: \
                 remove and purge the tenants first",
            ),
            false => status,
        })
    }

    async fn auth_status(
        &self,
        request: Request<AuthStatusRequest>,
    ) -> Result<Response<AuthStatusResponse>, Status> {
        self.reader.confirm_read().await?;
        self.authorizer.authorize_request(request).await?;
        let auth = self.cluster.auth();
        Ok(Response::new(AuthStatusResponse {
            header: self.header(),
            enabled: auth.is_enabled(),
            auth_revision: auth.revision(),
        }))
    }

    async fn authenticate(
        &self,
        request: Request<AuthenticateRequest>,
    ) -> Result<Response<AuthenticateResponse>, Status> {
        // Login needs no permission, and a token sent with it is ignored.
        let (caller, AuthenticateRequest { name, password }) = split(request);
        if let Some(record) = caller.record() {
            record.authenticated(&name);
        }
        let token = self.login(&caller, &name, password).await?;
        Ok(Response::new(AuthenticateResponse { header: self.header(), token }))
    }

    async fn user_add(
        &self,
        request: Request<AuthUserAddRequest>,
    ) -> Result<Response<AuthUserAddResponse>, Status> {
        let (caller, request) = split(request);
        let no_password = request.options.as_ref().is_some_and(|options| options.no_password);
        if !no_password {
            check_length(&request.password)?;
        }
        let (mut request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        let password = std::mem::take(&mut request.password);
        // A hash sent by the client is ignored, as in etcd.
        request.hashed_password = match no_password {
            true => String::new(),
            false => self.authorizer.passwords.hash(authority.client(), password).await?,
        };
        let header = self.change(&authority, AuthCommand::UserAdd(request)).await?;
        Ok(Response::new(AuthUserAddResponse { header }))
    }

    async fn user_get(
        &self,
        request: Request<AuthUserGetRequest>,
    ) -> Result<Response<AuthUserGetResponse>, Status> {
        self.reader.confirm_read().await?;
        let (request, _) = self.authorizer.authorize_request(request).await?;
        let auth = self.cluster.auth();
        let user = auth.user(&request.name).ok_or(EtcdError::UserNotFound)?;
        let roles = user.roles().to_vec();
        Ok(Response::new(AuthUserGetResponse { header: self.header(), roles }))
    }

    async fn user_list(
        &self,
        request: Request<AuthUserListRequest>,
    ) -> Result<Response<AuthUserListResponse>, Status> {
        self.reader.confirm_read().await?;
        self.authorizer.authorize_request(request).await?;
        let users = self.cluster.auth().users().map(str::to_owned).collect();
        Ok(Response::new(AuthUserListResponse { header: self.header(), users }))
    }

    async fn user_delete(
        &self,
        request: Request<AuthUserDeleteRequest>,
    ) -> Result<Response<AuthUserDeleteResponse>, Status> {
        change!(self, request, UserDelete, AuthUserDeleteResponse)
    }

    async fn user_change_password(
        &self,
        request: Request<AuthUserChangePasswordRequest>,
    ) -> Result<Response<AuthUserChangePasswordResponse>, Status> {
        let (caller, request) = split(request);
        check_length(&request.password)?;
        let (mut request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        let password = std::mem::take(&mut request.password);
        // Without a password, a hash sent by the client is used as it is, as in etcd.
        if !password.is_empty() {
            request.hashed_password =
                self.authorizer.passwords.hash(authority.client(), password).await?;
        }
        let header = self.change(&authority, AuthCommand::UserChangePassword(request)).await?;
        Ok(Response::new(AuthUserChangePasswordResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<AuthUserGrantRoleRequest>,
    ) -> Result<Response<AuthUserGrantRoleResponse>, Status> {
        change!(self, request, UserGrantRole, AuthUserGrantRoleResponse)
    }

    async fn user_revoke_role(
        &self,
        request: Request<AuthUserRevokeRoleRequest>,
    ) -> Result<Response<AuthUserRevokeRoleResponse>, Status> {
        change!(self, request, UserRevokeRole, AuthUserRevokeRoleResponse)
    }

    async fn role_add(
        &self,
        request: Request<AuthRoleAddRequest>,
    ) -> Result<Response<AuthRoleAddResponse>, Status> {
        change!(self, request, RoleAdd, AuthRoleAddResponse)
    }

    async fn role_get(
        &self,
        request: Request<AuthRoleGetRequest>,
    ) -> Result<Response<AuthRoleGetResponse>, Status> {
        self.reader.confirm_read().await?;
        let (request, _) = self.authorizer.authorize_request(request).await?;
        let permissions = self.cluster.auth().permissions_of(&request.role);
        let permissions = permissions.map_err(convert::auth_refusal)?;
        let perm = permissions.into_iter().map(convert::permission_message).collect();
        Ok(Response::new(AuthRoleGetResponse { header: self.header(), perm }))
    }

    async fn role_list(
        &self,
        request: Request<AuthRoleListRequest>,
    ) -> Result<Response<AuthRoleListResponse>, Status> {
        self.reader.confirm_read().await?;
        self.authorizer.authorize_request(request).await?;
        let roles = self.cluster.auth().roles().map(str::to_owned).collect();
        Ok(Response::new(AuthRoleListResponse { header: self.header(), roles }))
    }

    async fn role_delete(
        &self,
        request: Request<AuthRoleDeleteRequest>,
    ) -> Result<Response<AuthRoleDeleteResponse>, Status> {
        change!(self, request, RoleDelete, AuthRoleDeleteResponse)
    }

    async fn role_grant_permission(
        &self,
        request: Request<AuthRoleGrantPermissionRequest>,
    ) -> Result<Response<AuthRoleGrantPermissionResponse>, Status> {
        change!(self, request, RoleGrantPermission, AuthRoleGrantPermissionResponse)
    }

    async fn role_revoke_permission(
        &self,
        request: Request<AuthRoleRevokePermissionRequest>,
    ) -> Result<Response<AuthRoleRevokePermissionResponse>, Status> {
        change!(self, request, RoleRevokePermission, AuthRoleRevokePermissionResponse)
    }
}
