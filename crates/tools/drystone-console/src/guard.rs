//! What keeps other sites and other users of the machine out.
//!
//! A private console has its secret in the path, since a cookie would also be sent to every other port of the
//! host. One with a public address has none there, since proxies log paths. It admits by a login, by a
//! certificate, or by a secret that the proxy sends in a header. A site that rebinds its name to the console has
//! none of these, so the Host header may be whatever the proxy makes it.

use crate::settings::Settings;
use axum::http::header::{HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, Method, Request};
use drystone_inspect::text::escape;
use drystone_inspect::{Error, Result};
use std::io::Read as _;
use std::net::{IpAddr, Ipv6Addr};
use std::path::Path;
use subtle::ConstantTimeEq as _;
use url::Url;

const SECRET_HEADER: &str = "x-drystone-secret";
const SECRET_CHARS: std::ops::RangeInclusive<usize> = 16..=256;

/// Of every response. With `no-referrer`, browsers would send forms without their origin.
pub(crate) const HEADERS: [(&str, &str); 4] = [
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// The editor adds a style sheet, which has the nonce.
pub(crate) fn content_policy(style_nonce: &str) -> String {
    format!(
        "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-{style_nonce}'; img-src 'self'; \
         connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    )
}

/// Why a request is refused.
type Refusal = &'static str;

pub(crate) enum Guard {
    Private {
        authority: Authority,
        has_tls: bool,
        secret: String,
    },
    /// The path of `url` ends with a slash.
    Public {
        url: Url,
        secret: Option<String>,
        user_header: Option<HeaderName>,
    },
}

/// Does not print the secret.
impl std::fmt::Debug for Guard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Guard").finish_non_exhaustive()
    }
}

pub(crate) fn new_secret() -> String {
    format!("{:032x}", rand::random::<u128>())
}

pub(crate) fn is_secret(given: &str, secret: &str) -> bool {
    given.as_bytes().ct_eq(secret.as_bytes()).into()
}

fn read_secret(path: &Path) -> Result<String> {
    let invalid = |cause: &dyn std::fmt::Display| {
        Error::Invalid(format!("--secret-file {}: {cause}", path.display()))
    };
    let mut text = String::new();
    let file = std::fs::File::open(path).map_err(|error| invalid(&error))?;
    file.take(2 * *SECRET_CHARS.end() as u64)
        .read_to_string(&mut text)
        .map_err(|error| invalid(&error))?;
    let secret = drystone_common::text::trim(&text);
    let fits_in_path = secret.chars().all(|it| it.is_ascii_alphanumeric() || "-_+=".contains(it));
    if !fits_in_path || !SECRET_CHARS.contains(&secret.len()) {
        return Err(invalid(
            &"the file must contain one line of 16 to 256 letters and digits. Generate one \
                 with `openssl rand -hex 16`",
        ));
    }
    Ok(secret.to_owned())
}

fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

impl Guard {
    pub(crate) fn private(settings: &Settings, host: &str, port: u16) -> Result<Self> {
        let name = host.parse::<Ipv6Addr>().map_or(host.to_owned(), |ip| format!("[{ip}]"));
        let authority = format!("{name}:{port}").parse();
        let authority = authority.map_err(|_| {
            Error::Invalid(format!("--host {host}: expected a host name without a scheme or port"))
        })?;
        let secret =
            settings.secret_file.as_deref().map_or_else(|| Ok(new_secret()), read_secret)?;
        Ok(Self::Private { authority, has_tls: settings.tls.is_some(), secret })
    }

