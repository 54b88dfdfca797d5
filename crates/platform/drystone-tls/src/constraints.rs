//! Name constraints: the names that a CA allows below it (RFC 5280, section 4.2.1.10).
//!
//! As in Go, they bind `subjectAltName` only, and a domain covers its subdomains in email addresses
//! and URIs too.

use crate::names::{AltNames, address, invalid, is_domain};
use std::net::IpAddr;
use x509_parser::asn1_rs::Tag;
use x509_parser::extensions::{self as parsed, GeneralName};

/// The extension `nameConstraints`.
#[derive(Debug, Default)]
pub(crate) struct NameConstraints {
    permitted: Vec<Subtree>,
    excluded: Vec<Subtree>,
    /// Whether it also constrains kinds of names that are not checked, such as subjects.
    pub(crate) has_unknown_kinds: bool,
}

/// A set of names of one kind. Domains are in lower case.
#[derive(Debug)]
enum Subtree {
    Dns(String),
    Uri(String),
    Email { user: Option<String>, domain: String },
    Network { address: IpAddr, mask: IpAddr },
}

/// A name that can be compared with subtrees. Domains are in lower case.
enum Name<'a> {
    Dns(String),
    Uri(String),
    Email { user: &'a str, domain: String },
    Address(IpAddr),
}

impl NameConstraints {
    pub(crate) fn parse(parsed: &parsed::NameConstraints<'_>) -> Result<Self, String> {
        let mut all = Self::default();
        let lists = [
            (&parsed.permitted_subtrees, &mut all.permitted),
            (&parsed.excluded_subtrees, &mut all.excluded),
        ];
        if lists.iter().all(|(subtrees, _)| subtrees.is_none()) {
            return Err("is empty".to_owned());
        }
        for (subtrees, list) in lists {
            for base in subtrees.iter().flatten().map(|subtree| &subtree.base) {
                let subtree = match base {
                    GeneralName::DNSName(domain) => base_domain(domain).map(Subtree::Dns),
                    GeneralName::URI(host) if host.parse::<IpAddr>().is_ok() => None,
                    GeneralName::URI(host) => base_domain(host).map(Subtree::Uri),
                    GeneralName::RFC822Name(email) => Subtree::email(email),
                    GeneralName::IPAddress(bytes) => Subtree::network(bytes),
                    GeneralName::Invalid(Tag(1 | 2 | 6), _) => None,
                    _ => {
                        all.has_unknown_kinds = true;
                        continue;
                    }
                };
                list.push(subtree.ok_or_else(|| invalid(base))?);
            }
        }
        Ok(all)
    }

    /// How many comparisons [`NameConstraints::check`] makes at most.
    pub(crate) fn comparisons(&self, names: &AltNames) -> usize {
        let AltNames { dns, addresses, emails, uri_hosts } = names;
        let names = dns.len() + addresses.len() + emails.len() + uri_hosts.len();
        names.saturating_mul(1 + self.permitted.len() + self.excluded.len())
    }

    /// Checks the names of a certificate below the CA.
    ///
    /// # Errors
    /// The first name that is not allowed, or that is too malformed to tell.
    pub(crate) fn check(&self, names: &AltNames) -> Result<(), String> {
        let check = |kind: &str, text: &str, name: Option<Name<'_>>| {
            let allowed = name.is_some_and(|name| self.allow(&name));
            allowed.then_some(()).ok_or_else(|| format!("{kind} \"{:.100}\"", escaped(text)))
        };
        for name in &names.dns {
            check("DNS name", name, domain(name).map(Name::Dns))?;
        }
        for host in &names.uri_hosts {
            let is_name =
                !host.is_empty() && !host.contains(':') && host.parse::<IpAddr>().is_err();
            let name = if is_name { domain(host).map(Name::Uri) } else { None };
            check("URI host", host, name)?;
        }
        for email in &names.emails {
            let name = mailbox(email).map(|(user, domain)| Name::Email { user, domain });
            check("email address", email, name)?;
        }
        for &address in &names.addresses {
            // Mapped to IPv6, an excluded IPv4 address would still be taken for its host.
            let evades = address != address.to_canonical()
                && self.exclude(&Name::Address(address.to_canonical()));
            check("IP address", &address.to_string(), (!evades).then_some(Name::Address(address)))?;
        }
        Ok(())
    }

    fn allow(&self, name: &Name<'_>) -> bool {
        let mut permitted = self.permitted.iter().filter_map(|tree| tree.holds(name)).peekable();
        // A kind of name without permitted subtrees is free.
        (permitted.peek().is_none() || permitted.any(|holds| holds)) && !self.exclude(name)
    }

    fn exclude(&self, name: &Name<'_>) -> bool {
        self.excluded.iter().any(|tree| tree.holds(name) == Some(true) || tree.is_reached_by(name))
    }
}

