//! The pages for health checks and metrics.

use super::router::Router;
use super::upstream::Upstream;
use super::watch::WatchService;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_client::Target;
use drystone_net::address::Address;
use drystone_tls::{Connector, Settings};
use http::{Method, Request, Response, StatusCode, header};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::{Code, Status};

/// Timeout for the read of a health check (etcd: 1 s).
const HEALTH_MAX: Duration = Duration::from_secs(1);
/// Timeout for reading a server's metrics.
const METRICS_MAX: Duration = Duration::from_secs(5);

/// The pages. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Pages {
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) router: Router,
    pub(crate) watch: WatchService,
}

impl Pages {
    pub(crate) async fn answer<B>(&self, request: &Request<B>) -> Response<Body> {
        let path = request.uri().path();
        match path {
            "/proxy/health" | "/proxy/metrics" | "/metrics"
                if !matches!(*request.method(), Method::GET | Method::HEAD) =>
            {
                text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n".to_owned())
            }
            "/health" => health(KvClient::new(self.upstream.transport()).range(probe())).await,
            "/proxy/health" => health(KvClient::new(self.router.clone()).range(probe())).await,
            "/proxy/metrics" => text(StatusCode::OK, self.own_metrics()),
            "/metrics" => {
                let read = drystone_net::timeout(METRICS_MAX, self.metrics()).await;
                read.flatten().unwrap_or_else(|error| {
                    tracing::warn!(%error, "failed to read a server's metrics");
                    let status = StatusCode::INTERNAL_SERVER_ERROR;
                    text(status, "Internal server error\n".to_owned())
                })
            }
            _ => text(StatusCode::NOT_FOUND, "404 page not found\n".to_owned()),
        }
    }

    fn own_metrics(&self) -> String {
        let name = "drystone_grpc_proxy_watched_ranges";
        let count = self.watch.subjects();
        format!(
            "# HELP {name} Distinct key ranges that clients are watching; each uses one \
             watch on the cluster\n\
             # TYPE {name} gauge\n\
             {name} {count}\n"
        )
    }

    /// The metrics of one of the servers.
    async fn metrics(&self) -> io::Result<Response<Body>> {
        let config = self.upstream.config();
        let endpoints = self.upstream.parsed_endpoints();
        let endpoint = &endpoints[rand::random_range(0..endpoints.len())];
        let Target::Tcp(address) = endpoint.target() else {
            return Err(io::Error::other("metrics can only be read from TCP endpoints"));
        };
        let address = Address::parse(address).map_err(io::Error::other)?;
        let stream = drystone_net::connect(address.host(), address.port()).await?;
        let host = endpoint.authority().as_str();
        if !endpoint.is_secure(config.tls.is_some()) {
            return fetch(stream, host).await;
        }
        let settings: Settings = config.tls.clone().unwrap_or_default();
        let connector = Connector::new(&settings, &["http/1.1"]).map_err(io::Error::other)?;
        let name = address.without_zone().host();
        fetch(connector.connect(stream, name).await?, host).await
    }
}

async fn fetch<S>(stream: S, host: &str) -> io::Result<Response<Body>>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let request = Request::get("/metrics").header(header::HOST, host).body(String::new());
    let answer = drystone_net::send_http1(stream, request.map_err(io::Error::other)?).await;
    let (parts, body) = answer.map_err(io::Error::other)?.into_parts();
    let mut page = Response::new(Body::new(body));
    *page.status_mut() = parts.status;
    if let Some(kind) = parts.headers.get(header::CONTENT_TYPE) {
        page.headers_mut().insert(header::CONTENT_TYPE, kind.clone());
    }
    Ok(page)
}

fn probe() -> RangeRequest {
    RangeRequest { key: "a".into(), ..RangeRequest::default() }
}

/// etcd's answer to a health check. A server that refuses the read for lack of rights is healthy.
async fn health<T>(read: impl Future<Output = Result<T, Status>>) -> Response<Body> {
    let reason = match tokio::time::timeout(HEALTH_MAX, read).await {
        Ok(Ok(_)) => String::new(),
        Ok(Err(status))
            if matches!(status.code(), Code::PermissionDenied | Code::InvalidArgument) =>
        {
            String::new()
        }
        Ok(Err(status)) => format!("GET ERROR:{}", status.message()),
        Err(_) => "GET ERROR:context deadline exceeded".to_owned(),
    };
    let is_healthy = reason.is_empty();
    let status = if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let reason = serde_json::Value::String(reason);
    text(status, format!("{{\"health\":\"{is_healthy}\",\"reason\":{reason}}}"))
}

fn text(status: StatusCode, text: String) -> Response<Body> {
    let mut page = Response::new(Body::new(text));
    *page.status_mut() = status;
    let kind = header::HeaderValue::from_static("text/plain; charset=utf-8");
    page.headers_mut().insert(header::CONTENT_TYPE, kind);
    page
}
