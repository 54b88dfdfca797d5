//! The flags of `--join`.

use crate::urls::parse_urls;
use crate::usage::UsageError;
use crate::values::Values;
use drystone_tls::Pair;
use std::path::PathBuf;

/// How a new member reaches the cluster as a client.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinConfig {
    /// Client URLs of running members.
    pub urls: Vec<String>,
    /// The user and the password.
    pub login: Option<(String, String)>,
    /// The client certificate.
    pub pair: Option<Pair>,
    /// The CA of the servers.
    pub trusted_ca: Option<PathBuf>,
}

/// Leaves out the password.
impl std::fmt::Debug for JoinConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinConfig").field("urls", &self.urls).finish_non_exhaustive()
    }
}

pub(crate) fn join(values: &Values) -> Result<Option<JoinConfig>, UsageError> {
    let text = |name| Some(values.text(name)).filter(|text| !text.is_empty());
    let Some(urls) = text("join") else { return Ok(None) };
    let urls = parse_urls(urls).map_err(|reason| {
        UsageError::config(format!(
            "invalid --join: {reason}. Specify a client URL, such as https://10.0.0.1:2379"
        ))
    })?;

    let login = match (text("join-user"), text("join-password")) {
        (None, None) => None,
        (Some(user), Some(password)) => Some((user, password)),
        (Some(both), None) if both.contains(':') => both.split_once(':'),
        _ => {
            return Err(UsageError::config("--join-user and --join-password must be set together"));
        }
    };
    let pair = match (text("join-cert-file"), text("join-key-file")) {
        (None, None) => text("cert-file").zip(text("key-file")),
        (Some(cert), Some(key)) => Some((cert, key)),
        _ => {
            return Err(UsageError::config(
                "--join-cert-file and --join-key-file must be set together",
            ));
        }
    };

    Ok(Some(JoinConfig {
        urls,
        login: login.map(|(user, password)| (user.to_owned(), password.to_owned())),
        pair: pair.map(|(cert, key)| Pair { cert: cert.into(), key: key.into() }),
        trusted_ca: text("join-trusted-ca-file").or(text("trusted-ca-file")).map(Into::into),
    }))
}