impl Subtree {
    fn email(base: &str) -> Option<Self> {
        if base.contains('@') {
            mailbox(base).map(|(user, domain)| Self::Email { user: Some(user.to_owned()), domain })
        } else {
            base_domain(base).map(|domain| Self::Email { user: None, domain })
        }
    }

    fn network(bytes: &[u8]) -> Option<Self> {
        let (first, second) = bytes.split_at(bytes.len() / 2);
        let mask = address(second)?;
        let address = address(first)?;
        let is_prefix = bits(mask).leading_ones() == bits(mask).count_ones();
        (is_prefix && first.len() == second.len()).then_some(Self::Network { address, mask })
    }

    /// Whether the name is in this subtree; `None` if it is of another kind.
    fn holds(&self, name: &Name<'_>) -> Option<bool> {
        Some(match (self, name) {
            (Self::Dns(base), Name::Dns(domain))
            | (Self::Uri(base), Name::Uri(domain))
            | (Self::Email { user: None, domain: base }, Name::Email { domain, .. }) => {
                is_within(domain, base)
            }
            (Self::Email { user: Some(only), domain: base }, Name::Email { user, domain }) => {
                only == user && base == domain
            }
            (&Self::Network { address, mask }, &Name::Address(own)) => {
                address.is_ipv4() == own.is_ipv4() && (bits(address) ^ bits(own)) & bits(mask) == 0
            }
            _ => return None,
        })
    }

    /// Whether the name is a wildcard that can stand for this subtree's own domain.
    fn is_reached_by(&self, name: &Name<'_>) -> bool {
        let ((Self::Dns(base), Name::Dns(pattern))
        | (Self::Uri(base), Name::Uri(pattern))
        | (Self::Email { user: None, domain: base }, Name::Email { domain: pattern, .. })) =
            (self, name)
        else {
            return false;
        };
        match (base.split_once('.'), pattern.split_once('.')) {
            (Some((_, parent)), Some((first, rest))) => first.starts_with('*') && parent == rest,
            _ => false,
        }
    }
}

fn escaped(text: &str) -> String {
    text.escape_debug().to_string()
}

/// The bits of an address, from the left.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

fn domain(text: &str) -> Option<String> {
    is_domain(text).then(|| text.to_ascii_lowercase())
}

/// The domain of a subtree, which may begin with a dot.
fn base_domain(text: &str) -> Option<String> {
    let is_valid = text != "." && is_domain(text.strip_prefix('.').unwrap_or(text));
    is_valid.then(|| text.to_ascii_lowercase())
}

/// An empty base covers everything, and one that begins with a dot covers only subdomains.
fn is_within(domain: &str, base: &str) -> bool {
    domain.strip_suffix(base).is_some_and(|before| {
        base.is_empty() || base.starts_with('.') || before.is_empty() || before.ends_with('.')
    })
}

/// The user and domain of an email address whose user needs no quoting (RFC 5321, section 4.1.2).
fn mailbox(email: &str) -> Option<(&str, String)> {
    let (user, rest) = email.split_once('@')?;
    let is_plain = !user.is_empty()
        && is_domain(user)
        && !user.contains(['"', '(', ')', ',', ':', ';', '<', '>', '[', '\\', ']']);
    is_plain.then_some((user, domain(rest)?))
}
