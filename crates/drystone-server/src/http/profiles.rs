//! `/debug/pprof`: profiles of processor time and memory.
//!
//! The paths are those of Go programs, so that `go tool pprof http://HOST/debug/pprof/profile`
//! works. What only Go's runtime has (goroutines, its traces) is missing. A profile contains names
//! of functions and threads, but no keys or values.

mod cpu;
mod heap;
mod page;

pub use heap::set_allocator_report;

use super::answers;
use http::header::HeaderName;
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode};
use tonic::body::Body;

/// Prefix of its paths.
pub(crate) const PREFIX: &str = "/debug/pprof/";
/// With this header `go tool pprof` shows the server's error text.
const OF_PPROF: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-go-pprof"), HeaderValue::from_static("1"));

/// Serves paths that begin with [`PREFIX`]. As in Go, any method is allowed.
pub(crate) async fn answer(head: &Parts) -> Response<Body> {
    match head.uri.path().strip_prefix(PREFIX).unwrap_or_default() {
        "" => page::index(),
        "cmdline" => answers::text(StatusCode::OK, super::vars::command_line().join("\0")),
        "heap" => heap::answer().await,
        "profile" => cpu::answer(head.uri.query().unwrap_or_default()).await,
        _ => refusal(StatusCode::NOT_FOUND, "Unknown profile"),
    }
}

fn refusal(status: StatusCode, text: &str) -> Response<Body> {
    let mut answer = answers::text(status, format!("{text}\n"));
    answer.headers_mut().insert(OF_PPROF.0, OF_PPROF.1);
    answer
}
