//! Whose client serves a request: the command line's, or that of a visitor who has logged in.

use crate::counters::Counters;
use crate::guard::{is_secret, new_secret};
use crate::password::{Owner, Password};
use crate::permissions::Permissions;
use axum::http::HeaderMap;
use axum::http::header::COOKIE;
use bytes::Bytes;
use drystone_client::{Client, Config, Credentials};
use drystone_inspect::{Cluster, Error, Inspector, LoadWindow, Progress, Result};
use maud::Html;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

const COOKIE_NAME: &str = "__Secure-drystone=";
/// At either limit, a login replaces the oldest of the same user. So the total can exceed its limit by one per user.
const LOGINS_PER_USER_MAX: usize = 32;
const LOGINS_MAX: usize = 128;
const LOGIN_AGE_MAX: Duration = Duration::from_secs(8 * 3_600);
/// After this time a page shows what one member has.
const QUORUM_WAIT: Duration = Duration::from_millis(700);

#[derive(Clone)]
pub(crate) struct RevertResult {
    pub(crate) id: String,
    /// What its form has said: the plan, and the keys to leave out.
    pub(crate) plan: BTreeMap<String, String>,
    pub(crate) unchecked: BTreeSet<Bytes>,
    pub(crate) page: Html,
    /// The keys that the page reports as not reverted.
    pub(crate) keys_left: u64,
}

pub(crate) struct Session {
    pub(crate) inspector: Inspector,
    pub(crate) counters: Mutex<Counters>,
    pub(crate) load: Mutex<LoadWindow>,
    /// What the top of each page has last shown, and when.
    pub(crate) status: Mutex<Option<(Instant, Html)>>,
    /// Of the last reverts, the newest first.
    pub(crate) results: Mutex<VecDeque<RevertResult>>,
    permissions: Mutex<Permissions>,
    /// `None` if the client has none.
    password: Option<Arc<Password>>,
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
        let owner = if is_login { Owner::Visitor } else { Owner::Console };
        let cluster = inspector.cluster().ok().filter(|cluster| user_of(cluster).is_some());
        let password = cluster.map(|cluster| Password::new(cluster.clone(), owner));
        Arc::new(Self {
            inspector,
            counters: Mutex::default(),
            load: Mutex::default(),
            status: Mutex::default(),
            results: Mutex::default(),
            permissions: Mutex::default(),
            password,
            is_login,
            secret: new_secret(),
            began: Instant::now(),
        })
    }

    /// `None` also for the user of a certificate or a token.
    pub(crate) fn user(&self) -> Option<&str> {
        user_of(self.inspector.cluster().ok()?)
    }
}

fn user_of(cluster: &Cluster) -> Option<&str> {
    match &cluster.client().config().credentials {
        Credentials::Password { user, .. } => Some(user),
        _ => None,
    }
}

/// The secret of a login, which may have ended.
pub(crate) fn secret_in(headers: &HeaderMap) -> Option<&str> {
    let mut cookies =
        headers.get_all(COOKIE).iter().flat_map(|it| it.as_bytes().split(|byte| *byte == b';'));
    cookies.find_map(|it| str::from_utf8(it).ok()?.trim().strip_prefix(COOKIE_NAME))
}

/// The value of `Set-Cookie`. An empty secret removes the cookie.
pub(crate) fn cookie(secret: &str, path: &str) -> String {
    let age = if secret.is_empty() { "; Max-Age=0" } else { "" };
    format!("{COOKIE_NAME}{secret}; Path={path}; Secure; HttpOnly; SameSite=Lax{age}")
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
        let given = secret_in(headers)?;
        let mut logins = self.logins.lock();
        logins.retain(|session| session.began.elapsed() < LOGIN_AGE_MAX);
        logins.iter().find(|session| is_secret(given, &session.secret)).cloned()
    }

    /// Whether a session may still be served. If not, a login ends here.
    pub(crate) async fn holds(&self, session: &Arc<Session>) -> bool {
        let Some(password) = &session.password else { return true };
        let holds = password.holds().await;
        if !holds {
            self.log_out(session);
        }
        holds
    }

    /// Returns the secret of the new session.
    pub(crate) async fn log_in(&self, user: String, password: String) -> Result<String> {
        let own = &self.own.inspector;
        let credentials = Credentials::Password { user, password };
        let config = Config { credentials, ..own.cluster()?.client().config().clone() };
        let client = Client::connect(config).await?;
        // The client accepts any password while authentication is off.
        if client.token().is_none() {
            return Err(Error::Invalid(
                "Nobody can log in, because authentication is not enabled on this cluster. Ask \
                 its operator to enable it"
                    .into(),
            ));
        }

        let inspector = Inspector::of_cluster(client, own.backup().cloned(), Progress::default());
        let session = Session::new(inspector, true);
        let secret = session.secret.clone();
        // The first check binds the session to this account. The next page reports a refusal.
        if self.holds(&session).await {
            self.add(session);
        }
        Ok(secret)
    }

    fn add(&self, session: Arc<Session>) {
        let mut logins = self.logins.lock();
        let is_same_user = |other: &Arc<Session>| other.user() == session.user();
        let of_user = logins.iter().filter(|it| is_same_user(it)).count();
        if (of_user >= LOGINS_PER_USER_MAX || logins.len() >= LOGINS_MAX)
            && let Some(oldest) = logins.iter().rposition(is_same_user)
        {
            logins.remove(oldest);
        }
        logins.insert(0, session);
    }

    pub(crate) fn log_out(&self, session: &Arc<Session>) {
        self.logins.lock().retain(|other| !Arc::ptr_eq(other, session));
    }
}
