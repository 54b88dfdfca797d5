//! Reads one metric from a server's client port.

use drystone_client::Endpoint;
use http::Request;
use http::header::HOST;
use http_body_util::{BodyExt as _, Limited};

use crate::security::{Protocol, Security};

const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// The value of a metric without labels; `None` if it cannot be read.
pub(crate) async fn read(endpoint: &Endpoint, security: &Security, name: &str) -> Option<f64> {
    let request = Request::get("/metrics").header(HOST, endpoint.authority().as_str());
    let request = request.body(String::new()).ok()?;
    let stream = security.connect(endpoint, Protocol::Http1).await.ok()?;
    let response = drystone_net::send_http1(stream, request).await.ok()?;

    let page =
        Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await.ok()?.to_bytes();
    let text = String::from_utf8_lossy(&page);
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}
