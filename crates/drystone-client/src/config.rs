//! Settings of a client, as plain data.

use std::time::Duration;

#[cfg(feature = "tls")]
use crate::Tls;
use crate::{Endpoint, Error, Target};
#[cfg(feature = "tls")]
use drystone_tls::Settings as TlsSettings;

/// Settings of a [`Client`](crate::Client).
#[derive(Clone, Debug)]
pub struct Config {
    /// The servers of one cluster. Requests are spread across them, and unreachable servers are
    /// skipped. Must not be empty.
    pub endpoints: Vec<Endpoint>,
    /// Timeouts.
    pub timeouts: Timeouts,
    /// Limits on retries.
    pub retries: Retries,
    /// The maximum encoded size of a request, in bytes. etcd's client uses 2 MiB.
    pub request_bytes_max: usize,
    /// The maximum encoded size of a response, in bytes. etcd's client uses 2³¹−1.
    pub response_bytes_max: usize,
    /// HTTP/2 receive windows.
    pub windows: FlowControl,
    /// Makes every request fail immediately if the server has no leader, instead of waiting for an
    /// election (metadata `hasleader: true`).
    pub require_leader: bool,
    /// How calls are authenticated.
    pub credentials: Credentials,
    /// TLS settings. If set, endpoints without a scheme use TLS. If not set, `https` and `unixs`
    /// endpoints trust the system's CAs.
    pub tls: Option<TlsSettings>,
    /// Certificates or a rustls configuration that replace the files of [`Config::tls`]. Set it with
    /// [`Config::with_tls`].
    #[cfg(feature = "tls")]
    pub in_memory_tls: Option<Tls>,
    /// Sends the credentials to `http` endpoints even if [`Config::tls`] is set, as etcd's client
    /// does. By default, such endpoints are refused.
    pub allow_plaintext_credentials: bool,
}

/// A placeholder that cannot be constructed, because the `tls` feature is disabled.
#[cfg(not(feature = "tls"))]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TlsSettings {}

/// Timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The timeout for connecting to one endpoint, including the HTTP/2 preface. Resolving its name
    /// does not count, and has a limit of 60 s.
    pub connect: Duration,
    /// The timeout for a unary request, including all retries. `None` means no timeout.
    pub call: Option<Duration>,
    /// How long a connection with requests in flight may be silent before the client pings it.
    /// Servers close connections that ping more often than every 5 s. Values below 10 s are
    /// therefore treated as 10 s, as in gRPC's Go library.
    pub keepalive_interval: Duration,
    /// How long to wait for a ping response before the connection is considered lost. The time starts
    /// again whenever a transfer on the connection makes progress.
    pub keepalive_answer: Duration,
}

/// Retry limits. The retry policy itself is fixed: reads are retried when the server is
/// unavailable, and writes only when nothing was sent (etcd: client/v3/retry.go).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retries {
    /// The maximum number of attempts per request, including the first.
    pub attempts_max: u32,
    /// Pause after every endpoint has been tried once.
    pub pause: Duration,
    /// The pause doubles up to this value.
    pub pause_max: Duration,
}

/// HTTP/2 flow control: how many bytes the server may send before it must wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlowControl {
    /// Per call.
    pub stream_bytes: u32,
    /// Per connection. Watches and streamed lists do not count.
    pub connection_bytes: u32,
}

/// How calls are authenticated.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Credentials {
    /// No authentication.
    #[default]
    None,
    /// An existing token, sent unchanged.
    Token(String),
    /// A name and password, exchanged for a token by [`connect`](crate::Client::connect).
    Password {
        /// The user's name.
        user: String,
        /// The user's password.
        password: String,
    },
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Credentials::None => f.write_str("None"),
            Credentials::Token(_) => f.write_str("Token(..)"),
            Credentials::Password { user, .. } => {
                f.debug_struct("Password").field("user", user).finish_non_exhaustive()
            }
        }
    }
}

/// The shortest keep-alive interval that servers tolerate, with a margin.
const KEEPALIVE_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// Longer times would overflow the clock. This is 30 years.
pub(crate) const DURATION_MAX: Duration = Duration::from_secs(30 * 365 * 86_400);
/// HTTP/2's largest window, and the one that a connection begins with.
pub(crate) const WINDOW_BYTES_MAX: u32 = (1 << 31) - 1;
const CONNECTION_BYTES_MIN: u32 = 65_535;

impl Timeouts {
    pub(crate) fn keepalive_interval_checked(&self) -> Duration {
        self.keepalive_interval.max(KEEPALIVE_INTERVAL_MIN)
    }
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            connect: Duration::from_secs(2),
            call: Some(Duration::from_secs(5)),
            keepalive_interval: KEEPALIVE_INTERVAL_MIN,
            keepalive_answer: Duration::from_secs(6),
        }
    }
}

