//! Responses in the format of Go's HTTP server and etcd.

use super::Answer;
use crate::call::{empty, full};
use crate::headers::CLUSTER_ID;
use bytes::Bytes;
use drystone_types::ClusterId;
use http::header::{ALLOW, CONNECTION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Method, Response, StatusCode};

/// Text and a newline, as Go's `http.Error`.
pub(crate) fn text(status: StatusCode, text: &str) -> Answer {
    let mut answer = Response::new(full(format!("{text}\n")));
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    answer
}

pub(crate) fn not_found() -> Answer {
    text(StatusCode::NOT_FOUND, "404 page not found")
}

/// Refuses a request whose method is not the one that its path requires.
pub(crate) fn require_method(given: &Method, allowed: &'static str) -> Result<(), Answer> {
    if given.as_str() == allowed {
        return Ok(());
    }
    let mut answer = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    answer.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    Err(answer)
}

/// For a body that cannot be decoded.
pub(crate) fn malformed() -> Answer {
    text(StatusCode::BAD_REQUEST, "error unmarshalling request")
}

pub(crate) fn body(content_type: &'static str, body: impl Into<Bytes>) -> Answer {
    let body = body.into();
    let mut answer = Response::new(full(body.clone()));
    crate::checksum::add(answer.headers_mut(), &body);
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    answer
}

pub(crate) fn json_message(status: StatusCode, message: &str) -> Answer {
    let text = serde_json::json!({ "message": message }).to_string();
    let mut answer = body("application/json", text);
    *answer.status_mut() = status;
    answer
}

pub(crate) fn no_content() -> Answer {
    let mut answer = Response::new(empty());
    *answer.status_mut() = StatusCode::NO_CONTENT;
    answer
}

/// Closes the connection after the response, where etcd aborts it.
pub(crate) fn closing(mut answer: Answer) -> Answer {
    answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    answer
}

pub(crate) fn with_cluster(mut answer: Answer, cluster: ClusterId) -> Answer {
    answer.headers_mut().insert(CLUSTER_ID, crate::headers::value(&cluster));
    answer
}
