//! The check of permissions with which every call begins.

use crate::member::cluster::Cluster;
use crate::member::cluster::holds::{HOLD_POLL, HOLD_WAIT_MAX};
use crate::member::reader::Reader;
use bytes::Bytes;
use drystone_access::passwords::Passwords;
use drystone_access::tokens::Tokens;
use drystone_access::{AttachedKeys, Authority, Authorized, Caller, ClientRequest, check, decide};
use drystone_api::errors::EtcdError;
use drystone_auth::token_index;
use drystone_machine::tenancy::Tenancy as _;
use prost::Message;
use std::sync::Arc;
use tokio::time::Instant;

/// Makes the [`Authority`] that a service needs to read or propose.
#[derive(Debug)]
pub(crate) struct Authorizer {
    cluster: Arc<Cluster>,
    reader: Arc<Reader>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) passwords: Passwords,
}

impl Authorizer {
    pub(crate) fn open(reader: Arc<Reader>) -> anyhow::Result<Self> {
        let config = &reader.cluster.config;
        Ok(Self {
            tokens: Arc::new(Tokens::open(&config.auth_token, config.auth_token_ttl)?),
            passwords: Passwords::new(config.bcrypt_cost),
            cluster: reader.cluster.clone(),
            reader,
        })
    }

    /// Authenticates the caller and checks its permissions for `request`, as this member has
    /// applied them. Keys attached to leases are not known here: callers that return or renew a
    /// lease check again with its keys.
    ///
    /// # Errors
    /// [`EtcdError::InvalidAuthToken`] for an invalid token, or why the request is denied.
    pub(crate) async fn authorize<T: ClientRequest>(
        &self,
        caller: &Caller,
        mut request: T,
    ) -> Result<Authorized<T>, EtcdError> {
        let authority = self.authorize_in_place(caller, &mut request).await?;
        Ok(Authorized::new(request, authority))
    }

    /// [`Self::authorize`] for a service that has no other use for the caller.
    pub(crate) async fn authorize_request<T: ClientRequest>(
        &self,
        request: tonic::Request<T>,
    ) -> Result<(T, Authority), EtcdError> {
        let (caller, request) = drystone_access::split(request);
        Ok(self.authorize(&caller, request).await?.into_parts())
    }

    /// [`Self::authorize`] without moving the request. For a tenant, it adds the prefix to the request's keys.
    pub(crate) async fn authorize_in_place(
        &self,
        caller: &Caller,
        request: &mut impl ClientRequest,
    ) -> Result<Authority, EtcdError> {
        let error = match self.check(caller, request) {
            Ok(authority) => return Ok(authority),
            Err(error) => error,
        };
        match error {
            EtcdError::TenantHeld | EtcdError::TenantImporting => {}
            // This member may not have applied the end of a move yet.
            EtcdError::TenantElsewhere => Box::pin(self.try_to_catch_up()).await,
            // The login may have been applied since the check, so even a token that is not newer is checked again.
            EtcdError::InvalidAuthToken => Box::pin(self.await_token(caller)).await?,
            error => return Err(error),
        }
        Box::pin(self.check_after_hold(caller, request)).await
    }

    /// Waits while the caller's tenant is held or restored, so that a short pause fails no request.
    async fn check_after_hold(
        &self,
        caller: &Caller,
        request: &mut impl ClientRequest,
    ) -> Result<Authority, EtcdError> {
        let deadline = Instant::now() + HOLD_WAIT_MAX;
        loop {
            match self.check(caller, request) {
                Err(EtcdError::TenantHeld | EtcdError::TenantImporting)
                    if Instant::now() < deadline => {}
                outcome => return outcome,
            }
            tokio::time::sleep(HOLD_POLL).await;
        }
    }

    /// [`Self::authorize`] for watches and leases, whose clients do not retry a denial. This member may not have
    /// applied a new tenant or permission yet, so it tries to catch up first. Without a quorum, the denial stands.
    pub(crate) async fn authorize_current<T: ClientRequest>(
        &self,
        caller: &Caller,
        mut request: T,
    ) -> Result<Authorized<T>, EtcdError> {
        let authority = match self.authorize_in_place(caller, &mut request).await {
            Err(EtcdError::PermissionDenied) => {
                self.try_to_catch_up().await;
                self.check(caller, &mut request)?
            }
            outcome => outcome?,
        };
        Ok(Authorized::new(request, authority))
    }

