//! The gateway's own address, which must not be one of its endpoints: it would connect to itself
//! without end.

use super::sources::{Source, look_up};
use anyhow::bail;
use std::net::{IpAddr, SocketAddr, UdpSocket};

/// The address that the gateway listens on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnAddress(pub(crate) SocketAddr);

impl OwnAddress {
    /// Resolves `--listen-addr`.
    pub(crate) fn resolve(listen: &str) -> anyhow::Result<Self> {
        if !listen.contains(':') {
            bail!("failed to validate listen address: {listen}");
        }
        crate::listen::resolve(listen).map(Self)
    }

    /// Whether a connection to `to` would reach the gateway.
    pub(crate) fn is(&self, to: SocketAddr) -> bool {
        let own = self.0.ip();
        let ip = to.ip().to_canonical();
        // A connection to the unspecified address goes to the loopback address.
        let is_same = own == ip || own.is_loopback() && ip.is_unspecified();
        self.0.port() == to.port() && (is_same || own.is_unspecified() && is_of_this_host(ip))
    }

    /// Fails if an endpoint resolves to the gateway. Names that cannot be resolved now are checked
    /// again at each connection.
    pub(crate) async fn check(&self, listen: &str, sources: &[Source]) -> anyhow::Result<()> {
        for Source { address, .. } in sources {
            let found = look_up(address).await.into_iter().flatten();
            if let Some(own) = found.into_iter().find(|to| self.is(*to)) {
                bail!(
                    "SRV or endpoint ({address}->{own}) should not resolve to the gateway listen \
                     addr ({listen})"
                );
            }
        }
        Ok(())
    }
}

/// Whether the address belongs to this host. Only those can be bound; port 0 is any free one.
fn is_of_this_host(ip: IpAddr) -> bool {
    ip.is_unspecified() || UdpSocket::bind((ip, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own(text: &str) -> OwnAddress {
        OwnAddress::resolve(text).unwrap()
    }

    fn is(own: &OwnAddress, to: &str) -> bool {
        own.is(to.parse().unwrap())
    }

    #[test]
    fn own_addresses_in_all_forms() {
        assert!(is(&own("127.0.0.1:7"), "127.0.0.1:7"));
        assert!(is(&own("127.0.0.1:7"), "[::ffff:127.0.0.1]:7"));
        assert!(is(&own("localhost:7"), "0.0.0.0:7"));
        assert!(is(&own(":7"), "127.0.0.1:7"));
        assert!(!is(&own("127.0.0.1:7"), "127.0.0.1:8"));
        assert!(!is(&own("127.0.0.1:7"), "127.0.0.2:7"));
        // All addresses of this host, and no documentation address (RFC 5737).
        assert!(is(&own("0.0.0.0:7"), "127.0.0.1:7"));
        assert!(!is(&own("0.0.0.0:7"), "192.0.2.1:7"));
    }
}
