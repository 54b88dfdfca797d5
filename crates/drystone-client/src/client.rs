//! The client, its token, and the rules for retrying calls.

mod unary;

use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::auth_client::AuthClient;
use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::{Code, Status};
use tracing::Instrument as _;

use crate::config::DURATION_MAX;
use crate::kv::OwnWrites;
use crate::lease::Renewals;
use crate::transport::Transport;
use crate::watch::SharedWatches;
use crate::{Config, Credentials, Dial, Endpoint, Error};

/// A client for one cluster. Cloning is cheap, and clones share the connections and the auth token.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Arc<Inner>,
    /// Set for the typed API: calls and streams move on from a member that has no leader.
    pub(crate) follows_leader: bool,
    pub(crate) timeout: Option<Duration>,
}

#[derive(Debug)]
struct Inner {
    config: Config,
    transport: Transport,
    token: RwLock<Option<MetadataValue<Ascii>>>,
    /// The number of finished logins, and the result of the last. Its lock is held during one.
    logins: AtomicU64,
    last_login: tokio::sync::Mutex<Result<(), Error>>,
    own_writes: OwnWrites,
    watches: Mutex<Weak<SharedWatches>>,
    /// One stream for the typed API, which requires a leader, and one for the rest.
    renewals: [Mutex<Weak<Renewals>>; 2],
    serial: AtomicU64,
}

/// Whether a call may be retried after an error or a lost connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Reads and idempotent calls: retried on `UNAVAILABLE`.
    Read,
    /// Writes: retried only when nothing was sent.
    Unsent,
}

impl Client {
    /// Creates a client; it connects on the first call.
    ///
    /// # Errors
    /// Returns [`Error::NoEndpoints`] if there are no endpoints. Also fails if the files in
    /// [`Config::tls`] are invalid, or if the token is not valid gRPC metadata.
    pub fn new(config: Config) -> Result<Client, Error> {
        let dial = crate::dial::of(&config)?;
        Client::over(config, dial)
    }

    /// Like [`Client::new`], but opens connections with `dial`.
    ///
    /// # Errors
    /// Same as [`Client::new`].
    pub fn over(config: Config, dial: Arc<dyn Dial>) -> Result<Client, Error> {
        Client::from_transport(Transport::over(&config, dial)?)
    }

    /// A client with the connections, endpoints and settings of `transport`.
    ///
    /// # Errors
    /// Fails if the token is not valid gRPC metadata.
    pub fn from_transport(transport: Transport) -> Result<Client, Error> {
        let config = transport.config().clone();
        let token = match &config.credentials {
            Credentials::Token(token) => Some(metadata(token)?),
            Credentials::None | Credentials::Password { .. } => None,
        };
        let inner = Inner {
            config,
            transport,
            token: RwLock::new(token),
            logins: AtomicU64::new(0),
            last_login: tokio::sync::Mutex::new(Ok(())),
            own_writes: OwnWrites::default(),
            watches: Mutex::default(),
            renewals: Default::default(),
            serial: AtomicU64::new(0),
        };
        Ok(Client {
            timeout: inner.config.timeouts.call,
            inner: Arc::new(inner),
            follows_leader: false,
        })
    }

    /// Calls [`Client::new`], opens a connection, and fetches a token if a password is configured.
    /// Succeeds even if authentication is disabled on the cluster.
    pub async fn connect(config: Config) -> Result<Client, Error> {
        let client = Client::new(config)?;
        client.log_in().await?;
        Ok(client)
    }

    /// [`Client::connect`] with [`Config::with_tls`].
    #[cfg(feature = "tls")]
    pub async fn connect_with_tls(config: Config, tls: crate::Tls) -> Result<Client, Error> {
        Client::connect(config.with_tls(tls)).await
    }

    /// The second step of [`Client::connect`], for a client from [`Client::new`] or [`Client::over`].
    pub async fn log_in(&self) -> Result<(), Error> {
        match self.authenticate(self.logins()).await {
            Err(error) if error.is_server("etcdserver: authentication is not enabled") => Ok(()),
            Err(error) => Err(error),
            Ok(()) => self.transport().connect().await,
        }
    }

