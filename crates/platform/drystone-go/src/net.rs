//! `net.Listen`: which address a listener binds, and which connections it then takes.

use drystone_net::address::Address;
use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

/// The listen backlog. The system may limit it further.
const BACKLOG: i32 = 4096;

/// The address that a listener binds: all addresses without a host, and the first IPv4 address of a
/// name that has one. Blocks while a name is resolved.
///
/// # Errors
/// The name cannot be resolved.
pub fn listen_address(address: Address<'_>) -> io::Result<SocketAddr> {
    if address.host().is_empty() {
        return Ok((Ipv4Addr::UNSPECIFIED, address.port()).into());
    }
    let found = drystone_net::look_up_blocking(address.host(), address.port())?;
    preferred(found.into_iter()).ok_or_else(|| {
        io::Error::new(io::ErrorKind::NotFound, "the host name did not resolve to any address")
    })
}

fn preferred(found: impl Iterator<Item = SocketAddr>) -> Option<SocketAddr> {
    found.map(canonical).min_by_key(SocketAddr::is_ipv6)
}

/// `a.b.c.d` for `::ffff:a.b.c.d`, which is how a listener on both families sees an IPv4 client.
#[must_use]
pub fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// A non-blocking listener. `0.0.0.0` and `::` both take IPv4 and IPv6, or IPv4 alone where IPv6
/// cannot be bound. With `reuse_port` other processes may bind the same port with the same option.
///
/// # Errors
/// The system's.
pub fn listen(address: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    let address = canonical(address);
    if !address.ip().is_unspecified() {
        return bind(address, reuse_port);
    }
    match bind((Ipv6Addr::UNSPECIFIED, address.port()).into(), reuse_port) {
        // Who asks for `::` would not notice that another program has its IPv6 clients.
        Err(error) if address.is_ipv4() || error.kind() != io::ErrorKind::AddrInUse => {
            bind((Ipv4Addr::UNSPECIFIED, address.port()).into(), reuse_port)
        }
        bound => bound,
    }
}

fn bind(address: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        // The default depends on the system's settings.
        socket.set_only_v6(false)?;
    }
    // So that a restarted program can bind its port at once.
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(reuse_port)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    fn address(text: &str) -> SocketAddr {
        listen_address(Address::parse(text).unwrap()).unwrap()
    }

    #[test]
    fn names_are_bound_by_their_first_ipv4_address() {
        let of = |found: &[&str]| preferred(found.iter().map(|text| text.parse().unwrap()));
        assert_eq!(of(&["[::1]:7", "127.0.0.2:7", "127.0.0.1:7"]), "127.0.0.2:7".parse().ok());
        assert_eq!(of(&["[::2]:7", "[::1]:7"]), "[::2]:7".parse().ok());
        for text in ["localhost:7", "[127.0.0.1]:7", "[::ffff:127.0.0.1]:7"] {
            assert_eq!(address(text).to_string(), "127.0.0.1:7", "{text}");
        }
    }

    #[test]
    fn every_wildcard_takes_both_families() {
        let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
        for text in [":0", "0.0.0.0:0", "[::]:0", "[::ffff:0.0.0.0]:0"] {
            let listener = listen(address(text), false).unwrap();
            let port = listener.local_addr().unwrap().port();
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
            assert_eq!(TcpStream::connect((Ipv6Addr::LOCALHOST, port)).is_ok(), has_ipv6, "{text}");
            let second = listen(address(&format!("0.0.0.0:{port}")), false);
            assert_eq!(second.unwrap_err().kind(), io::ErrorKind::AddrInUse, "{text}");
        }
    }
}
