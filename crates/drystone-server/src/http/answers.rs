//! Plain text responses, as Go's HTTP library writes them.

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use http::header::{ALLOW, CONTENT_TYPE, HeaderName};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;
use tonic::Status;
use tonic::body::Body;

/// The type of plain text.
pub(crate) const PLAIN_TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const NO_SNIFFING: (HeaderName, HeaderValue) =
    (http::header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));

/// A response with a body of this type.
pub(crate) fn of_type(
    status: StatusCode,
    content_type: HeaderValue,
    body: impl Into<Bytes>,
) -> Response<Body> {
    let mut answer = Response::new(Body::new(Full::new(body.into())));
    *answer.status_mut() = status;
    answer.headers_mut().insert(CONTENT_TYPE, content_type);
    answer
}

/// A text response with `nosniff`, so that browsers do not guess another type.
pub(crate) fn text(status: StatusCode, body: impl Into<Bytes>) -> Response<Body> {
    let mut answer = of_type(status, PLAIN_TEXT, body);
    answer.headers_mut().insert(NO_SNIFFING.0, NO_SNIFFING.1);
    answer
}

/// The refusal of a request with these headers for lack of memory. It has no body, which the client might not read.
pub(super) fn refusal(error: EtcdError, request: &HeaderMap) -> Response<Body> {
    let mut answer = Status::from(error).into_http();
    if !request.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"application/grpc")) {
        *answer.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    answer
}

/// 404 with Go's text.
pub(crate) fn not_found() -> Response<Body> {
    text(StatusCode::NOT_FOUND, "404 page not found\n")
}

/// The response to other requests than gRPC over plaintext HTTP/2. It has an HTTP error status too,
/// for health checks that ignore gRPC's.
pub(super) fn not_grpc(request: &Request<Body>) -> Response<Body> {
    let kind = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    let kind = String::from_utf8_lossy(kind);
    let message = format!("invalid gRPC request content-type {kind:?}");
    let mut answer = Status::invalid_argument(message).into_http();
    *answer.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
    // Such a client does not know gRPC, and shows the body.
    if !request.headers().contains_key(CONTENT_TYPE) {
        let advice = "without TLS, HTTP/2 is supported only for gRPC; use HTTP/1.1\n";
        *answer.body_mut() = Body::new(Full::new(Bytes::from(advice)));
        answer.headers_mut().insert(CONTENT_TYPE, PLAIN_TEXT);
    }
    answer
}

/// 405 for a path with a single method.
pub(crate) fn method_not_allowed(allowed: &'static str) -> Response<Body> {
    let mut answer = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    answer.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    answer
}
