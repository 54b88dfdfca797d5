//! Reads one metric from a server's client port.

use drystone_client::Endpoint;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::security::{Protocol, Security};

const RESPONSE_BYTES_MAX: u64 = 8 << 20;

/// The value of a metric without labels; `None` if it cannot be read.
pub(crate) async fn read(endpoint: &Endpoint, security: &Security, name: &str) -> Option<f64> {
    // With HTTP/1.0 the body has no chunks, and ends with the connection.
    let request = format!("GET /metrics HTTP/1.0\r\nHost: {}\r\n\r\n", endpoint.authority());
    let mut stream = security.connect(endpoint, Protocol::Http1).await.ok()?;
    stream.write_all(request.as_bytes()).await.ok()?;
    stream.flush().await.ok()?;

    let mut text = String::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_string(&mut text).await.ok()?;
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}
