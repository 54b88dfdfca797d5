//! Server addresses, in the forms that etcd's `--endpoints` accepts.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use drystone_net::address::{Address, AddressError, unescape_zone};
use http::uri::Authority;

/// The parsed address of one server.
///
/// Accepted forms: `host:port`, `http://host:port[/…]`, `unix:///absolute/path`,
/// `unix://relative/path` and `unix:path`, and the same with `https` and `unixs`. The scheme is
/// case-insensitive. An empty host means the local machine, and any host may be in brackets.
/// Surrounding spaces are ignored. The original string is kept, because tools print it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    text: String,
    target: Target,
    authority: Authority,
    /// Whether the scheme requires TLS; `None` without a scheme.
    secure: Option<bool>,
}

/// What to connect to. Every implementation of [`Dial`](crate::Dial) must support all kinds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// `host:port`, still to be resolved.
    Tcp(String),
    /// A socket in the file system.
    Unix(PathBuf),
}

/// Why a string is not a valid [`Endpoint`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EndpointError {
    /// The scheme is not `http`, `https`, `unix` or `unixs`.
    #[error("endpoint {endpoint:?} has an unknown scheme {scheme:?}")]
    UnknownScheme {
        /// The original text.
        endpoint: String,
        /// The text before `://`.
        scheme: String,
    },
    /// There is no `:port`.
    #[error("endpoint {endpoint:?} has no port")]
    MissingPort {
        /// The original text.
        endpoint: String,
    },
    /// The path is empty, or the host is invalid.
    #[error("endpoint {endpoint:?} is not a valid address")]
    Malformed {
        /// The original text.
        endpoint: String,
    },
}

impl Endpoint {
    /// Parses one endpoint.
    pub fn parse(text: &str) -> Result<Endpoint, EndpointError> {
        let given = || text.to_owned();
        let trimmed = text.trim();
        let malformed = || EndpointError::Malformed { endpoint: given() };
        let (scheme, rest) = match trimmed.split_once("://") {
            Some((scheme, rest)) => (scheme.to_ascii_lowercase(), rest),
            None => match trimmed.split_once(':') {
                Some((scheme @ ("unix" | "unixs"), rest)) => (scheme.to_owned(), rest),
                _ => (String::new(), trimmed),
            },
        };
        let (target, authority) = match scheme.as_str() {
            "" | "http" | "https" => {
                let authority = unescape_zone(rest.split('/').next().unwrap_or_default());
                let address = Address::parse(&authority).map_err(|error| match error {
                    AddressError::MissingPort(_) | AddressError::Port(_) => {
                        EndpointError::MissingPort { endpoint: given() }
                    }
                    _ => malformed(),
                })?;
                let address = address.or_loopback();
                (Target::Tcp(address.to_string()), authority_of(address).ok_or_else(malformed)?)
            }
            "unix" | "unixs" if rest.is_empty() => return Err(malformed()),
            "unix" | "unixs" => {
                // As in etcd's client, a file named `host:port` stands for that host.
                let file = Address::parse(rest.rsplit('/').next().unwrap_or_default()).ok();
                let authority = file.and_then(authority_of);
                let authority = authority.unwrap_or(Authority::from_static("localhost"));
                (Target::Unix(PathBuf::from(rest)), authority)
            }
            other => {
                let scheme = other.to_owned();
                return Err(EndpointError::UnknownScheme { endpoint: given(), scheme });
            }
        };
        let is_secure = matches!(scheme.as_str(), "https" | "unixs");
        let secure = (!scheme.is_empty()).then_some(is_secure);
        Ok(Endpoint { text: text.to_owned(), target, authority, secure })
    }

    /// The original text of this endpoint.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// What to connect to.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Whether to use TLS. Returns `by_default` if the endpoint has no scheme.
    pub fn is_secure(&self, by_default: bool) -> bool {
        self.secure.unwrap_or(by_default)
    }

