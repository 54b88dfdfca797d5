//! Released items that have moved.

use std::io;
use std::net::SocketAddr;

/// The addresses of `host`, each with `port`.
///
/// # Errors
/// An error of the system, a timeout, or too many concurrent look-ups.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    drystone_net::look_up(host, port).await
}