    /// Returns a client for a single member, with the same settings and its own connection. Use it
    /// for member-specific requests: `status`, `hash_kv`, `snapshot`, `defragment` and
    /// `move_leader`.
    ///
    /// # Errors
    /// If `endpoint` is invalid.
    pub fn member(&self, endpoint: &str) -> Result<Client, Error> {
        let config =
            Config { endpoints: vec![Endpoint::parse(endpoint)?], ..self.config().clone() };
        let member = Client::over(config, self.inner.transport.dial())?;
        // A learner refuses logins.
        let token = self.inner.token.read().clone();
        *member.inner.token.write() = token;
        Ok(member.with_timeout(self.timeout))
    }

    /// Returns a clone that uses this timeout instead of [`Timeouts::call`](crate::Timeouts::call).
    /// `None` means no timeout.
    #[must_use]
    pub fn with_timeout(&self, timeout: impl Into<Option<Duration>>) -> Client {
        Client { timeout: timeout.into().map(|it| it.min(DURATION_MAX)), ..self.clone() }
    }

    /// For work in the background, or for others, which one caller's timeout must not fail or hold up.
    pub(crate) fn with_default_timeout(&self) -> Client {
        self.with_timeout(self.config().timeouts.call)
    }

    /// The auth token that is currently sent with requests.
    pub fn token(&self) -> Option<String> {
        let token = self.inner.token.read();
        Some(token.as_ref()?.to_str().ok()?.to_owned())
    }

    /// The settings of this client.
    pub fn config(&self) -> &Config {
        &self.inner.config
    }

    /// The underlying connections, for RPCs that this type has no method for. Requests sent through
    /// the transport have no token, no timeout and no retries.
    pub fn transport(&self) -> Transport {
        self.inner.transport.clone()
    }

    /// Sends an RPC that this type has no method for, with the token, timeout and retry policy of a
    /// read. `attempt` sends the request once. `method` names the RPC in metrics and traces.
    ///
    /// # Errors
    /// Same as [`Client::range`].
    pub async fn read_with<Q, R, A>(
        &self,
        method: &'static str,
        request: Q,
        attempt: impl Fn(Transport, tonic::Request<Q>) -> A,
    ) -> Result<R, Error>
    where
        Q: prost::Message + Clone,
        A: Future<Output = Result<tonic::Response<R>, Status>>,
    {
        self.call(method, Repeat::Read, request, attempt).await
    }

    /// Like [`Client::read_with`], but for a write: the request is resent only if it had no effect.
    ///
    /// # Errors
    /// Same as [`Client::put`].
    pub async fn write_with<Q, R, A>(
        &self,
        method: &'static str,
        request: Q,
        attempt: impl Fn(Transport, tonic::Request<Q>) -> A,
    ) -> Result<R, Error>
    where
        Q: prost::Message + Clone,
        A: Future<Output = Result<tonic::Response<R>, Status>>,
    {
        self.call(method, Repeat::Unsent, request, attempt).await
    }

    pub(crate) fn own_writes(&self) -> &OwnWrites {
        &self.inner.own_writes
    }

    pub(crate) fn watches(&self) -> &Mutex<Weak<SharedWatches>> {
        &self.inner.watches
    }

    pub(crate) fn renewals(&self) -> &Mutex<Weak<Renewals>> {
        &self.inner.renewals[usize::from(self.follows_leader)]
    }