    /// Whether the caller is a tenant that this member did not know when it issued `authority`. Until the first
    /// tenant exists, a certificate needs no user for leases, so its lease IDs were accepted but not translated.
    pub(crate) async fn has_missed_tenant(&self, authority: &Authority) -> bool {
        let (Some(who), None) = (authority.who(), authority.tenant()) else { return false };
        // A certificate without a common name, such as the proxy's, is never a tenant.
        if !who.user.is_empty()
            && self.cluster.auth().is_enabled()
            && self.cluster.auth().user(&who.user).is_none()
        {
            self.try_to_catch_up().await;
        }
        self.cluster.auth().tenant(&who.user).is_some()
    }

    /// Whether the caller's tenant has changed since `authority` was issued. The leader reports the leases of a moved
    /// or exported tenant as unknown, and the client must then get an error, not the news that they have expired.
    pub(crate) async fn has_tenant_changed(
        &self,
        authority: &Authority,
    ) -> Result<bool, EtcdError> {
        let Some(tenant) = authority.tenant() else { return Ok(false) };
        self.reader.confirm_read().await?;
        Ok(self.cluster.auth().tenant(&tenant.name) != Some(tenant))
    }

    async fn try_to_catch_up(&self) {
        let cluster = &self.cluster;
        let limit = cluster.config.request_timeout();
        let leaderless = Box::pin(cluster.raft.leader_becomes(limit, |leader| leader.is_none()));
        futures::future::select(leaderless, Box::pin(self.reader.confirm_read())).await;
    }

    /// [`Self::authorize`] for proposals. Before it denies a request it waits until this member
    /// has applied everything that was acknowledged, so that no request is denied because this
    /// member lags.
    ///
    /// # Errors
    /// As [`Self::authorize`], and those of a linearizable read.
    pub(crate) async fn authorize_change<T: ClientRequest + Message>(
        &self,
        caller: &Caller,
        mut request: T,
    ) -> Result<(T, Authority), EtcdError> {
        let authority = match self.check(caller, &mut request) {
            Ok(authority) => authority,
            // etcd checks permissions when it applies a request. So the errors for a large request
            // and for a missing leader come before the permission error.
            Err(EtcdError::PermissionDenied)
                if request.encoded_len() > self.cluster.config.max_request_bytes =>
            {
                return Err(EtcdError::RequestTooLarge);
            }
            Err(_) => {
                Box::pin(self.reader.confirm_read()).await.map_err(|error| match error {
                    EtcdError::Timeout if self.cluster.raft.leader().is_none() => {
                        EtcdError::ContextDeadlineExceeded
                    }
                    error => error,
                })?;
                Box::pin(self.check_after_hold(caller, &mut request)).await?
            }
        };
        Ok((request, authority))
    }

    fn check(
        &self,
        caller: &Caller,
        request: &mut impl ClientRequest,
    ) -> Result<Authority, EtcdError> {
        let auth = self.cluster.auth();
        let authority =
            check(&auth, caller, request, |token| self.tokens.read(token, self.cluster.now()))?;

        // This member may have applied the login, or the user, only after the call began.
        if let (Some(who), Some(memory)) = (authority.who(), caller.memory())
            && !memory.is_identified()
            && auth.user(&who.user).is_some()
        {
            memory.identify(&who.user);
        }
        Ok(authority)
    }

    /// Whether a token may be unknown only because this member has not applied its login yet.
    fn is_newer(&self, token: &str) -> bool {
        match token_index(token) {
            Some(index) => index >= self.cluster.applied.index(),
            // A valid signed token is refused only if this member has another password for its user.
            None => self.tokens.read(token, self.cluster.now()).is_some(),
        }
    }

    /// The user of a token that was unknown a moment ago.
    pub(crate) async fn await_user(&self, token: &str) -> Option<String> {
        if self.is_newer(token) {
            self.try_to_catch_up().await;
        }
        self.tokens.read(token, self.cluster.now()).map(|owner| owner.user)
    }

    /// Waits for the login of the caller's token, if this member may not have applied it yet.
    async fn await_token(&self, caller: &Caller) -> Result<(), EtcdError> {
        if caller.token().is_some_and(|token| self.is_newer(token)) {
            self.reader.confirm_read().await?;
        }
        Ok(())
    }

    /// Checks that the caller may read or change the keys of a lease.
    ///
    /// # Errors
    /// Why not.
    pub(crate) fn allow_keys(
        &self,
        authority: &Authority,
        request: &impl ClientRequest,
        keys: &[Bytes],
    ) -> Result<(), EtcdError> {
        decide(&self.cluster.auth(), authority.who(), &request.access(), &AttachedKeys(keys))
    }
}
