//! Resolves host names with the system's resolver: `/etc/hosts`, then the name servers in order.

use crate::lookups::Lookups;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// glibc's text for `EAI_AGAIN`, which the standard library reports in no other way.
const NO_ANSWER: &str = "Temporary failure in name resolution";

/// Keeps the last addresses of each name, until a name server denies that it exists.
static HOSTS: LazyLock<Arc<Lookups<String, Vec<SocketAddr>>>> = LazyLock::new(|| {
    Lookups::new(Duration::MAX, |error| {
        error.kind() == io::ErrorKind::ResourceBusy || error.to_string().contains(NO_ANSWER)
    })
});

/// The addresses of `host`, each with `port`.
///
/// # Errors
/// An error of the system, a timeout, or too many concurrent look-ups.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    resolve(host, port, false).await
}

/// [`look_up`], but returns the name's last addresses while the name servers are slow or down (RFC 8767).
/// Use it only for calls that cannot wait, and whose receiver is expected to stay at its address.
///
/// # Errors
/// Those of [`look_up`].
pub async fn look_up_or_recall(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    resolve(host, port, true).await
}

/// [`look_up`] on the caller's thread.
///
/// # Errors
/// An error of the system.
pub fn look_up_blocking(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok((host, port).to_socket_addrs()?.collect())
}

async fn resolve(host: &str, port: u16, may_recall: bool) -> io::Result<Vec<SocketAddr>> {
    let ask = |host: &String| look_up_blocking(host, 0);
    let mut addresses = match host.parse::<IpAddr>() {
        Ok(address) => vec![(address, port).into()],
        Err(_) if may_recall => HOSTS.run_or_recall(host.to_owned(), ask).await?,
        Err(_) => HOSTS.run(host.to_owned(), ask).await?,
    };
    addresses.iter_mut().for_each(|address| address.set_port(port));
    Ok(addresses)
}

pub(crate) fn no_address() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the host name did not resolve to any address")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_systems_names_are_found() {
        let found = look_up("localhost", 7).await.unwrap();
        assert!(!found.is_empty());
        assert!(found.iter().all(|address| address.ip().is_loopback() && address.port() == 7));
        assert_eq!(look_up("::1", 7).await.unwrap(), ["[::1]:7".parse().unwrap()]);
    }

    /// Callers spawn these futures.
    #[test]
    fn lookups_can_move_between_threads() {
        fn is_send(_: impl Send) {}
        is_send((look_up("", 0), look_up_or_recall("", 0)));
        #[cfg(feature = "dns")]
        is_send(crate::dns::services("", None));
    }
}