    /// A number that this client has not returned before.
    pub(crate) fn serial(&self) -> u64 {
        self.inner.serial.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn logins(&self) -> u64 {
        self.inner.logins.load(Ordering::Acquire)
    }

    /// Returns this client for as long as another handle of it exists.
    pub(crate) fn weak(&self) -> impl Fn() -> Option<Client> + use<> {
        let (inner, &Client { follows_leader, timeout, .. }) = (Arc::downgrade(&self.inner), self);
        move || Some(Client { inner: inner.upgrade()?, follows_leader, timeout })
    }

    /// Fetches a token with the configured password; does nothing without one. Callers that saw the
    /// same number of [`Client::logins`] before their refusal share one login.
    pub(crate) async fn authenticate(&self, logins: u64) -> Result<(), Error> {
        if !self.has_password() {
            return Ok(());
        }
        let mut last = self.inner.last_login.lock().await;
        if self.logins() == logins {
            *last = self.with_default_timeout().fetch_token().await;
            self.inner.logins.fetch_add(1, Ordering::AcqRel);
        }
        last.clone()
    }

    async fn fetch_token(&self) -> Result<(), Error> {
        let Credentials::Password { user, password } = &self.inner.config.credentials else {
            return Ok(());
        };
        let request = pb::AuthenticateRequest { name: user.clone(), password: password.clone() };
        let sent = Arc::default();
        let login = Box::pin(self.repeat(
            Repeat::Read,
            request,
            &sent,
            |transport, mut request| async move {
                // Some versions of etcd refuse this call if it has an invalid token.
                request.metadata_mut().remove("token");
                AuthClient::new(transport.for_logins()).authenticate(request).await
            },
        ));
        let response = self.with_send_deadline(&sent, login).await?;
        let token = metadata(&response.token)?;
        *self.inner.token.write() = Some(token);
        Ok(())
    }

    /// Adds the metadata of every call: token, and whether a leader is required.
    pub(crate) fn describe(&self, metadata: &mut MetadataMap, require_leader: bool) {
        let token = self.inner.token.read();
        if let Some(token) = token.as_ref() {
            metadata.insert("token", token.clone());
        }
        if require_leader || self.follows_leader || self.inner.config.require_leader {
            metadata.insert("hasleader", MetadataValue::from_static("true"));
        }
    }

    /// One call as seen by the caller: retried as allowed, and with a new token if the old one is
    /// refused.
    pub(crate) async fn call<Q, R, F, A>(
        &self,
        method: &'static str,
        repeat: Repeat,
        request: Q,
        attempt: F,
    ) -> Result<R, Error>
    where
        Q: prost::Message + Clone,
        F: Fn(Transport, tonic::Request<Q>) -> A,
        A: Future<Output = Result<tonic::Response<R>, Status>>,
    {
        let bytes_max = self.inner.config.request_bytes_max;
        let bytes = request.encoded_len();
        if bytes > bytes_max {
            return Err(Error::request_too_large(bytes, bytes_max));
        }
        let sent = Arc::default();
        // Boxed, or each caller's future would hold several copies of it.
        let whole = Box::pin(async {
            let mut refusals = 0;
            loop {
                let logins = self.logins();
                match self.repeat(repeat, request.clone(), &sent, &attempt).await {
                    Err(error)
                        if self.wants_new_token(&error) && refusals < refusals_max(&error) =>
                    {
                        if refusals > 0 {
                            tokio::time::sleep(self.inner.config.retries.pause).await;
                        }
                        refusals += 1;
                        self.authenticate(logins).await?;
                    }
                    done => return done,
                }
            }
        });
        let began = Instant::now();
        let result = self
            .with_send_deadline(&sent, whole)
            .instrument(tracing::debug_span!("etcd", method))
            .await;
        let outcome = result.as_ref().map_or_else(|error| error.kind().label(), |_| "ok");
        metrics::histogram!("drystone_client_call_seconds", "method" => method, "outcome" => outcome).record(began.elapsed());
        result
    }

    /// Applies this client's timeout to any future, such as a sequence of requests.
    ///
    /// # Errors
    /// Returns the error from `call`, or [`Error::Deadline`].
    pub async fn with_deadline<T>(
        &self,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match self.timeout {
            Some(limit) => tokio::time::timeout(limit, call).await.unwrap_or(Err(Error::Deadline)),
            None => call.await,
        }
    }

    /// [`Client::with_deadline`] for a call that records whether it was sent.
    async fn with_send_deadline<T>(
        &self,
        sent: &AtomicBool,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match self.with_deadline(call).await {
            Err(Error::Deadline) if !sent.load(Ordering::Relaxed) => {
                Err(Error::never_sent(self.inner.transport.failures()))
            }
            done => done,
        }
    }

    async fn repeat<Q, R, F, A>(
        &self,
        repeat: Repeat,
        request: Q,
        sent: &Arc<AtomicBool>,
        attempt: F,
    ) -> Result<R, Error>
    where
        Q: Clone,
        F: Fn(Transport, tonic::Request<Q>) -> A,
        A: Future<Output = Result<tonic::Response<R>, Status>>,
    {
        let limit = self.timeout.map(|limit| Instant::now() + limit);
        let mut backoff = Backoff::new(&self.inner.config);
        let mut refusals = 0;
        loop {
            let mut request = tonic::Request::new(request.clone());
            if let Some(limit) = limit {
                request.set_timeout(limit.saturating_duration_since(Instant::now()));
            }
            self.describe(request.metadata_mut(), false);
            let error = match attempt(self.transport().recording(sent.clone()), request).await {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) => Error::from_status(&status),
            };
            // With the alarm CORRUPT every member gives this answer. The same goes for a tenant that has moved,
            // but the typed API keeps trying until the name resolves to the new cluster.
            let has_moved = !self.follows_leader && error.is(EtcdError::TenantElsewhere);
            refusals += usize::from(has_moved || error.is(EtcdError::Corrupt));
            // The typed API reports the cause instead of pausing until the deadline.
            let is_last = self.follows_leader
                && sent.load(Ordering::Relaxed)
                && error.is_transient()
                && limit.is_some_and(|limit| Instant::now() + backoff.pause_after(&error) >= limit);
            if is_last
                || refusals >= self.inner.transport.endpoints()
                || !self.may_repeat(repeat, &error)
                || !backoff.another(&error).await
            {
                return Err(if repeat == Repeat::Unsent { error.of_write() } else { error });
            }
        }
    }

