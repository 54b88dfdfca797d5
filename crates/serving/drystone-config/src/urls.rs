//! Client and peer URLs, with etcd's checks.

use drystone_net::address::Address;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

/// Reads comma-separated URLs: checks each, removes duplicates, and sorts them as etcd does.
///
/// # Errors
/// The invalid URL and the reason.
pub fn parse_urls(text: &str) -> Result<Vec<String>, String> {
    let mut urls = Vec::new();
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        urls.push(parse_url(item)?);
    }
    urls.sort();
    urls.dedup();
    if urls.is_empty() {
        return Err("no valid URLs given".to_owned());
    }
    Ok(urls)
}

/// Checks each URL of a list, and sorts the list.
///
/// # Errors
/// The invalid URL and the reason.
pub fn check_urls(list: &[String]) -> Result<Vec<String>, String> {
    let mut urls = list.iter().map(|url| parse_url(url.trim())).collect::<Result<Vec<_>, _>>()?;
    urls.sort();
    if urls.is_empty() { Err("no valid URLs given".to_owned()) } else { Ok(urls) }
}

fn parse_url(text: &str) -> Result<String, String> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return Err(format!("URL scheme must be http, https, unix, or unixs: {text}"));
    };
    // Schemes are case-insensitive (RFC 3986, section 3.1).
    let scheme = scheme.to_ascii_lowercase();
    match scheme.as_str() {
        "http" | "https" => {
            let (authority, path) = rest.split_once('/').map_or((rest, ""), |(a, p)| (a, p));
            if split_host_port(authority).is_none() {
                return Err(format!(r#"URL address does not have the form "host:port": {text}"#));
            }
            if !path.is_empty() || rest.ends_with('/') {
                return Err(format!("URL must not contain a path: {text}"));
            }
        }
        "unix" | "unixs" => {}
        _ => return Err(format!("URL scheme must be http, https, unix, or unixs: {text}")),
    }
    Ok(format!("{scheme}://{rest}"))
}

/// Scheme, host and port of an `http` or `https` URL; `None` for Unix sockets.
pub(super) fn parts(url: &str) -> Option<(&str, &str, u16)> {
    let (scheme, rest) = url.split_once("://")?;
    let (host, port) = split_host_port(rest)?;
    scheme.starts_with("http").then_some((scheme, host, port))
}

/// A listen URL's host must be an address or `localhost`.
pub(super) fn check_bind(url: &str) -> Result<(), String> {
    match parts(url) {
        Some((_, host, _)) if host != "localhost" && host.parse::<IpAddr>().is_err() => {
            Err(format!("expected IP in URL for binding ({url})"))
        }
        _ => Ok(()),
    }
}

/// An advertised URL must name a host.
pub(super) fn check_advertised_peer(url: &str) -> Result<(), String> {
    match parts(url) {
        Some((_, "", _)) => Err(format!(
            "--initial-advertise-peer-urls {url:?} must be \"host:port\" (unexpected empty host \
             ({url}))"
        )),
        _ => Ok(()),
    }
}

/// An advertised URL must name a host.
pub(super) fn check_advertised_client(url: &str) -> Result<(), String> {
    match parts(url) {
        Some((_, "", _)) => Err(format!(
            "--advertise-client-urls {url:?} must be in the format \"host:port\", \
             \"unix:/path/to/socket\" or \"unixs:/path/to/socket\" (unexpected empty host ({url}))"
        )),
        _ => Ok(()),
    }
}

/// The source address of this machine's default route.
pub(super) fn default_host() -> Option<Ipv4Addr> {
    /// An address of TEST-NET-1. Connecting a UDP socket selects the route and sends nothing.
    const OUTSIDE: (Ipv4Addr, u16) = (Ipv4Addr::new(192, 0, 2, 1), 9);
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect(OUTSIDE).ok()?;
    match socket.local_addr().ok()?.ip() {
        IpAddr::V4(ip) if !ip.is_unspecified() => Some(ip),
        _ => None,
    }
}

/// Splits `host:port`. An IPv6 address is in brackets.
pub fn split_host_port(authority: &str) -> Option<(&str, u16)> {
    Address::parse(authority).ok().map(|address| (address.host(), address.port()))
}

/// The socket address of a listen URL, whose host must be an IP address or `localhost`.
///
/// # Errors
/// Why the URL is invalid.
pub fn bind_address(url: &str) -> Result<SocketAddr, String> {
    let authority = url.split_once("://").map(|(_, authority)| authority);
    let address = authority
        .and_then(|authority| Address::parse(authority).ok())
        .ok_or_else(|| format!(r#"URL address does not have the form "host:port": {url}"#))?;
    if let Some(ip) = address.ip() {
        return Ok(SocketAddr::new(ip, address.port()));
    }
    if address.host() == "localhost" {
        let resolved = drystone_go::net::listen_address(address).ok().filter(SocketAddr::is_ipv4);
        return Ok(resolved.unwrap_or((Ipv4Addr::LOCALHOST, address.port()).into()));
    }
    Err(format!("expected IP in URL for binding ({url})"))
}

/// Whether a URL uses TLS.
#[must_use]
pub fn is_secure(url: &str) -> bool {
    url.starts_with("https:") || url.starts_with("unixs:")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_sorted_without_duplicates() {
        assert_eq!(
            parse_urls("http://b:1, http://a:2,http://b:1").unwrap(),
            ["http://a:2", "http://b:1"]
        );
        assert_eq!(parse_urls("HTTPS://a:2,Http://a:2").unwrap(), ["http://a:2", "https://a:2"]);
    }

    #[test]
    fn invalid_urls_are_refused_with_the_reason() {
        for (url, text) in [
            ("a:1", "URL scheme must be http, https, unix, or unixs: a:1"),
            ("ftp://a:1", "URL scheme must be http, https, unix, or unixs: ftp://a:1"),
            ("http://a", r#"URL address does not have the form "host:port": http://a"#),
            ("http://a:1/x", "URL must not contain a path: http://a:1/x"),
            ("", "no valid URLs given"),
        ] {
            assert_eq!(parse_urls(url).unwrap_err(), text);
        }
    }

    #[test]
    fn only_addresses_and_localhost_can_be_bound() {
        assert_eq!(bind_address("http://127.0.0.1:2379").unwrap().port(), 2379);
        assert!(bind_address("http://[::1]:2379").unwrap().is_ipv6());
        assert!(bind_address("http://localhost:1").unwrap().ip().is_loopback());
        assert_eq!(
            bind_address("http://example.com:1").unwrap_err(),
            "expected IP in URL for binding (http://example.com:1)"
        );
    }
}
