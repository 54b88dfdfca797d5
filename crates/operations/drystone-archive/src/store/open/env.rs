//! The variables that configure a bucket.
//!
//! `object_store` puts values into URLs and headers unchecked, and panics if that fails. Only leaders
//! send requests, so a bad value would pass a rolling update and then end each new leader. Every value
//! is therefore read through this module, which checks it. Errors show no value: it may be a secret.

use crate::Error;
use crate::http::{Http, Proxies, Proxy};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::time::Duration;
use url::Url;

const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
const IDLE_TIMEOUT_MAX: Duration = Duration::from_secs(3600);
/// A URL has at most 64 KiB, and escaping can triple a value.
const VALUE_BYTES_MAX: usize = 20_000;
const ENDPOINT_BYTES_MAX: usize = 1024;
const FILE_BYTES_MAX: u64 = 16 << 20;

/// An empty variable counts as not set.
pub(super) struct Env(BTreeMap<String, Variable>);

pub(super) struct Variable {
    /// What errors call it.
    name: String,
    untrimmed: String,
}

impl Env {
    pub(super) fn new(variables: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut env = Self(BTreeMap::new());
        for (name, value) in variables {
            env.set_default(&name, name.clone(), value);
        }
        env
    }

    /// Sets `variable` unless it is set. Errors will call it `name`.
    pub(super) fn set_default(&mut self, variable: &str, name: String, untrimmed: String) {
        if self.get(variable).is_none() {
            self.0.insert(variable.to_owned(), Variable { name, untrimmed });
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&Variable> {
        self.0.get(name).filter(|variable| !variable.trimmed().is_empty())
    }

    /// A variable that `object_store` reads from the process itself, so that it cannot be trimmed.
    pub(super) fn exact(&self, name: &str) -> Result<Option<&Variable>, Error> {
        let Some(variable) = self.0.get(name) else { return Ok(None) };
        if variable.untrimmed.is_empty() || variable.ascii()? != variable.untrimmed {
            return Err(variable.invalid("is empty, or begins or ends with a space or a newline"));
        }
        Ok(Some(variable))
    }

    /// The first of them that is set.
    pub(super) fn first(&self, names: &[&str]) -> Option<&Variable> {
        names.iter().find_map(|name| self.get(name))
    }

    /// The variables with this prefix that `object_store` knows as keys of type `K`.
    pub(super) fn known<K: std::str::FromStr>(&self, prefix: &str) -> Vec<(K, &Variable)> {
        let known =
            |name: &String| Some((name.to_ascii_lowercase().parse().ok()?, self.get(name)?));
        self.0.keys().filter(|name| name.starts_with(prefix)).filter_map(known).collect()
    }

    /// The client for the store whose variables begin with `prefix`.
    pub(super) fn http(&self, prefix: &str) -> Result<Http, Error> {
        let proxy = |names: [&str; 2]| {
            let parse = |variable: &Variable| {
                let invalid =
                    || variable.invalid("is not a valid proxy URL, such as http://host:3128");
                Proxy::parse(variable.text()?).ok_or_else(invalid)
            };
            self.first(&names).map(parse).transpose()
        };
        let exceptions = self.first(&["NO_PROXY", "no_proxy"]).map(Variable::trimmed);
        let proxies = Proxies {
            http: proxy(["HTTP_PROXY", "http_proxy"])?,
            https: proxy(["HTTPS_PROXY", "https_proxy"])?,
            exceptions: exceptions.unwrap_or_default().to_owned(),
        };
        let idle_timeout = self.get(&format!("{prefix}READ_TIMEOUT")).map(Variable::timeout);
        Ok(Http::new(self.tls(prefix)?, proxies, idle_timeout.transpose()?.unwrap_or(IDLE_TIMEOUT)))
    }

    fn tls(&self, prefix: &str) -> Result<drystone_tls::Connector, Error> {
        // The system's authorities are those of `SSL_CERT_FILE` and `SSL_CERT_DIR` together. A file
        // alone is named here, so that it is checked now and read again when it changes.
        let has_folder = self.get("SSL_CERT_DIR").is_some();
        let system = if has_folder { None } else { self.get("SSL_CERT_FILE") };
        let bundle = if prefix == "AWS_" { self.get("AWS_CA_BUNDLE").or(system) } else { system };
        let trusted_ca = bundle.map(|bundle| PathBuf::from(bundle.trimmed()));
        let settings = drystone_tls::Settings { trusted_ca, ..Default::default() };
        drystone_tls::Connector::new(&settings, &[]).map_err(|error| {
            let name = bundle.map_or("TLS", |bundle| &bundle.name);
            invalid(name, format!("cannot be used: {}", drystone_types::text::with_sources(&error)))
        })
    }
}

impl Variable {
    pub(super) fn invalid(&self, reason: impl Into<String>) -> Error {
        invalid(&self.name, reason)
    }

    /// Without the newline at its end that `echo | base64` puts into a Kubernetes secret.
    pub(super) fn trimmed(&self) -> &str {
        drystone_common::text::trim(&self.untrimmed)
    }

    /// A value that is not sent as it is.
    pub(super) fn text(&self) -> Result<&str, Error> {
        let text = self.trimmed();
        if text.contains(char::is_control) {
            return Err(self.invalid("contains a newline or another control character"));
        }
        if text.len() > VALUE_BYTES_MAX {
            return Err(self.invalid(format!("is longer than {VALUE_BYTES_MAX} bytes")));
        }
        Ok(text)
    }

    /// A value for a header.
    pub(super) fn ascii(&self) -> Result<&str, Error> {
        let text = self.text()?;
        if !text.is_ascii() {
            return Err(self.invalid("contains a non-ASCII character"));
        }
        Ok(text)
    }

    /// A value for a host name or a segment of a path.
    pub(super) fn label(&self) -> Result<&str, Error> {
        let text = self.text()?;
        if !is_label(text) {
            return Err(self.invalid("can contain only letters, digits, '-', '_' and '.'"));
        }
        Ok(text)
    }

    /// A URL that is requested as it is.
    pub(super) fn url(&self) -> Result<String, Error> {
        let invalid =
            || self.invalid("is not a valid URL, such as https://host or http://host:9000");
        http_url(self.text()?).ok_or_else(invalid)
    }

    /// A URL to which paths are appended.
    pub(super) fn endpoint(&self) -> Result<String, Error> {
        let url = self.url()?;
        if url.contains('?') {
            return Err(self.invalid("must not contain a query string"));
        }
        Ok(url.trim_end_matches('/').to_owned())
    }

    /// The content of the text file that it names.
    pub(super) fn file(&self) -> Result<String, Error> {
        let path = self.text()?;
        read_text(path.as_ref()).map_err(|error| {
            self.invalid(format!("points to {path}, which cannot be read: {error}"))
        })
    }

    /// The path of a file with a token. It is read again for each login, because tokens are replaced.
    pub(super) fn token_file(&self) -> Result<&str, Error> {
        let path = self.text()?;
        let token = self.file()?;
        if token.trim().is_empty() || token.len() > VALUE_BYTES_MAX || !is_header(token.trim()) {
            return Err(
                self.invalid(format!("points to {path}, which does not contain a valid token"))
            );
        }
        Ok(path)
    }

    fn timeout(&self) -> Result<Duration, Error> {
        let timeout = drystone_go::read::duration(self.text()?).ok();
        let timeout = timeout.filter(|timeout| !timeout.is_zero() && *timeout <= IDLE_TIMEOUT_MAX);
        timeout
            .ok_or_else(|| self.invalid("must be a positive duration of at most 1h, such as 20s"))
    }
}

/// Gives `settings` to `builder` with `set`, and then builds the store. `object_store` does not say which
/// of them it refuses, so on an error this looks for the one without which it succeeds.
pub(super) fn configure<K: Copy, B: Clone, S>(
    settings: &[(K, &Variable, String)],
    builder: &B,
    set: impl Fn(B, K, String) -> B,
    build: impl Fn(B) -> object_store::Result<S>,
) -> Result<S, Error> {
    let without = |left_out: Option<usize>| {
        let kept = settings.iter().enumerate().filter(|(number, _)| Some(*number) != left_out);
        build(kept.fold(builder.clone(), |it, (_, (key, _, value))| set(it, *key, value.clone())))
    };
    without(None).map_err(|error| {
        match (0..settings.len()).find(|number| without(Some(*number)).is_ok()) {
            Some(number) => settings[number].1.invalid(format!("cannot be used: {error}")),
            None => error.into(),
        }
    })
}

pub(super) fn invalid(name: &str, reason: impl Into<String>) -> Error {
    Error::Variable { name: name.to_owned(), reason: reason.into() }
}

pub(super) fn is_header(text: &str) -> bool {
    text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic())
}

pub(super) fn is_label(text: &str) -> bool {
    text.len() <= 255
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        && http_url(&format!("https://{text}.example")).is_some()
}

/// `text` in the form that a signature covers, if both parsers that `object_store` uses accept it.
pub(super) fn http_url(text: &str) -> Option<String> {
    let url = Url::parse(text).ok()?;
    let is_valid = matches!(url.scheme(), "http" | "https")
        && !url.authority().contains('@')
        && url.fragment().is_none()
        && url.as_str().len() <= ENDPOINT_BYTES_MAX
        && url.as_str().parse::<http::Uri>().is_ok();
    is_valid.then(|| url.into())
}

pub(super) fn read_text(path: &std::path::Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    if File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)? as u64 == FILE_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    drystone_common::text::decode(&bytes).map_err(io::Error::other)
}