    fn may_repeat(&self, repeat: Repeat, error: &Error) -> bool {
        if matches!(error, Error::Unreachable { .. }) {
            return true;
        }
        // A member checks for a leader before it looks at the request.
        if self.follows_leader && (error.is(EtcdError::NoLeader) || error.is(EtcdError::Busy)) {
            return true;
        }
        if error.is_of_member() {
            return self.may_ask_another(error);
        }
        repeat == Repeat::Read && error.code() == Code::Unavailable
    }

    /// Whether the member refused the call, and there is another one.
    pub(crate) fn may_ask_another(&self, error: &Error) -> bool {
        error.is_of_member() && self.inner.transport.endpoints() > 1
    }

    pub(crate) fn has_password(&self) -> bool {
        matches!(self.inner.config.credentials, Credentials::Password { .. })
    }

    /// Whether the call had no effect and may succeed after [`Client::authenticate`].
    pub(crate) fn wants_new_token(&self, error: &Error) -> bool {
        match self.inner.config.credentials {
            Credentials::Password { .. } => {
                [EtcdError::UserEmpty, EtcdError::InvalidAuthToken, EtcdError::AuthOldRevision]
                    .into_iter()
                    .any(|it| error.is(it))
            }
            // The user of a certificate is looked up anew for each call.
            Credentials::None => error.is(EtcdError::AuthOldRevision),
            Credentials::Token(_) => false,
        }
    }
}

/// How often a call is sent again after such a refusal. Each change of users or roles can overtake
/// it anew (etcd's client: 100 attempts).
fn refusals_max(error: &Error) -> u32 {
    if error.is(EtcdError::AuthOldRevision) { 100 } else { 1 }
}

fn metadata(token: &str) -> Result<MetadataValue<Ascii>, Error> {
    let mut value: MetadataValue<Ascii> = token.parse().map_err(|_| Error::Token)?;
    // Hides it in `Debug` output.
    value.set_sensitive(true);
    Ok(value)
}

/// Counts attempts and waits between rounds over the endpoints.
#[derive(Debug)]
pub(crate) struct Backoff {
    attempts_left: u32,
    round: u32,
    in_round: u32,
    pause: Duration,
    pause_max: Duration,
}

impl Backoff {
    pub(crate) fn new(config: &Config) -> Backoff {
        Backoff {
            attempts_left: config.retries.attempts_max.saturating_sub(1),
            round: u32::try_from(config.endpoints.len()).unwrap_or(u32::MAX),
            in_round: 0,
            pause: config.retries.pause,
            pause_max: config.retries.pause_max,
        }
    }

    fn ends_round(&self, error: &Error) -> bool {
        // `Unreachable` means that the transport has already tried all endpoints.
        self.in_round + 1 >= self.round || matches!(error, Error::Unreachable { .. })
    }

    /// How long [`Backoff::wait`] would wait.
    pub(crate) fn pause_after(&self, error: &Error) -> Duration {
        if self.ends_round(error) { self.pause } else { Duration::ZERO }
    }

    /// Waits if necessary; `false` when there are no attempts left.
    pub(crate) async fn another(&mut self, error: &Error) -> bool {
        if self.attempts_left == 0 {
            return false;
        }
        self.attempts_left -= 1;
        self.wait(error).await;
        true
    }

    /// Waits if necessary, however many attempts there were.
    pub(crate) async fn wait(&mut self, error: &Error) {
        tracing::debug!(%error, "retrying");
        metrics::counter!("drystone_client_retries_total").increment(1);
        let ends_round = self.ends_round(error);
        self.in_round += 1;
        if ends_round {
            self.in_round = 0;
            tokio::time::sleep(self.pause).await;
            self.pause = self.pause.saturating_mul(2).min(self.pause_max);
        }
    }
}
