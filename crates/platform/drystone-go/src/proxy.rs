//! Which proxy a request takes, by the rules of Go's `httpproxy`. The matcher of `hyper-util` knows
//! no ports in `NO_PROXY`, and does not apply `*` to addresses.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::uri::Scheme;
use http::{HeaderValue, Uri};
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use std::net::IpAddr;
use url::{Position, Url};

/// The values of `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`.
#[derive(Debug)]
pub struct Proxies {
    /// The proxy for `http` URLs.
    pub http: Option<Proxy>,
    /// The proxy for `https` URLs.
    pub https: Option<Proxy>,
    /// The value of `NO_PROXY`.
    pub exceptions: String,
}

/// An HTTP proxy.
#[derive(Clone, Debug)]
pub struct Proxy {
    /// Without user and password.
    pub uri: Uri,
    /// The value of the `Proxy-Authorization` header.
    pub authorization: Option<HeaderValue>,
}

impl Proxy {
    /// Reads `[http[s]://][user:password@]host[:port]`.
    pub fn parse(text: &str) -> Option<Self> {
        let scheme = if text.contains("://") { "" } else { "http://" };
        let url = Url::parse(&format!("{scheme}{text}")).ok()?;
        if !matches!(url.scheme(), "http" | "https") {
            return None;
        }
        let uri = format!("{}://{}", url.scheme(), &url[Position::BeforeHost..Position::AfterPort]);
        let mut authorization = None;
        if !url.username().is_empty() {
            let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
            let login = BASE64_STANDARD.encode(percent_decode_str(&login).collect::<Vec<_>>());
            let mut value = HeaderValue::try_from(format!("Basic {login}")).ok()?;
            value.set_sensitive(true);
            authorization = Some(value);
        }
        Some(Self { uri: uri.parse().ok()?, authorization })
    }
}

impl Proxies {
    /// The proxy to use for `uri`, if any.
    pub fn find(&self, uri: &Uri) -> Option<&Proxy> {
        let is_tls = uri.scheme() == Some(&Scheme::HTTPS);
        let proxy = if is_tls { &self.https } else { &self.http }.as_ref()?;
        let host = host(uri).to_ascii_lowercase();
        let port = port(uri);
        let exceptions = self.exceptions.to_ascii_lowercase();
        let mut exceptions = exceptions.split(',').chain(["localhost", "127.0.0.0/8", "::1"]);
        let is_direct = exceptions.any(|exception| matches(exception.trim(), &host, port));
        // A proxy would get the credentials of its own machine, or see ours.
        (!is_direct && !is_metadata_service(uri)).then_some(proxy)
    }
}

fn matches(exception: &str, host: &str, port: u16) -> bool {
    let address = host.parse::<IpAddr>().ok();
    if exception == "*" {
        return true;
    }
    if let Ok(network) = exception.parse::<IpNet>() {
        return address.is_some_and(|address| network.contains(&address));
    }
    let is_address = exception.parse::<IpAddr>().is_ok();
    let with_port = if is_address { None } else { exception.rsplit_once(':') };
    let name = match with_port {
        Some((name, only)) if only.parse() == Ok(port) => name.trim_matches(['[', ']']),
        Some(_) => return false,
        None => exception,
    };
    if address.is_some() {
        return name.parse().ok() == address;
    }
    match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
        Some(domain) => host.ends_with(&format!(".{domain}")),
        None => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
    }
}

/// Whether this is where a cloud tells a machine or a container its credentials.
pub fn is_metadata_service(uri: &Uri) -> bool {
    let hosts = ["169.254.0.0/16", "fd00:ec2::/32", "metadata.google.internal"];
    hosts.iter().any(|known| matches(known, host(uri), 0))
}

/// A name, or an address without brackets.
pub fn host(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}

/// The port of a URL, or the default of its scheme.
#[must_use]
pub fn port(uri: &Uri) -> u16 {
    uri.port_u16().unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_take_the_proxy_of_their_scheme_unless_they_are_excepted() {
        let plain = Some("http://plain:1/");
        let tls = Some("https://tls/");
        for (exceptions, url, expected) in [
            ("", "http://s3.example", plain),
            ("", "https://s3.example", tls),
            ("*", "https://10.0.0.1", None),
            ("a, EXAMPLE ,b", "https://s3.example", None),
            ("example", "https://example", None),
            ("ample,,", "https://s3.example", tls),
            (".example", "https://example", tls),
            ("*.example", "https://s3.example", None),
            ("example:443", "https://s3.example", None),
            ("example:9000", "https://s3.example", tls),
            ("10.0.0.0/8", "http://10.1.2.3:9000", None),
            ("10.0.0.0/8", "http://11.1.2.3:9000", plain),
            ("2.3", "http://10.1.2.3", plain),
            ("fd01::1", "http://[fd01::1]", None),
            ("[fd01::1]:81", "http://[fd01::1]:81", None),
            ("", "http://localhost:9000", None),
            ("", "http://127.0.0.2", None),
            ("", "https://[::1]", None),
            ("", "http://169.254.169.254/latest", None),
            ("", "http://[fd00:ec2::23]/v1", None),
            ("", "http://metadata.google.internal", None),
        ] {
            let proxies = Proxies {
                http: Proxy::parse("user:secret@plain:1"),
                https: Proxy::parse("https://tls/"),
                exceptions: exceptions.to_owned(),
            };
            let found = proxies.find(&url.parse().unwrap()).map(|proxy| proxy.uri.to_string());
            assert_eq!(found.as_deref(), expected, "{url} with {exceptions:?}");
        }
    }
}
