//! Dials and accepts TCP connections, and sets their options.

use crate::names::{look_up, no_address};
use crate::race::race;
use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// How long an address may stay silent before the next one is tried too, as in Go.
const FALLBACK_DELAY: Duration = Duration::from_millis(300);
/// Go's idle time before the first keepalive probe, and between probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// Go's number of unanswered probes that end a connection.
const KEEPALIVE_PROBES_MAX: u32 = 9;

/// Resolves `host`, and connects with [`connect_any`]. Limit the time with [`timeout`](crate::timeout()).
///
/// # Errors
/// The name cannot be resolved, or no address accepts.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    connect_any(look_up(host, port).await?).await
}

/// Connects to the first address that accepts. A silent one, such as a filtered IPv6 address, does not use
/// up the caller's deadline.
///
/// # Errors
/// The last error, once all addresses have failed.
pub async fn connect_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let attempts = alternate_families(addresses).into_iter().map(TcpStream::connect).collect();
    let stream = race(attempts, FALLBACK_DELAY).await.ok_or_else(no_address)??;
    set_options(&stream);
    limit_unsent(&stream);
    Ok(stream)
}

/// A firewall usually drops a whole family, so the other one gets the second attempt (RFC 8305, section 4).
fn alternate_families(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut seen = [0, 0];
    let rank = |address: SocketAddr| {
        let count = &mut seen[usize::from(address.is_ipv6())];
        *count += 1;
        (*count, address)
    };
    let mut ranked = Vec::from_iter(addresses.into_iter().map(rank));
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, address)| address).collect()
}

/// Waits for the next connection. Cancel-safe.
///
/// # Errors
/// The system's, most often a lack of file descriptors. The next call may succeed.
pub async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    let (stream, address) = listener.accept().await?;
    set_options(&stream);
    Ok((stream, address))
}

/// Small messages are sent at once. Keepalive probes detect a vanished host, and keep a firewall from
/// forgetting an idle connection. As in Go, a socket that refuses an option is used without it.
fn set_options(stream: &TcpStream) {
    let keepalive = TcpKeepalive::new()
        .with_time(KEEPALIVE_INTERVAL)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(KEEPALIVE_PROBES_MAX);
    let _ = stream.set_nodelay(true);
    let _ = SockRef::from(stream).set_tcp_keepalive(&keepalive);
}

/// Makes writes complete at the pace of the link. Dialed connections have this already.
///
/// Otherwise the kernel takes megabytes at once, and a slow link then looks like a dead one until they are sent.
pub fn limit_unsent(stream: &TcpStream) {
    #[cfg(target_os = "linux")]
    {
        const UNSENT_BYTES_MAX: u32 = 64 << 10;
        let _ = SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
    }
    #[cfg(not(target_os = "linux"))]
    let _ = stream;
}

/// Closes the connection once the other host has acknowledged nothing for `limit`. Small writes into a connection that
/// a firewall has cut would otherwise succeed for a quarter of an hour.
pub fn limit_unacknowledged(stream: &TcpStream, limit: Duration) {
    #[cfg(target_os = "linux")]
    let _ = SockRef::from(stream).set_tcp_user_timeout(Some(limit));
    #[cfg(not(target_os = "linux"))]
    let _ = (stream, limit);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpSocket;
    use tokio::time::timeout;

    #[tokio::test]
    async fn a_silent_or_closed_address_does_not_hide_the_next() {
        let sockets = [(); 3].map(|()| TcpSocket::new_v4().unwrap());
        sockets.iter().for_each(|it| it.bind(([127, 0, 0, 1], 0).into()).unwrap());
        let addresses = sockets.each_ref().map(|it| it.local_addr().unwrap());
        let [silent, _closed, open] = sockets;
        let _listeners = [silent.listen(0).unwrap(), open.listen(8).unwrap()];
        // With its backlog full, a listener ignores further connections.
        let _waiting = TcpStream::connect(addresses[0]).await.unwrap();

        let stream = timeout(Duration::from_secs(30), connect_any(addresses.to_vec())).await;
        assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), addresses[2]);
        let refused = connect_any(vec![addresses[1]]).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn the_second_attempt_uses_the_other_family() {
        let parse = |text: &str| Vec::from_iter(text.split(' ').map(|it| it.parse().unwrap()));
        assert_eq!(
            alternate_families(parse("[::1]:1 [::1]:2 [::1]:3 127.0.0.1:4 127.0.0.1:5")),
            parse("[::1]:1 127.0.0.1:4 [::1]:2 127.0.0.1:5 [::1]:3")
        );
    }

    #[tokio::test]
    async fn dialed_and_accepted_sockets_have_gos_keepalive() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let dialed = connect("127.0.0.1", listener.local_addr().unwrap().port()).await.unwrap();
        let (accepted, _) = accept(&listener).await.unwrap();
        for stream in [dialed, accepted] {
            let socket = SockRef::from(&stream);
            assert!(socket.keepalive().unwrap() && stream.nodelay().unwrap());
            assert_eq!(socket.tcp_keepalive_time().unwrap().as_secs(), 15);
            assert_eq!(socket.tcp_keepalive_interval().unwrap().as_secs(), 15);
            assert_eq!(socket.tcp_keepalive_retries().unwrap(), 9);
        }
    }
}