    pub(crate) fn public(settings: &Settings) -> Result<Self> {
        let Settings { public_url, user_header, .. } = settings;
        let invalid = |advice: &str| {
            Error::Invalid(format!(
                "--public-url {}: {advice}",
                drystone_common::url::without_passwords(public_url)
            ))
        };
        let is_plain = |url: &Url| {
            url.username().is_empty()
                && url.password().is_none()
                && url.query().is_none()
                && url.fragment().is_none()
                && !url.path().contains(';')
        };
        let url = Url::parse(public_url)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url));
        let mut url = url.ok_or_else(|| {
            invalid(
                "expected a URL with only a scheme, host and path, such as \
                 https://example.com/console/",
            )
        })?;
        if url.scheme() == "http" && !url.host_str().is_some_and(is_loopback) {
            return Err(invalid(
                "passwords and values would be sent over the network unencrypted. Use an https URL",
            ));
        }
        url.set_path(&format!("{}/", url.path().trim_end_matches('/')));
        let header = Some(user_header).filter(|name| !name.is_empty()).map(|name| name.parse());
        let user_header = header.transpose().map_err(|_| {
            Error::Invalid(format!(
                "--user-header {user_header}: expected a header name, such as X-Forwarded-User"
            ))
        })?;
        Ok(Self::Public {
            url,
            secret: settings.secret_file.as_deref().map(read_secret).transpose()?,
            user_header,
        })
    }

    pub(crate) fn url(&self) -> String {
        match self {
            Self::Private { authority, has_tls, .. } => {
                format!("{}://{authority}{}", scheme(*has_tls), self.path())
            }
            Self::Public { url, .. } => url.to_string(),
        }
    }

    /// What the addresses of all pages begin with in the browser.
    pub(crate) fn path(&self) -> String {
        match self {
            Self::Private { secret, .. } => format!("/{secret}/"),
            Self::Public { url, .. } => url.path().to_owned(),
        }
    }

    /// The page that a request is for.
    pub(crate) fn admit<B>(&self, request: &Request<B>) -> std::result::Result<String, Refusal> {
        let path = request.uri().path();
        match self {
            Self::Private { authority, has_tls, secret } => {
                let header = request
                    .headers()
                    .get(HOST)
                    .and_then(|it| Authority::try_from(it.as_bytes()).ok());
                // The port may be another one, behind `ssh -L` or `kubectl port-forward`.
                let is_own = |it: &Authority| {
                    if *has_tls {
                        it.host().eq_ignore_ascii_case(authority.host())
                    } else {
                        is_loopback(it.host())
                    }
                };
                let given = header.or_else(|| request.uri().authority().cloned()).filter(is_own);
                let given = given.ok_or(
                    "The console is not configured for this host name. If it runs behind a \
                     proxy, start it with --public-url.",
                )?;
                if !is_from(request, &format!("{}://{given}", scheme(*has_tls))) {
                    return Err(
                        "Cross-site request rejected. If the console runs behind a proxy, start \
                         it with --public-url.",
                    );
                }
                match path.strip_prefix('/').and_then(|path| path.split_once('/')) {
                    Some((given, page)) if is_secret(given, secret) && !page.contains('/') => {
                        Ok(page.to_owned())
                    }
                    _ => Err(
                        "Open the full URL that `drystone ui` printed. The URL changes on every \
                         restart unless you use --secret-file.",
                    ),
                }
            }
            Self::Public { url, secret, .. } => {
                let given = request
                    .headers()
                    .get(SECRET_HEADER)
                    .and_then(|it| it.to_str().ok())
                    .unwrap_or_default();
                if secret.as_ref().is_some_and(|secret| !is_secret(given, secret)) {
                    return Err("The proxy must send the secret from --secret-file in the \
                         X-Drystone-Secret header.");
                }
                if !is_from(request, &url.origin().ascii_serialization()) {
                    return Err(
                        "Cross-site request rejected: the request's origin does not match --public-url.",
                    );
                }
                // A proxy passes its path on, or strips it.
                match path.strip_prefix(url.path()).or(path.strip_prefix('/')) {
                    Some(page) if !page.contains('/') => Ok(page.to_owned()),
                    _ if url.path().strip_suffix('/') == Some(path) => Ok(path.to_owned()),
                    _ => Err("This path is outside the console's --public-url."),
                }
            }
        }
    }

    /// The visitor whom the proxy names, for a request that was admitted.
    pub(crate) fn named_user(
        &self,
        headers: &HeaderMap,
    ) -> std::result::Result<Option<String>, Refusal> {
        let Self::Public { user_header: Some(name), .. } = self else { return Ok(None) };
        // A proxy that adds its header to one from the browser lets the visitor choose a name.
        match Vec::from_iter(headers.get_all(name))[..] {
            [user] if !user.is_empty() => Ok(Some(escape(user.as_bytes()))),
            _ => Err(
                "The proxy must send exactly one user name in the header specified by --user-header.",
            ),
        }
    }
}

fn scheme(has_tls: bool) -> &'static str {
    if has_tls { "https" } else { "http" }
}

fn is_from<B>(request: &Request<B>, own_origin: &str) -> bool {
    match request.headers().get(ORIGIN) {
        Some(origin) => origin == own_origin,
        None => matches!(*request.method(), Method::GET | Method::HEAD),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_origin_and_secret_must_all_be_right() {
        let with_tls =
            Settings { tls: drystone_tls::Pair::of("cert", "key").unwrap(), ..Settings::default() };
        let local = Guard::private(&Settings::default(), "::1", 80).unwrap();
        let remote = Guard::private(&with_tls, "ui.test", 443).unwrap();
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

    #[test]
    fn a_public_address_must_be_a_plain_one_with_tls() {
        let url = |text: &str| {
            Guard::public(&Settings { public_url: text.into(), ..Settings::default() })
                .map(|it| it.url())
                .ok()
        };
        assert_eq!(url("https://UI.test:443/a/b").as_deref(), Some("https://ui.test/a/b/"));
        assert_eq!(url("http://localhost:81").as_deref(), Some("http://localhost:81/"));
        for wrong in [
            "ui.test",
            "ui.test:443",
            "http://ui.test",
            "https://a:b@ui.test",
            "https://ui.test/?a",
            "https://ui.test/a;b",
        ] {
            assert_eq!(url(wrong), None, "{wrong}");
        }
    }
}
