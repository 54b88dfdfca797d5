//! Network addresses in the form `host:port`, read as Go's package `net` reads them.

use std::fmt;
use std::net::IpAddr;

/// A host and a port. The host is a name, an IP address, or empty.
///
/// ```
/// use drystone_net::address::Address;
///
/// let address = Address::parse("[127.0.0.1]:2379").unwrap();
/// assert_eq!((address.host(), address.port()), ("127.0.0.1", 2379));
/// assert_eq!(address.to_string(), "127.0.0.1:2379");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address<'a> {
    host: &'a str,
    port: u16,
}

/// Why a string is not a valid [`Address`]. The messages match Go's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// There is no colon after the host, or nothing after the colon.
    #[error("address {0}: missing port in address")]
    MissingPort(String),
    /// An IPv6 address without brackets.
    #[error("address {0}: too many colons in address")]
    TooManyColons(String),
    /// Brackets that do not enclose the host.
    #[error("address {0}: unexpected or missing bracket in address")]
    Brackets(String),
    /// The port is not a number from 0 to 65535.
    #[error("address {0}: invalid port")]
    Port(String),
}

impl<'a> Address<'a> {
    /// `net.SplitHostPort`, for a port that is a number. Any host may be in brackets.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(text: &'a str) -> Result<Self, AddressError> {
        let missing_port = || AddressError::MissingPort(text.to_owned());
        let brackets = || AddressError::Brackets(text.to_owned());
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => {
                let (host, after) = rest.split_once(']').ok_or_else(brackets)?;
                (host, after.strip_prefix(':').ok_or_else(missing_port)?)
            }
            None => text.split_once(':').ok_or_else(missing_port)?,
        };
        if port.contains(':') {
            return Err(AddressError::TooManyColons(text.to_owned()));
        }
        if host.contains(['[', ']']) {
            return Err(brackets());
        }
        if port.is_empty() {
            return Err(missing_port());
        }
        Ok(Self { host, port: port.parse().map_err(|_| AddressError::Port(port.to_owned()))? })
    }

    /// The host, without brackets.
    #[must_use]
    pub fn host(self) -> &'a str {
        self.host
    }

    /// The port.
    #[must_use]
    pub fn port(self) -> u16 {
        self.port
    }

    /// The host if it is an IP address without a zone.
    #[must_use]
    pub fn ip(self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// The address to connect to: an empty host is this machine.
    #[must_use]
    pub fn or_loopback(self) -> Self {
        if self.host.is_empty() { Self { host: "127.0.0.1", ..self } } else { self }
    }

    /// The address without the zone of an IPv6 address, as certificates and requests name it.
    #[must_use]
    pub fn without_zone(self) -> Self {
        Self { host: self.host.split_once('%').map_or(self.host, |(host, _)| host), ..self }
    }
}

/// `net.JoinHostPort`: only a host with a colon is in brackets.
impl fmt::Display for Address<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Converts a URL's `host:port` to address form. In a URL, the `%` before an IPv6 zone is written
/// `%25`.
#[must_use]
pub fn unescape_zone(authority: &str) -> String {
    authority.replacen("%25", "%", 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_in_every_form() {
        for (text, host, shown) in [
            ("a.b:7", "a.b", "a.b:7"),
            ("[a.b]:07", "a.b", "a.b:7"),
            ("[127.0.0.1]:7", "127.0.0.1", "127.0.0.1:7"),
            ("[::1]:7", "::1", "[::1]:7"),
            ("[fe80::1%eth0]:7", "fe80::1%eth0", "[fe80::1%eth0]:7"),
            (":7", "", ":7"),
            ("[]:7", "", ":7"),
        ] {
            let address = Address::parse(text).unwrap();
            assert_eq!((address.host(), address.port()), (host, 7), "{text}");
            assert_eq!(address.to_string(), shown);
        }
        assert_eq!(Address::parse(":7").unwrap().or_loopback().to_string(), "127.0.0.1:7");
        let zoned = unescape_zone("[fe80::1%25eth0]:7");
        assert_eq!(zoned, "[fe80::1%eth0]:7");
        assert_eq!(Address::parse(&zoned).unwrap().without_zone().to_string(), "[fe80::1]:7");
    }

    #[test]
    fn errors_name_what_is_wrong() {
        for (text, error) in [
            ("a", "address a: missing port in address"),
            ("a:", "address a:: missing port in address"),
            ("[::1]", "address [::1]: missing port in address"),
            ("::1:7", "address ::1:7: too many colons in address"),
            ("[::1:7", "address [::1:7: unexpected or missing bracket in address"),
            ("a]:7", "address a]:7: unexpected or missing bracket in address"),
            ("a:65536", "address 65536: invalid port"),
            ("a:x", "address x: invalid port"),
        ] {
            assert_eq!(Address::parse(text).unwrap_err().to_string(), error);
        }
    }
}
