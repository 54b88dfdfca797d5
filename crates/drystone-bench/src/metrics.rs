//! Reads one metric from a server's client port.

use drystone_client::{Endpoint, Target};
use drystone_types::address::Address;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixStream;

const RESPONSE_BYTES_MAX: u64 = 8 << 20;

/// The value of a metric without labels; `None` if it cannot be read.
pub(crate) async fn read(endpoint: &Endpoint, name: &str) -> Option<f64> {
    // With HTTP/1.0 the body has no chunks, and ends with the connection.
    let request = format!("GET /metrics HTTP/1.0\r\nHost: {}\r\n\r\n", endpoint.authority());
    let text = match endpoint.target() {
        Target::Tcp(address) => {
            let address = Address::parse(address).ok()?;
            let stream = drystone_net::connect(address.host(), address.port()).await.ok()?;
            exchange(stream, &request).await
        }
        Target::Unix(path) => exchange(UnixStream::connect(path).await.ok()?, &request).await,
    }?;
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
) -> Option<String> {
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut text = String::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_string(&mut text).await.ok()?;
    Some(text)
}
