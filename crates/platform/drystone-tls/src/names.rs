//! The names in `subjectAltName`, and the hosts that they stand for.

use std::net::IpAddr;
use x509_parser::asn1_rs::Tag;
use x509_parser::extensions::GeneralName;

/// The kinds of names that Go reads.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AltNames {
    pub(crate) dns: Vec<String>,
    /// As written: an IPv4 address may be mapped to IPv6.
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) emails: Vec<String>,
    /// The host of each URI, empty if it has none.
    pub(crate) uri_hosts: Vec<String>,
}

impl AltNames {
    pub(crate) fn parse(all: &[GeneralName<'_>]) -> Result<Self, String> {
        let mut names = Self::default();
        for name in all {
            names.add(name).ok_or_else(|| invalid(name))?;
        }
        Ok(names)
    }

    fn add(&mut self, name: &GeneralName<'_>) -> Option<()> {
        let ascii = |text: &str| text.is_ascii().then(|| text.to_owned());
        match name {
            GeneralName::DNSName(name) => self.dns.push(ascii(name)?),
            GeneralName::RFC822Name(email) => self.emails.push(ascii(email)?),
            GeneralName::URI(uri) => self.uri_hosts.push(uri_host(uri)?.to_owned()),
            GeneralName::IPAddress(bytes) => self.addresses.push(address(bytes)?),
            GeneralName::Invalid(Tag(1 | 2 | 6), _) => return None,
            _ => {}
        }
        Some(())
    }

    /// Whether one of the addresses is this one, in either of IPv4's two forms.
    pub(crate) fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|own| own.to_canonical() == address.to_canonical())
    }

    /// Whether they include `host`: a name, or an address, also in brackets.
    pub(crate) fn cover(&self, host: &str) -> bool {
        let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
        match bare.parse() {
            Ok(address) => self.has_address(address),
            Err(_) => self.dns.iter().any(|pattern| matches(pattern, host)),
        }
    }
}

/// The error for a name that is not valid for its kind.
pub(crate) fn invalid(name: &GeneralName<'_>) -> String {
    format!("has the invalid name {:.100}", name.to_string().escape_debug().to_string())
}

/// An address of 4 or 16 bytes.
pub(crate) fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Whether the text is empty, or labels of visible characters with a dot between each two.
pub(crate) fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_graphic());
    text.is_empty() || text.split('.').all(is_label)
}

/// The host of a URI reference (RFC 3986, section 3); `None` if it is malformed.
fn uri_host(uri: &str) -> Option<&str> {
    let is_scheme = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
    };
    let is_escape = |after: &str| after.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !uri.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
        return None;
    }
    let before_query = uri.split(['?', '#']).next()?;
    let rest = match before_query.split_once(':') {
        Some((scheme, rest)) if is_scheme(scheme) => rest,
        Some((first, _)) if !first.contains('/') => return None,
        _ => before_query,
    };
    if rest.starts_with('/') && !rest.split('%').skip(1).all(is_escape) {
        return None;
    }
    let Some(rest) = rest.strip_prefix("//") else { return Some("") };
    let authority = rest.split('/').next()?;
    let host_and_port = authority.rsplit('@').next()?;
    let host = match host_and_port.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => {
            port.bytes().all(|byte| byte.is_ascii_digit()).then_some(host)?
        }
        _ => host_and_port,
    };
    let is_valid = is_domain(host_and_port)
        && !host.contains('%')
        && !authority.contains([' ', '\\', '^', '`', '{', '|', '}']);
    is_valid.then_some(host)
}

/// Whether a name in a certificate matches `host`. A `*` stands for exactly one label at the
/// beginning. What is no host name matches only itself.
fn matches(pattern: &str, host: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if matches!(host, "" | ".") {
        return false;
    }
    let bare = host.strip_suffix('.').unwrap_or(host);
    let as_host_name = || match (pattern.strip_prefix("*."), bare.split_once('.')) {
        (Some(parent), Some((_, rest))) => rest.eq_ignore_ascii_case(parent),
        _ => pattern.eq_ignore_ascii_case(bare),
    };
    pattern.eq_ignore_ascii_case(host) || (bare.split('.').all(is_label) && as_host_name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_matches_exactly_one_label_at_the_beginning() {
        for (pattern, host, holds) in [
            ("etcd.example", "ETCD.example", true),
            ("etcd.example", "etcd.example.", true),
            ("*.example", "etcd.example", true),
            ("*.example", "a.etcd.example", false),
            ("*.example", "example", false),
            ("*.example", ".example", false),
            ("*", "example", false),
            ("e*.example", "etcd.example", false),
            ("", "", false),
        ] {
            assert_eq!(matches(pattern, host), holds, "{pattern} {host}");
        }
    }

    #[test]
    fn the_host_of_a_uri_is_not_its_user_path_or_query() {
        for (uri, host) in [
            ("spiffe://a.test/x", Some("a.test")),
            ("https://b.test@a.test:1/@c.test?@d.test", Some("a.test")),
            ("https://a.test#@b.test", Some("a.test")),
            ("https://[::1]", Some("[::1]")),
            ("urn:uuid:1", Some("")),
            ("https://a.test:x", None),
            ("https://a..test", None),
            ("://a.test", None),
        ] {
            assert_eq!(uri_host(uri), host, "{uri}");
        }
    }
}
