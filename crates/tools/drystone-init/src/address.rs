//! The names and addresses on the command line.

use anyhow::ensure;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

const NAME_BYTES_MAX: usize = 48;

/// A common name is a user name, and no user of this command can have a colon.
pub(crate) const MEMBER_PREFIX: &str = "member:";

/// The offsets from a member's client port.
#[derive(Clone, Copy)]
pub(crate) enum Port {
    Client = 0,
    Peer = 1,
    Metrics = 2,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) name: String,
    host: String,
    port: u16,
}

/// Names become directories and common names.
pub(crate) fn parse_name(name: &str) -> Result<String, String> {
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte));
    is_valid.then(|| name.to_owned()).ok_or_else(|| {
        format!(
            "a name must start with a letter or digit, contain only letters, digits and -_.@, \
             and be at most {NAME_BYTES_MAX} characters long"
        )
    })
}

/// Who a certificate was issued for: a client's name, or `member:NAME`.
pub(crate) fn parse_holder(holder: &str) -> Result<String, String> {
    parse_name(holder.strip_prefix(MEMBER_PREFIX).unwrap_or(holder)).map(|_| holder.to_owned())
}

pub(crate) fn parse_server_name(text: &str) -> Result<String, String> {
    let name = normalized(text);
    // Clients reject a wildcard for a whole top-level domain.
    let is_valid = match name.strip_prefix("*.") {
        Some(domain) => is_dns_name(domain) && domain.contains('.'),
        None => is_host(&name),
    };
    is_valid.then_some(name).ok_or_else(|| {
        "expected a DNS name, a wildcard such as *.example.com, or an IP address, without a port"
            .to_owned()
    })
}

fn normalized(host: &str) -> String {
    host.trim_start_matches('[').trim_end_matches([']', '.']).to_lowercase()
}

fn is_dns_name(host: &str) -> bool {
    let is_label = |label: &str| {
        (1..64).contains(&label.len())
            && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
    };
    host.split('.').all(is_label) && host.contains(char::is_alphabetic)
}

fn is_host(host: &str) -> bool {
    host.parse().map_or(is_dns_name(host), |ip: IpAddr| !ip.is_unspecified())
}

pub(crate) fn is_loopback(host: &str) -> bool {
    let host = normalized(host);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, address) =
            text.trim().split_once('=').ok_or("expected NAME=HOST, such as m1=10.0.0.1")?;
        if address.contains('/') {
            return Err("expected a host, not a URL; for example, m1=10.0.0.1".to_owned());
        }
        if ["ca", "clients"].contains(&name.to_lowercase().as_str()) {
            return Err(format!("the name {name} is reserved; choose a different name"));
        }

        let has_no_port = address.ends_with(']') || address.parse::<Ipv6Addr>().is_ok();
        let (host, port) =
            address.rsplit_once(':').filter(|_| !has_no_port).unwrap_or((address, "2379"));
        let port = port
            .parse()
            .ok()
            .filter(|port| (1..=65_533).contains(port))
            .ok_or("the port must be between 1 and 65533")?;

        let host = normalized(host);
        if !is_host(&host) {
            return Err(
                "the host must be an IP address or DNS name that the other members can reach"
                    .to_owned(),
            );
        }
        Ok(Self { name: parse_name(name)?, host, port })
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.authority(&self.host, Port::Client))
    }
}

impl Member {
    pub(crate) fn authority(&self, host: &str, port: Port) -> String {
        let port = self.port + port as u16;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    fn is_loopback(&self) -> bool {
        is_loopback(&self.host)
    }

    /// The common name of the member's certificates, and its name for `--revoke`.
    pub(crate) fn holder(&self) -> String {
        format!("{MEMBER_PREFIX}{}", self.name)
    }

    /// An address that only the member's own machine can reach.
    pub(crate) fn local_address(&self, port: Port) -> String {
        self.authority(if self.is_loopback() { &self.host } else { "127.0.0.1" }, port)
    }

    pub(crate) fn url(&self, port: Port) -> String {
        format!("https://{}", self.authority(&self.host, port))
    }

    /// A server cannot listen on a DNS name.
    pub(crate) fn listen_address(&self, port: Port) -> String {
        let is_bindable = self.is_loopback() || self.host.parse::<IpAddr>().is_ok();
        self.authority(if is_bindable { &self.host } else { "0.0.0.0" }, port)
    }

    /// Peers check the source address of a connection, which on one machine is the first loopback address.
    pub(crate) fn certificate_names(&self) -> Vec<String> {
        let local = ["localhost", "127.0.0.1", "::1"]
            .into_iter()
            .filter(|name| self.is_loopback() && *name != self.host);
        std::iter::once(self.host.as_str()).chain(local).map(str::to_owned).collect()
    }
}

pub(crate) fn check_distinct(members: &[Member]) -> anyhow::Result<()> {
    for (at, a) in members.iter().enumerate() {
        for b in &members[at + 1..] {
            ensure!(
                !a.name.eq_ignore_ascii_case(&b.name),
                "two members are named {}; give each member a unique name",
                a.name
            );
            ensure!(
                a.host != b.host || a.port.abs_diff(b.port) > Port::Metrics as u16,
                "{a} and {b} would use the same ports. Each member needs three consecutive \
                 ports, so use NAME=HOST:PORT with ports that are at least 3 apart"
            );
            ensure!(
                a.is_loopback() == b.is_loopback(),
                "{a} and {b} cannot reach each other because only one of them has a \
                 loopback address; replace the loopback address with one that other machines can \
                 reach"
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_with_or_without_a_port() {
        for (text, peer) in [
            ("a=10.0.0.1", "10.0.0.1:2380"),
            ("a=DB.example.:80", "db.example:81"),
            ("a=fd00::1", "[fd00::1]:2380"),
            ("a=[::1]:9", "[::1]:10"),
        ] {
            let member: Member = text.parse().unwrap();
            assert_eq!(member.url(Port::Peer), format!("https://{peer}"));
            assert_eq!(member.to_string().parse(), Ok(member));
        }
        for text in [
            "a",
            "a=",
            "=h",
            "../a=h",
            "ca=h",
            "a=0.0.0.0",
            "a=10.0.0.256",
            "a=h:65535",
            "a=https://h",
            "a=h h",
        ] {
            assert!(text.parse::<Member>().is_err(), "{text}");
        }
    }
}
