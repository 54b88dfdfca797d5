//! A member's HTTP paths, such as `/metrics`.

use bytes::Bytes;
use drystone_client::{Client, Dial as _, SystemDialer};
use http::Request;
use http::header::{AUTHORIZATION, HOST};
use http_body_util::{BodyExt as _, Limited};
use tower_service::Service as _;

/// The largest accepted page in bytes.
const PAGE_BYTES_MAX: usize = 64 << 20;

/// Gets a path from the client's only endpoint, without a timeout.
///
/// # Errors
/// Those of the connection, or the status if it is no success.
pub async fn http_get(
    client: &Client,
    path: &str,
) -> Result<Bytes, Box<dyn std::error::Error + Send + Sync>> {
    let config = client.config();
    let endpoint = config.endpoints.first().ok_or("no endpoint")?;
    let get = || {
        // A cluster with tenants shows its metrics only to other users.
        client
            .token()
            .iter()
            .fold(Request::get(path), |get, token| get.header(AUTHORIZATION, token))
    };
    let request = get().header(HOST, endpoint.authority().as_str());
    // With TLS, servers answer this on their HTTP/2 connections too; without it, etcd does not.
    let response = if endpoint.is_secure(config.tls.is_some()) {
        client.transport().call(get().body(Default::default())?).await?
    } else {
        let stream = SystemDialer.dial(endpoint).await?;
        drystone_net::send_http1(stream, request.body(String::new())?).await?
    };
    if !response.status().is_success() {
        return Err(response.status().to_string().into());
    }
    Ok(Limited::new(response.into_body(), PAGE_BYTES_MAX).collect().await?.to_bytes())
}
