//! A server's memory, from its metrics.

use std::time::Duration;

use bytes::Bytes;
use drystone_client::{Client, Dial as _, SystemDialer};
use http::Request;
use http::header::HOST;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tower_service::Service as _;

/// The metric.
pub(super) const RESIDENT: &str = "process_resident_memory_bytes";

/// The largest accepted page in bytes.
const PAGE_BYTES_MAX: usize = 64 << 20;

const TIMEOUT: Duration = Duration::from_secs(30);

/// The resident memory of the client's only server. The error is a line for the user.
pub(super) async fn resident_bytes(client: &Client) -> Result<f64, String> {
    let page = tokio::time::timeout(TIMEOUT, page(client, "/metrics")).await;
    let page = page.unwrap_or_else(|_| Err("context deadline exceeded".into()));
    let page = page.map_err(|error| format!("fetch error: {error}"))?;
    value(&String::from_utf8_lossy(&page)).ok_or_else(|| format!("could not find: {RESIDENT}"))
}

fn value(page: &str) -> Option<f64> {
    let value = page.lines().find_map(|line| line.strip_prefix(RESIDENT)?.strip_prefix(' '))?;
    value.split_whitespace().next()?.parse().ok()
}

pub(crate) async fn page(
    client: &Client,
    path: &str,
) -> Result<Bytes, Box<dyn std::error::Error + Send + Sync>> {
    let config = client.config();
    let endpoint = config.endpoints.first().ok_or("no endpoint")?;
    let request = Request::get(path).header(HOST, endpoint.authority().as_str());
    // With TLS, servers answer this on their HTTP/2 connections too; without it, etcd does not.
    let response = if endpoint.is_secure(config.tls.is_some()) {
        client.transport().call(Request::get(path).body(Default::default())?).await?
    } else {
        let stream = SystemDialer.dial(endpoint).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        sender.send_request(request.body(Empty::<Bytes>::new())?).await?
    };
    if !response.status().is_success() {
        return Err(response.status().to_string().into());
    }
    Ok(Limited::new(response.into_body(), PAGE_BYTES_MAX).collect().await?.to_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_among_others() {
        let page = "# TYPE process_resident_memory_bytes gauge\n\
                    process_resident_memory_bytes_max 1\nprocess_resident_memory_bytes 2.5e+07\n";
        assert_eq!(value(page), Some(25_000_000.0));
        assert_eq!(value("process_resident_memory_bytes\nprocess_resident_memory_bytes x"), None);
    }
}
