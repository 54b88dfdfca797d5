//! Requests to a bucket and to the services that issue its credentials.
//!
//! The client of `object_store` would bring other rules for TLS than the rest of Drystone has, and
//! cannot give up an upload that stalls without limiting how long a slow one takes.

mod connect;

pub(crate) use drystone_go::proxy::{Proxies, Proxy};

use async_trait::async_trait;
use connect::Connector;
use drystone_types::text::with_sources;
use http::header::PROXY_AUTHORIZATION;
use http::uri::Scheme;
use http_body_util::BodyExt;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io, iter};

/// How long an unused connection is kept. S3 closes it after 20 seconds.
const POOL_TIMEOUT: Duration = Duration::from_secs(15);
const POOL_CONNECTIONS_MAX: usize = 64;

/// An HTTP client. Clones share their connections.
#[derive(Clone)]
pub(crate) struct Http {
    client: Client<TimeoutConnector<Connector>, HttpRequestBody>,
    proxies: Arc<Proxies>,
    idle_timeout: Duration,
}

impl Http {
    /// A request fails when no byte was sent or received for `idle_timeout`.
    pub(crate) fn new(
        tls: drystone_tls::Connector,
        proxies: Proxies,
        idle_timeout: Duration,
    ) -> Self {
        let proxies = Arc::new(proxies);
        let mut connector = TimeoutConnector::new(Connector { tls, proxies: proxies.clone() });
        connector.set_read_timeout(Some(idle_timeout));
        connector.set_write_timeout(Some(idle_timeout));
        connector.set_reset_reader_on_write(true);
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(POOL_TIMEOUT)
            .pool_max_idle_per_host(POOL_CONNECTIONS_MAX)
            .build(connector);
        Self { client, proxies, idle_timeout }
    }
}

impl fmt::Debug for Http {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Http")
    }
}

/// Makes `object_store` send its requests through a service, whatever its own options say.
#[derive(Debug)]
pub(crate) struct ServiceConnector<S>(pub(crate) S);

impl<S: HttpService + Clone> HttpConnector for ServiceConnector<S> {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

#[async_trait]
impl HttpService for Http {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        // With TLS the proxy gets its password when the tunnel is made, and the bucket must not.
        let is_plain = request.uri().scheme() == Some(&Scheme::HTTP);
        let proxy = if is_plain { self.proxies.find(request.uri()) } else { None };
        if let Some(authorization) = proxy.and_then(|proxy| proxy.authorization.clone()) {
            request.headers_mut().insert(PROXY_AUTHORIZATION, authorization);
        }
        let idle_timeout = self.idle_timeout;
        let answer = self.client.request(request).await.map_err(|error| {
            let cause = error.source().unwrap_or(&error);
            if error.is_connect() {
                failure(HttpErrorKind::Connect, with_sources(cause))
            } else {
                interrupted(cause, idle_timeout)
            }
        })?;
        // `object_store` drops the headers of an answer that it takes for an error.
        if answer.status().is_redirection()
            && let Some(region) = answer.headers().get("x-amz-bucket-region")
        {
            let region = String::from_utf8_lossy(region.as_bytes());
            let reason = format!("the bucket is in region {region}; set AWS_REGION={region}");
            return Err(failure(HttpErrorKind::Unknown, reason));
        }
        let interrupted = move |error: hyper::Error| interrupted(&error, idle_timeout);
        Ok(answer.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}

/// The kind decides whether `object_store` repeats the request.
fn interrupted(error: &(dyn Error + 'static), idle_timeout: Duration) -> HttpError {
    let causes = iter::successors(Some(error), |&error| error.source());
    let mut io_errors = causes.filter_map(|cause| cause.downcast_ref::<io::Error>());
    if io_errors.any(|error| error.kind() == io::ErrorKind::TimedOut) {
        let reason = format!("no data was sent or received for {idle_timeout:?}");
        return failure(HttpErrorKind::Timeout, reason);
    }
    // A server may close an unused connection just when a request is sent on it.
    let was_closed = error.downcast_ref::<hyper::Error>().is_some_and(|error| {
        error.is_canceled() || error.is_closed() || error.is_incomplete_message()
    });
    let kind = if was_closed { HttpErrorKind::Request } else { HttpErrorKind::Interrupted };
    failure(kind, with_sources(error))
}

pub(crate) fn failure(kind: HttpErrorKind, reason: String) -> HttpError {
    HttpError::new_boxed(kind, reason.into())
}
