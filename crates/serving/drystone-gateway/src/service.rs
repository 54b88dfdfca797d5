//! The gateway service: converts an HTTP request to a call and its result to a response.

use crate::body::{BODY_GROWTH, Values};
use crate::call::{self, Deadline, JSON};
use crate::encode;
use crate::metadata;
use crate::routes::{self, Binding};
use bytes::Bytes;
use drystone_api::frames::framed;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use http::header::{HOST, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderValue, Method, Request, Response};
use http_body::{Body as HttpBody, Frame};
use http_body_util::{Full, StreamBody};
use percent_encoding::percent_decode_str;
use std::convert::Infallible;
use std::task::{Context, Poll};
use tokio::time::Instant;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::{Code, Status};
use tower::Service;

/// Settings of a gateway.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The largest message that the gRPC service accepts, in bytes. A JSON value may be
    /// [`BODY_GROWTH`] times as long.
    pub message_bytes_max: usize,
}

/// Answers requests under `/v3/` with calls of a gRPC service. Requests with a timeout need a tokio
/// runtime with its timer.
#[derive(Clone, Debug)]
pub struct Gateway<S> {
    grpc: S,
    config: Config,
}

impl<S> Gateway<S> {
    /// A gateway to `grpc`, which is cloned for each call.
    pub fn new(grpc: S, config: Config) -> Self {
        Self { grpc, config }
    }
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;

impl<S, B> Service<Request<B>> for Gateway<S>
where
    S: GrpcService<Body> + Clone + Send + 'static,
    S::Future: Send,
    S::ResponseBody: HttpBody<Data = Bytes> + Send + 'static,
    <S::ResponseBody as HttpBody>::Error: Into<BoxError>,
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // Each call waits for its own clone of the service.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let grpc = self.grpc.clone();
        let value_bytes_max = self.config.message_bytes_max.saturating_mul(BODY_GROWTH);
        Box::pin(async move {
            let path = percent_decode_str(request.uri().path()).decode_utf8_lossy();
            let Some(binding) = routes::find(&path) else {
                return Ok(refusal(&Status::not_found("Not Found")));
            };
            if request.method() != Method::POST {
                return Ok(refusal(&Status::unimplemented("Method Not Allowed")));
            }
            let answer = transcode(grpc, binding, request.map(Body::new), value_bytes_max).await;
            Ok(answer.unwrap_or_else(|status| refusal(&status)))
        })
    }
}

async fn transcode<S>(
    grpc: S,
    binding: &'static Binding,
    request: Request<Body>,
    value_bytes_max: usize,
) -> Result<Response<Body>, Status>
where
    S: GrpcService<Body>,
    S::ResponseBody: HttpBody<Data = Bytes> + Send + 'static,
    <S::ResponseBody as HttpBody>::Error: Into<BoxError>,
{
    let (mut parts, body) = request.into_parts();
    let named = parts.headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = named.or_else(|| parts.uri.authority().map(|authority| authority.as_str()));
    let metadata = metadata::of_request(&parts.headers, host)?;
    let timeout = metadata::deadline(&parts.headers)?;
    let deadline = Deadline(timeout.and_then(|timeout| Instant::now().checked_add(timeout)));

    let mut values = Values::new(body, value_bytes_max, &mut parts.extensions);
    let requests = if binding.requests_stream {
        let first = next_request(binding, &mut values, Deadline(None)).await?;
        stream_of(binding, first, values)
    } else {
        let only = next_request(binding, &mut values, deadline).await;
        if values.is_broken || only.as_ref().is_err_and(|it| it.code() == Code::ResourceExhausted) {
            values.discard_rest().await;
        }
        // The service counts the message.
        let only = only.and_then(|only| values.report(0).map(|()| only))?;
        // An empty body is treated like an empty object.
        Body::new(Full::new(only.unwrap_or_else(|| framed(&[]))))
    };
    let mut request = tonic::Request::from_parts(metadata, parts.extensions, requests);
    if let Some(timeout) = timeout {
        request.set_timeout(timeout);
    }
    call::call(grpc, binding, request, deadline).await
}

/// The requests after the first one. An invalid one ends them, as in etcd: earlier requests are
/// still processed. A broken body ends the whole call, because nothing else reveals that its client has gone.
fn stream_of(binding: &'static Binding, first: Option<Bytes>, values: Values) -> Body {
    let Some(first) = first else { return Body::empty() };
    let rest = stream::try_unfold(values, move |mut values| async move {
        match next_request(binding, &mut values, Deadline(None)).await {
            Ok(request) => Ok(request.map(|request| (Frame::data(request), values))),
            Err(status) if values.is_broken => Err(status),
            Err(_) => Ok(None),
        }
    });
    Body::new(StreamBody::new(stream::iter([Ok(Frame::data(first))]).chain(rest)))
}

/// The next request as a gRPC frame. Its conversion may have to wait for a thread, until `deadline`.
async fn next_request(
    binding: &'static Binding,
    values: &mut Values,
    deadline: Deadline,
) -> Result<Option<Bytes>, Status> {
    let Some(json) = values.next().await? else { return Ok(None) };
    let request = deadline.hold(values.convert(&binding.input, json)).await?;
    values.report(request.len())?;
    Ok(Some(framed(&request)))
}

/// A single error response.
fn refusal(status: &Status) -> Response<Body> {
    let mut headers = HeaderMap::new();
    if status.code() == Code::Unauthenticated
        && let Ok(message) = HeaderValue::from_str(status.message())
    {
        headers.insert(WWW_AUTHENTICATE, message);
    }
    let json = Body::new(Full::new(Bytes::from(encode::error(status))));
    call::answer(encode::http_status(status.code()), headers, Some(JSON), json)
}
