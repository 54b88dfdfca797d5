//! Binds the sockets of the configured URLs. URLs with the same address share one, with and without
//! TLS.

use anyhow::{Context, bail};
use drystone_config::{bind_address, is_secure};
use drystone_go::net;
use drystone_peer::Stream;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

/// The first byte of a TLS handshake. No HTTP request begins with it.
const HANDSHAKE_RECORD: u8 = 22;

/// A bound socket.
#[derive(Debug)]
pub(crate) struct BoundSocket {
    socket: Socket,
    /// Whether it has a URL without TLS.
    pub(super) is_clear: bool,
    /// Whether it has a URL with TLS.
    pub(super) is_secure: bool,
}

#[derive(Debug)]
enum Socket {
    Tcp {
        listener: TcpListener,
        /// As configured: the socket of `0.0.0.0` is bound to `::`.
        ip: IpAddr,
    },
    Unix {
        listener: UnixListener,
        /// Kept to be dropped with the listener.
        removed: SocketFile,
    },
}

/// Removes the file of a Unix socket on drop.
#[derive(Debug)]
struct SocketFile {
    path: PathBuf,
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // The file may have been removed already.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// The address of a listener for the log.
#[derive(Clone, Debug)]
pub(crate) struct ListenAddress {
    address: String,
    is_clear: bool,
    is_secure: bool,
}

impl ListenAddress {
    /// Logs etcd's message that clients are served at this address.
    pub(crate) fn log_serving(&self, traffic: &str) {
        let address = &self.address;
        if self.is_clear {
            tracing::info!(
                traffic,
                address,
                "serving client traffic insecurely; this is strongly discouraged!"
            );
        }
        if self.is_secure {
            tracing::info!(traffic, address, "serving client traffic securely");
        }
    }
}

/// An accepted connection.
#[derive(Debug)]
pub(super) enum RawConnection {
    Tcp(TcpStream, SocketAddr),
    Unix(UnixStream),
}

impl BoundSocket {
    /// The address; `None` for a Unix socket.
    pub(crate) fn address(&self) -> io::Result<Option<SocketAddr>> {
        match &self.socket {
            Socket::Tcp { listener, ip } => Ok(Some((*ip, listener.local_addr()?.port()).into())),
            Socket::Unix { .. } => Ok(None),
        }
    }

    /// The address for the log, including the path of a Unix socket.
    pub(crate) fn at(&self) -> ListenAddress {
        let address = match &self.socket {
            Socket::Tcp { listener, .. } => {
                listener.local_addr().map(|address| address.to_string())
            }
            Socket::Unix { removed, .. } => Ok(removed.path.display().to_string()),
        };
        // An error here is reported when the socket is used.
        let address = address.unwrap_or_default();
        ListenAddress { address, is_clear: self.is_clear, is_secure: self.is_secure }
    }

    /// Waits for the next connection. Cancel-safe.
    pub(super) async fn accept(&self) -> io::Result<RawConnection> {
        match &self.socket {
            Socket::Tcp { listener, .. } => {
                let (stream, address) = drystone_net::accept(listener).await?;
                // Otherwise the kernel hides a slow reader's progress, and queues renewals behind megabytes.
                drystone_net::limit_unsent(&stream);
                Ok(RawConnection::Tcp(stream, net::canonical(address)))
            }
            Socket::Unix { listener, .. } => {
                listener.accept().await.map(|(stream, _)| RawConnection::Unix(stream))
            }
        }
    }
}

impl RawConnection {
    pub(super) fn address(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(_, address) => Some(*address),
            Self::Unix(_) => None,
        }
    }

    /// Whether the connection begins with a TLS handshake. The caller sets a timeout.
    pub(super) async fn begins_secure(&self) -> io::Result<bool> {
        let Self::Tcp(stream, _) = self else { return Ok(false) };
        let mut first = [0];
        Ok(stream.peek(&mut first).await? == 1 && first[0] == HANDSHAKE_RECORD)
    }

    pub(super) fn into_stream(self) -> Box<dyn Stream> {
        match self {
            Self::Tcp(stream, _) => Box::new(stream),
            Self::Unix(stream) => Box::new(stream),
        }
    }
}

/// Binds a socket for each address in the `urls` of a flag. With `reuse_port` other processes may
/// bind the same port with the same option.
///
/// # Errors
/// What cannot be bound, and why.
pub(crate) fn bind(
    urls: &[String],
    flag: &str,
    reuse_port: bool,
) -> anyhow::Result<Vec<BoundSocket>> {
    let mut places: BTreeMap<Place<'_>, (bool, bool, &String)> = BTreeMap::new();
    for url in urls {
        let place = match bind_address(url) {
            Ok(address) if !is_unix(url) && address.ip().is_unspecified() => {
                Place::Wildcard(address.port())
            }
            _ => Place::Named(place(url)),
        };
        let entry = places.entry(place).or_insert((false, false, url));
        entry.0 |= !is_secure(url);
        entry.1 |= is_secure(url);
    }
    let mut all = Vec::with_capacity(places.len());
    for (is_clear, is_secure, url) in places.into_values() {
        let socket = if is_unix(url) {
            if is_clear && is_secure {
                bail!("{flag}: {url}: a socket cannot be both unix and unixs");
            }
            unix(Path::new(place(url)))
        } else {
            let address =
                bind_address(url).map_err(|reason| anyhow::anyhow!("{flag}: {reason}"))?;
            tcp(address, reuse_port)
        };
        let socket = socket.with_context(|| format!("{flag}: cannot listen on {url}"))?;
        all.push(BoundSocket { socket, is_clear, is_secure });
    }
    Ok(all)
}

/// What URLs with one socket have in common, in the order of binding: `0.0.0.0` leaves IPv6 alone if
/// another URL has such an address with its port.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place<'a> {
    Named(&'a str),
    /// `0.0.0.0` or `::`, with this port.
    Wildcard(u16),
}

fn is_unix(url: &str) -> bool {
    url.starts_with("unix:") || url.starts_with("unixs:")
}

/// The part of a URL after its scheme: `host:port`, or the path of a socket.
fn place(url: &str) -> &str {
    let place = url.split_once("://").map_or(url, |(_, place)| place);
    if place == url { url.split_once(':').map_or(url, |(_, place)| place) } else { place }
}

fn tcp(address: SocketAddr, reuse_port: bool) -> io::Result<Socket> {
    let listener = TcpListener::from_std(net::listen(address, reuse_port)?)?;
    Ok(Socket::Tcp { listener, ip: address.ip() })
}

fn unix(path: &Path) -> io::Result<Socket> {
    // A killed process leaves its socket behind. Other files are never removed.
    if std::fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
        std::fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    Ok(Socket::Unix { listener, removed: SocketFile { path: path.to_owned() } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wildcards_share_a_socket_that_takes_both_families() {
        let urls = ["http://0.0.0.0:0", "https://[::]:0"].map(String::from);
        let [bound] = bind(&urls, "--flag", false).unwrap().try_into().unwrap();
        assert!(bound.is_clear && bound.is_secure);
        let address = bound.address().unwrap().unwrap();
        assert_eq!(address.ip().to_string(), "0.0.0.0");
        let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
        for host in ["127.0.0.1"].into_iter().chain(has_ipv6.then_some("::1")) {
            let _client = TcpStream::connect((host, address.port())).await.unwrap();
            let remote = bound.accept().await.unwrap().address().unwrap();
            assert_eq!(remote.ip().to_string(), host);
        }
    }
}