    /// The server's name in requests, for HTTP's `:authority`.
    pub fn authority(&self) -> &Authority {
        &self.authority
    }
}

fn authority_of(address: Address<'_>) -> Option<Authority> {
    let is_host = !address.host().is_empty() && !address.host().contains('@');
    if is_host { address.without_zone().to_string().parse().ok() } else { None }
}

impl FromStr for Endpoint {
    type Err = EndpointError;
    fn from_str(text: &str) -> Result<Endpoint, EndpointError> {
        Endpoint::parse(text)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_that_etcd_takes() {
        let tcp = |text: &str| Endpoint::parse(text).unwrap().target;
        assert_eq!(tcp("127.0.0.1:2379"), Target::Tcp("127.0.0.1:2379".into()));
        assert_eq!(tcp(" http://localhost:1 "), Target::Tcp("localhost:1".into()));
        assert_eq!(tcp("http://localhost:1/"), Target::Tcp("localhost:1".into()));
        assert_eq!(tcp("[::1]:2379"), Target::Tcp("[::1]:2379".into()));
        assert_eq!(tcp("unix:///run/e.sock"), Target::Unix("/run/e.sock".into()));
        assert_eq!(tcp("unix://e.sock"), Target::Unix("e.sock".into()));
        assert_eq!(tcp("unix:e.sock"), Target::Unix("e.sock".into()));
    }

    #[test]
    fn hosts_are_read_as_go_reads_them() {
        for (text, target, authority) in [
            (":2379", "127.0.0.1:2379", "127.0.0.1:2379"),
            ("http://:2379", "127.0.0.1:2379", "127.0.0.1:2379"),
            ("https://[127.0.0.1]:1", "127.0.0.1:1", "127.0.0.1:1"),
            ("[localhost]:1", "localhost:1", "localhost:1"),
            ("[fe80::1%eth0]:1", "[fe80::1%eth0]:1", "[fe80::1]:1"),
            ("http://[fe80::1%25eth0]:1", "[fe80::1%eth0]:1", "[fe80::1]:1"),
        ] {
            let endpoint = Endpoint::parse(text).unwrap();
            assert_eq!(endpoint.target, Target::Tcp(target.into()), "{text}");
            assert_eq!(endpoint.authority, authority, "{text}");
        }
        for (text, authority) in [
            ("unix://localhost:2379", "localhost:2379"),
            ("unixs:///run/m1:2379", "m1:2379"),
            ("unix:///run/e.sock", "localhost"),
        ] {
            assert_eq!(Endpoint::parse(text).unwrap().authority, authority, "{text}");
        }
    }

    #[test]
    fn the_scheme_decides_whether_tls_is_used() {
        let secure = |text: &str| {
            let endpoint = Endpoint::parse(text).unwrap();
            (endpoint.is_secure(false), endpoint.is_secure(true))
        };
        assert_eq!(secure("https://a:1/"), (true, true));
        assert_eq!(secure("unixs:///run/e.sock"), (true, true));
        assert_eq!(secure("http://a:1"), (false, false));
        assert_eq!(secure("unix:e.sock"), (false, false));
        assert_eq!(secure("a:1"), (false, true));
        assert_eq!((secure("HTTP://a:1"), secure("Https://a:1")), ((false, false), (true, true)));
    }

    #[test]
    fn forms_that_are_refused() {
        let err = |text: &str| Endpoint::parse(text).unwrap_err();
        assert!(matches!(err("a"), EndpointError::MissingPort { .. }));
        assert!(matches!(err("http://a"), EndpointError::MissingPort { .. }));
        assert!(matches!(err("ftp://a:1"), EndpointError::UnknownScheme { .. }));
        for text in ["", ":", "::1:2379", "http://", "unix://", "a b:1", "u@h:1"] {
            assert!(
                matches!(
                    err(text),
                    EndpointError::Malformed { .. } | EndpointError::MissingPort { .. }
                ),
                "{text}"
            );
        }
    }
}
