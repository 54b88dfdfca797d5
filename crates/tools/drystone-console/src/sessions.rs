//! Whose client serves a request: the command line's, or that of a visitor who has logged in.

use crate::counters::Counters;
use crate::guard::{is_secret, new_secret};
use crate::permissions::Permissions;
use axum::http::HeaderMap;
use axum::http::header::COOKIE;
use drystone_api::etcdserverpb::AuthenticateRequest;
use drystone_api::etcdserverpb::auth_client::AuthClient;
use drystone_client::{Client, Config, Credentials, EtcdError};
use drystone_inspect::{Error, Inspector, LoadWindow, Progress, Result};
use maud::Html;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

const COOKIE_NAME: &str = "__Secure-drystone=";
/// Another login ends the oldest.
const LOGINS_MAX: usize = 32;
const LOGIN_AGE_MAX: Duration = Duration::from_secs(8 * 3_600);
/// After this time a page shows what one member has.
const QUORUM_WAIT: Duration = Duration::from_millis(700);

pub(crate) struct Session {
    pub(crate) inspector: Inspector,
    pub(crate) counters: Mutex<Counters>,
    pub(crate) load: Mutex<LoadWindow>,
    /// What the top of each page has last shown, and when.
    pub(crate) status: Mutex<Option<(Instant, Html)>>,
    /// The pages of the last reverts with their ids, the newest first.
    pub(crate) results: Mutex<VecDeque<(String, Html)>>,
    permissions: Mutex<Permissions>,
    pub(crate) is_login: bool,
    secret: String,
    began: Instant,
}

impl Session {
    pub(crate) fn permissions(&self) -> Permissions {
        self.permissions.lock().clone()
    }

    pub(crate) async fn refresh_permissions(&self) {
        let permissions = self.permissions().refreshed(&self.inspector, self.user()).await;
        self.inspector.hide_backup(permissions.is_tenant);
        *self.permissions.lock() = permissions;
    }

    fn new(inspector: Inspector, is_login: bool) -> Arc<Self> {
        let inspector = inspector.with_quorum_wait(QUORUM_WAIT).protecting_authors();
        Arc::new(Self {
            inspector,
            counters: Mutex::default(),
            load: Mutex::default(),
            status: Mutex::default(),
            results: Mutex::default(),
            permissions: Mutex::default(),
            is_login,
            secret: new_secret(),
            began: Instant::now(),
        })
    }

    /// `None` also for the user of a certificate or a token.
    pub(crate) fn user(&self) -> Option<&str> {
        match &self.inspector.cluster().ok()?.client().config().credentials {
            Credentials::Password { user, .. } => Some(user),
            _ => None,
        }
    }

    /// Whether the user of this login was deleted, or has another password now.
    pub(crate) async fn is_revoked(&self) -> bool {
        if !self.is_login {
            return false;
        }
        let Ok(cluster) = self.inspector.cluster() else {
            return false;
        };
        let refusal = authenticate(cluster.client()).await.err();
        matches!(refusal, Some(Error::Call(error)) if error.is(EtcdError::AuthFailed))
    }
}

/// The client's own login accepts any password while auth is off.
async fn authenticate(client: &Client) -> Result<()> {
    let Credentials::Password { user, password } = client.config().credentials.clone() else {
        unreachable!("the client of a login has a password");
    };
    let attempt =
        |transport, request| async move { AuthClient::new(transport).authenticate(request).await };
    client.read_with("authenticate", AuthenticateRequest { name: user, password }, attempt).await?;
    Ok(())
}

pub(crate) struct Sessions {
    own: Arc<Session>,
    needs_login: bool,
    /// The newest first.
    logins: Mutex<Vec<Arc<Session>>>,
}

impl Sessions {
    pub(crate) fn new(inspector: Inspector, needs_login: bool) -> Self {
        Self { own: Session::new(inspector, false), needs_login, logins: Mutex::default() }
    }

    /// `None` if the visitor must log in.
    pub(crate) fn find(&self, headers: &HeaderMap) -> Option<Arc<Session>> {
        if !self.needs_login {
            return Some(self.own.clone());
        }
        let mut cookies =
            headers.get_all(COOKIE).iter().flat_map(|it| it.as_bytes().split(|byte| *byte == b';'));
        let given =
            cookies.find_map(|it| str::from_utf8(it).ok()?.trim().strip_prefix(COOKIE_NAME))?;
        let mut logins = self.logins.lock();
        logins.retain(|session| session.began.elapsed() < LOGIN_AGE_MAX);
        logins.iter().find(|session| is_secret(given, &session.secret)).cloned()
    }

    /// Returns the cookie to set for `path`.
    pub(crate) async fn log_in(
        &self,
        user: String,
        password: String,
        path: &str,
    ) -> Result<String> {
        let own = &self.own.inspector;
        let credentials = Credentials::Password { user, password };
        let client =
            Client::new(Config { credentials, ..own.cluster()?.client().config().clone() })?;
        authenticate(&client).await?;
        // Without a token, calls would be made as the user of the console's certificate.
        client.log_in().await?;
        let session = Session::new(
            Inspector::of_cluster(client, own.backup().cloned(), Progress::default()),
            true,
        );
        let cookie =
            format!("{COOKIE_NAME}{}; Path={path}; Secure; HttpOnly; SameSite=Lax", session.secret);
        let mut logins = self.logins.lock();
        logins.insert(0, session);
        logins.truncate(LOGINS_MAX);
        Ok(cookie)
    }

    pub(crate) fn log_out(&self, session: &Arc<Session>) {
        self.logins.lock().retain(|other| !Arc::ptr_eq(other, session));
    }
}
