//! Finds the caller of each request from its headers, so that even an unfinished upload is charged to its user.
//!
//! This grants nothing: the services authenticate every request themselves.

use crate::services::Services;
use crate::services::accounts::{CallGroup, CloseSignal, Identity};
use drystone_api::errors::EtcdError;
use drystone_auth::Auth;
use drystone_limits::admission::Admission;
use drystone_limits::connection::ConnectionInfo;
use drystone_limits::memory::{Payer, Reservation, is_json};
use drystone_machine::tenancy::Tenancy as _;
use futures::future::BoxFuture;
use http::{HeaderMap, Request, Uri};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

/// The headers that may carry a token, by precedence.
const GRPC_TOKENS: &[&str] = &["token", "authorization"];
const JSON_TOKENS: &[&str] =
    &["grpc-metadata-token", "authorization", "grpc-metadata-authorization"];

/// The tenants that use one connection.
pub(super) struct ConnectionTenants {
    services: Arc<Services>,
    admission: Arc<Admission>,
    info: ConnectionInfo,
    memory: Arc<Reservation>,
    signal: Arc<CloseSignal>,
    /// Whether anything can use the signal.
    may_be_closed: AtomicBool,
    /// Whether its first user had no memory for another connection.
    is_over_share: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    first_user: Option<Arc<str>>,
    /// The latest valid token and its user, so that a signature is not verified twice per request.
    login: Option<(Box<str>, Arc<str>)>,
    /// By tenant ID.
    groups: BTreeMap<i64, Arc<CallGroup>>,
    /// In HTTP/1, the group of the latest request.
    current: Option<Arc<CallGroup>>,
}

impl ConnectionTenants {
    pub(super) fn new(
        services: Arc<Services>,
        admission: Arc<Admission>,
        info: ConnectionInfo,
        memory: Arc<Reservation>,
    ) -> Self {
        Self {
            services,
            admission,
            info,
            memory,
            signal: Arc::default(),
            may_be_closed: AtomicBool::new(false),
            is_over_share: AtomicBool::new(false),
            state: Mutex::default(),
        }
    }

    #[inline]
    pub(super) fn identify(&self, uri: &Uri, headers: &HeaderMap) -> Identity {
        let cluster = &self.services.cluster;
        if cluster.applied.is_auth_enabled() {
            self.find(uri, headers)
        } else {
            Identity::default()
        }
    }

