//! What keeps other sites and other users of the machine out.
//!
//! The secret stays in the path. A cookie would also be sent to every other port of the host.

use axum::http::header::{HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{Method, Request};
use drystone_inspect::{Error, Result};
use std::net::{IpAddr, Ipv6Addr};
use subtle::ConstantTimeEq as _;

/// Of every response. With `no-referrer`, browsers would send forms without their origin.
pub(crate) const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

pub(crate) struct Guard {
    authority: Authority,
    has_tls: bool,
    secret: String,
}

/// Does not print the secret.
impl std::fmt::Debug for Guard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Guard").field("authority", &self.authority).finish_non_exhaustive()
    }
}

pub(crate) fn new_secret() -> String {
    format!("{:032x}", rand::random::<u128>())
}

pub(crate) fn is_secret(given: &str, secret: &str) -> bool {
    given.as_bytes().ct_eq(secret.as_bytes()).into()
}

impl Guard {
    pub(crate) fn new(host: &str, port: u16, has_tls: bool) -> Result<Self> {
        let name = host.parse::<Ipv6Addr>().map_or(host.to_owned(), |ip| format!("[{ip}]"));
        let authority = format!("{name}:{port}").parse();
        let authority = authority.map_err(|_| {
            Error::Invalid(format!("--host {host}: give a name without scheme and port"))
        })?;
        Ok(Self { authority, has_tls, secret: new_secret() })
    }

    fn scheme(&self) -> &str {
        if self.has_tls { "https" } else { "http" }
    }

    pub(crate) fn url(&self) -> String {
        format!("{}://{}{}", self.scheme(), self.authority, self.path())
    }

    pub(crate) fn path(&self) -> String {
        format!("/{}/", self.secret)
    }

    /// The page that a request is for, or why it is refused.
    pub(crate) fn admit<B>(
        &self,
        request: &Request<B>,
    ) -> std::result::Result<String, &'static str> {
        let header =
            request.headers().get(HOST).and_then(|it| Authority::try_from(it.as_bytes()).ok());
        let authority = header.or_else(|| request.uri().authority().cloned());
        let authority = authority.filter(|it| self.is_own(it.host()));
        let authority = authority.ok_or("The console does not answer to this host name.")?;
        let is_own_origin = match request.headers().get(ORIGIN) {
            Some(origin) => *origin == format!("{}://{authority}", self.scheme()),
            None => matches!(*request.method(), Method::GET | Method::HEAD),
        };
        if !is_own_origin {
            return Err("The request comes from another site.");
        }
        match request.uri().path().strip_prefix('/').and_then(|path| path.split_once('/')) {
            Some((secret, page)) if is_secret(secret, &self.secret) && !page.contains('/') => {
                Ok(page.to_owned())
            }
            _ => Err(
                "Open the whole address that `drystone ui` printed. It changes with each start.",
            ),
        }
    }

    /// The port may be another one, behind `ssh -L` or `kubectl port-forward`.
    fn is_own(&self, host: &str) -> bool {
        if self.has_tls {
            return host.eq_ignore_ascii_case(self.authority.host());
        }
        host == "localhost"
            || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_origin_and_secret_must_all_be_right() {
        let (local, remote) =
            (Guard::new("::1", 80, false).unwrap(), Guard::new("ui.test", 443, true).unwrap());
        for (guard, method, host, origin, is_admitted) in [
            (&local, "GET", "[::1]:80", None, true),
            (&local, "POST", "localhost:81", Some("http://localhost:81"), true),
            (&local, "POST", "localhost:81", Some("http://localhost:82"), false),
            (&local, "POST", "localhost:81", Some("null"), false),
            (&local, "POST", "localhost:81", None, false),
            (&local, "GET", "localhost", Some("http://other.test"), false),
            (&local, "GET", "localhost.other.test", None, false),
            (&remote, "POST", "ui.test", Some("https://ui.test"), true),
            (&remote, "POST", "ui.test", Some("http://ui.test"), false),
            (&remote, "GET", "localhost", None, false),
        ] {
            let admit = |path: &str| {
                let request =
                    Request::builder().method(method).uri(format!("{path}keys")).header(HOST, host);
                guard
                    .admit(
                        &origin
                            .iter()
                            .fold(request, |it, origin| it.header(ORIGIN, *origin))
                            .body(())
                            .unwrap(),
                    )
                    .ok()
            };
            assert_eq!(
                admit(&guard.path()).as_deref(),
                is_admitted.then_some("keys"),
                "{method} {host} {origin:?}"
            );
            assert_eq!(["/", "//", &format!("/{}/", new_secret())].map(admit), [None, None, None]);
        }
    }
}