impl Default for Retries {
    fn default() -> Retries {
        Retries {
            attempts_max: 100,
            pause: Duration::from_millis(25),
            pause_max: Duration::from_secs(1),
        }
    }
}

impl Default for FlowControl {
    fn default() -> FlowControl {
        // h2 closes a connection that has one short unread frame for each 512 bytes of its window.
        // Each answer that its caller has not taken yet is such a frame.
        FlowControl { stream_bytes: 2 << 20, connection_bytes: 64 << 20 }
    }
}

impl Config {
    /// Creates a configuration for these servers, with the same defaults as etcd's client.
    pub fn new(endpoints: Vec<Endpoint>) -> Config {
        Config {
            endpoints,
            timeouts: Timeouts::default(),
            retries: Retries::default(),
            request_bytes_max: 2 << 20,
            response_bytes_max: i32::MAX as usize,
            windows: FlowControl::default(),
            require_leader: false,
            credentials: Credentials::None,
            tls: None,
            #[cfg(feature = "tls")]
            in_memory_tls: None,
            allow_plaintext_credentials: false,
        }
    }

    /// Sets [`Timeouts::call`].
    #[must_use]
    pub fn with_timeout(mut self, timeout: impl Into<Option<Duration>>) -> Config {
        self.timeouts.call = timeout.into();
        self
    }

    /// Sets [`Timeouts::connect`].
    #[must_use]
    pub fn with_connect_timeout(mut self, timeout: Duration) -> Config {
        self.timeouts.connect = timeout;
        self
    }

    /// Sets [`Retries::attempts_max`].
    #[must_use]
    pub fn with_attempts(mut self, attempts: u32) -> Config {
        self.retries.attempts_max = attempts;
        self
    }

    /// Uses TLS with these settings for every endpoint except those with an `http` or `unix` scheme.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn with_tls(mut self, tls: Tls) -> Config {
        self.tls.get_or_insert_default();
        self.in_memory_tls = Some(tls);
        self
    }

    /// Logs in as this user.
    #[must_use]
    pub fn with_password(mut self, user: impl Into<String>, password: impl Into<String>) -> Config {
        self.credentials = Credentials::Password { user: user.into(), password: password.into() };
        self
    }

    /// Sends this token.
    #[must_use]
    pub fn with_token(mut self, token: impl Into<String>) -> Config {
        self.credentials = Credentials::Token(token.into());
        self
    }

    /// Whether an endpoint from the member list may replace the configured ones: it must use TLS if
    /// any of them does, and must not otherwise.
    pub fn suits(&self, endpoint: &Endpoint) -> bool {
        let is_secure = |endpoint: &Endpoint| endpoint.is_secure(self.tls.is_some());
        is_secure(endpoint) == self.endpoints.iter().any(is_secure)
    }

    /// Refuses an endpoint that would receive a password or a token over the network without the
    /// TLS that is configured.
    pub(crate) fn check_credentials_for(&self, endpoint: &Endpoint) -> Result<(), Error> {
        let needs_tls = self.tls.is_some()
            && self.credentials != Credentials::None
            && !self.allow_plaintext_credentials;
        if needs_tls && !endpoint.is_secure(true) && matches!(endpoint.target(), Target::Tcp(_)) {
            let message = format!(
                "TLS is configured, but {endpoint} would receive the credentials unencrypted. Use \
                 an https URL, or connect to this endpoint without TLS settings"
            );
            return Err(Error::Tls { message, cause: None });
        }
        Ok(())
    }

    /// Limits times and windows to what the clock and HTTP/2 can hold.
    pub(crate) fn clamped(mut self) -> Config {
        let Config { timeouts, retries, windows, .. } = &mut self;
        let Timeouts { connect, call, keepalive_interval, keepalive_answer } = timeouts;
        let Retries { pause, pause_max, .. } = retries;
        let times = [connect, keepalive_interval, keepalive_answer, pause, pause_max];
        times.into_iter().chain(call).for_each(|time| *time = DURATION_MAX.min(*time));
        windows.stream_bytes = windows.stream_bytes.clamp(1, WINDOW_BYTES_MAX);
        windows.connection_bytes =
            windows.connection_bytes.clamp(CONNECTION_BYTES_MIN, WINDOW_BYTES_MAX);
        self
    }

    /// Like [`Config::new`], but parses strings such as `"127.0.0.1:2379"`.
    pub fn parse<T: AsRef<str>>(endpoints: impl IntoIterator<Item = T>) -> Result<Config, Error> {
        let parsed: Result<Vec<Endpoint>, _> =
            endpoints.into_iter().map(|text| Endpoint::parse(text.as_ref())).collect();
        Ok(Config::new(parsed?))
    }
}