    /// For a request with an unknown token: waits for its login, which another member may have just accepted.
    pub(super) fn await_login<B>(
        &self,
        request: &Request<B>,
        identity: &Identity,
        memory: &Arc<Reservation>,
    ) -> Option<BoxFuture<'static, ()>> {
        let Payer::Anonymous(EtcdError::InvalidAuthToken) = identity.payer else { return None };
        let token = token(request.uri(), request.headers())?.to_owned();
        let authorizer = self.services.authorizer.clone();
        let memory = memory.clone();
        Some(Box::pin(async move {
            authorizer.await_user(&token).await.inspect(|user| memory.identify(user));
        }))
    }

    fn find(&self, uri: &Uri, headers: &HeaderMap) -> Identity {
        let mut state = self.state.lock();
        let path = uri.path();
        let token = token(uri, headers);
        // A client may log in with an expired token, or over a connection whose certificate names another user.
        let is_login = path.ends_with("/Authenticate") || path.ends_with("/authenticate");

        let auth = self.services.cluster.auth();
        let user = match token {
            Some(token) => self.user_of(token, &mut state),
            None if is_json(path) || is_login => None,
            None => self.info.peer.common_name.clone(),
        };
        let Some(user) = user.filter(|name| auth.user(name).is_some()) else {
            // Clients retry after the first error, and log in after the others.
            let refusal = match token {
                _ if is_login => EtcdError::Busy,
                Some(_) => EtcdError::InvalidAuthToken,
                None => EtcdError::UserEmpty,
            };
            return Identity { payer: Payer::Anonymous(refusal), group: None };
        };

        let is_first_call = state.first_user.is_none();
        state.first_user.get_or_insert_with(|| user.clone());
        let group = if auth.has_tenants() {
            self.group_of(&auth, &user, headers, &mut state)
        } else {
            None
        };

        // A proxy's connection is no single user's. A connection beyond the share still serves its call, so that an
        // operator who has the same user can act.
        if is_first_call
            && self.info.peer.origin(headers).proxy.is_none()
            && !self.memory.assign_to(&user)
        {
            self.is_over_share.store(true, Ordering::Relaxed);
            self.may_be_closed.store(true, Ordering::Relaxed);
            self.signal.drain();
        }
        Identity { payer: Payer::User(user), group }
    }

    fn group_of(
        &self,
        auth: &Auth,
        user: &Arc<str>,
        headers: &HeaderMap,
        state: &mut State,
    ) -> Option<Arc<CallGroup>> {
        let is_first_user = state.first_user.as_ref() == Some(user);
        if !is_first_user || self.info.peer.origin(headers).proxy.is_some() {
            self.signal.set_shared();
        }

        let tenant = auth.tenant(user)?;
        if tenant.is_elsewhere() {
            // The client then resolves the cluster's name again before it retries.
            self.signal.drain();
        }
        if let Some(group) = state.groups.get(&tenant.id).filter(|group| group.is_open()) {
            return Some(group.clone());
        }

        let share = self.admission.tenant_share();
        let group = self.services.accounts.join(tenant, self.signal.clone(), share);
        state.groups.retain(|_, group| !group.is_canceled());
        state.groups.insert(tenant.id, group.clone());
        self.may_be_closed.store(true, Ordering::Relaxed);
        Some(group)
    }

    fn user_of(&self, token: &str, state: &mut State) -> Option<Arc<str>> {
        if state.login.as_ref().is_none_or(|(known, _)| **known != *token) {
            let owner = self.services.authorizer.tokens.read(token, self.services.cluster.now())?;
            state.login = Some((token.into(), owner.user.into()));
        }
        state.login.as_ref().map(|(_, user)| user.clone())
    }

    /// The signal, which will wake this task. `None` if nothing can use it yet.
    #[inline]
    pub(super) fn subscribe(&self, cx: &Context<'_>) -> Option<&CloseSignal> {
        if !self.may_be_closed.load(Ordering::Relaxed) {
            return None;
        }
        self.signal.waker.register(cx.waker());
        Some(&self.signal)
    }

    pub(super) fn is_draining(&self) -> bool {
        self.signal.is_draining()
    }

    /// Whether the connection must close as soon as it has no calls. A client that has leaked it may never confirm that.
    pub(super) fn must_not_idle(&self) -> bool {
        self.is_over_share.load(Ordering::Relaxed) && self.is_draining()
    }

    pub(super) fn set_current(&self, group: Option<Arc<CallGroup>>) {
        self.state.lock().current = group;
    }

    pub(super) fn is_current_canceled(&self) -> bool {
        self.state.lock().current.as_ref().is_some_and(|group| group.is_canceled())
    }

    /// Waits for the signal to make `condition` true. Only the connection's own task may wait.
    pub(super) async fn until(&self, condition: fn(&Self) -> bool) {
        poll_fn(|cx| {
            self.signal.waker.register(cx.waker());
            if condition(self) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

/// A value that is not text is an invalid token.
fn token<'a>(uri: &Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    let names = if is_json(uri.path()) { JSON_TOKENS } else { GRPC_TOKENS };
    let token = names.iter().find_map(|name| headers.get(*name))?.to_str().unwrap_or_default();
    Some(token.strip_prefix("Bearer ").unwrap_or(token))
}

impl Drop for ConnectionTenants {
    fn drop(&mut self) {
        if self.is_draining() {
            let reason = if self.must_not_idle() { "memory" } else { "tenant" };
            self.services.cluster.metrics.connection_ended(reason).increment(1);
        }
    }
}
