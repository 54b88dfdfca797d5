//! TLS and authentication: their flags, and what all connections of a run share.

use std::path::PathBuf;

use clap::Args;
use drystone_client::{Connection, Connector, Endpoint, Pair, Target, TlsSettings};
use drystone_net::address::Address;
use http::HeaderValue;
use parking_lot::RwLock;
use tokio::net::UnixStream;

use crate::Error;

/// Keeps the password out of the process list. etcdctl reads it too.
const PASSWORD_VARIABLE: &str = "ETCDCTL_PASSWORD";

// Named as in etcdctl.
#[derive(Clone, Args)]
pub(crate) struct SecurityArgs {
    /// Verify the servers' certificates with this CA bundle, instead of the system's CAs.
    #[arg(long, global = true, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Present this client certificate.
    #[arg(long, global = true, value_name = "FILE")]
    cert: Option<PathBuf>,
    /// The private key of the client certificate.
    #[arg(long, global = true, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Log in as this user, given as NAME or NAME:PASSWORD.
    #[arg(long, global = true, value_name = "NAME")]
    user: Option<String>,
    /// The user's password. Default: $ETCDCTL_PASSWORD.
    #[arg(long, global = true)]
    password: Option<String>,
}

/// Shows no field, because `--user` and `--password` may contain a password.
impl std::fmt::Debug for SecurityArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SecurityArgs").finish_non_exhaustive()
    }
}

impl SecurityArgs {
    /// clap's `requires` does not see a flag on the other side of the subcommand.
    fn check_pairs(&self) -> Result<(), Error> {
        let (flag, missing) = match self {
            Self { cert: Some(_), key: None, .. } => ("--cert", "--key"),
            Self { cert: None, key: Some(_), .. } => ("--key", "--cert"),
            Self { user: None, password: Some(_), .. } => ("--password", "--user"),
            _ => return Ok(()),
        };
        Err(Error::MissingFlag { flag, missing })
    }

    fn login(&self) -> Result<Option<Login>, Error> {
        let Some(user) = &self.user else { return Ok(None) };
        let (name, password) = match (&self.password, user.split_once(':')) {
            (Some(password), _) => (user.as_str(), password.clone()),
            (None, Some((name, password))) => (name, password.to_owned()),
            (None, None) => (user.as_str(), std::env::var(PASSWORD_VARIABLE).unwrap_or_default()),
        };
        if password.is_empty() {
            return Err(Error::NoPassword { user: name.to_owned() });
        }

        Ok(Some(Login {
            name: name.to_owned(),
            password,
            token: RwLock::default(),
            in_progress: tokio::sync::Mutex::default(),
        }))
    }
}

/// A user, and the token that all connections send.
pub(crate) struct Login {
    pub(crate) name: String,
    pub(crate) password: String,
    /// `None` while the cluster has authentication disabled.
    pub(crate) token: RwLock<Option<HeaderValue>>,
    /// Held during a login, so that an expired token costs one password check, not one per client.
    pub(crate) in_progress: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("name", &self.name).finish_non_exhaustive()
    }
}

/// What a connection carries.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Protocol {
    Grpc,
    Http1,
}

/// The certificates and the user of a run.
#[derive(Debug)]
pub(crate) struct Security {
    /// For each [`Protocol`].
    connectors: [Connector; 2],
    /// Whether endpoints without a scheme use TLS, as in etcdctl.
    has_tls_files: bool,
    pub(crate) login: Option<Login>,
}

impl Security {
    pub(crate) fn new(args: &SecurityArgs) -> Result<Security, Error> {
        args.check_pairs()?;
        let settings = TlsSettings {
            trusted_ca: args.cacert.clone(),
            client_pair: args
                .cert
                .clone()
                .zip(args.key.clone())
                .map(|(cert, key)| Pair { cert, key }),
            ..TlsSettings::default()
        };
        let connector =
            |protocol| Connector::new(&settings, &[protocol]).map_err(drystone_client::Error::from);

        Ok(Security {
            connectors: [connector("h2")?, connector("http/1.1")?],
            has_tls_files: settings != TlsSettings::default(),
            login: args.login()?,
        })
    }

    pub(crate) fn uses_tls(&self, endpoint: &Endpoint) -> bool {
        endpoint.is_secure(self.has_tls_files)
    }

    pub(crate) fn token(&self) -> Option<HeaderValue> {
        self.login.as_ref()?.token.read().clone()
    }

    pub(crate) async fn connect(
        &self,
        endpoint: &Endpoint,
        protocol: Protocol,
    ) -> std::io::Result<Box<dyn Connection>> {
        let stream: Box<dyn Connection> = match endpoint.target() {
            Target::Tcp(address) => {
                let address = Address::parse(address).map_err(std::io::Error::other)?;
                Box::new(drystone_net::connect(address.host(), address.port()).await?)
            }
            Target::Unix(path) => Box::new(UnixStream::connect(path).await?),
        };
        if !self.uses_tls(endpoint) {
            return Ok(stream);
        }

        let authority = endpoint.authority();
        let host = Address::parse(authority.as_str()).map_or(authority.host(), Address::host);
        Ok(Box::new(self.connectors[protocol as usize].connect(stream, host).await?))
    }
}
