//! Deadlines that callers give their calls.
//!
//! tonic also ends a call at its deadline, but with CANCELLED. This layer answers first, with
//! DEADLINE_EXCEEDED as etcd does, because its timer starts earlier.

use drystone_api::errors::EtcdError;
use futures::FutureExt;
use futures::future::{Either, Map};
use http::{HeaderMap, Request, Response};
use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::error::Elapsed;
use tokio::time::{Timeout, timeout};
use tonic::Status;
use tonic::body::Body;
use tower::Service;

/// Cancels calls whose `grpc-timeout` has passed.
#[derive(Clone, Debug)]
pub struct Deadline<S> {
    pub inner: S,
}

type Answer = Result<Response<Body>, Infallible>;

impl<S> Service<Request<Body>> for Deadline<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, Map<Timeout<S::Future>, fn(Result<Answer, Elapsed>) -> Answer>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(limit) = limit(request.headers()) else {
            return Either::Left(self.inner.call(request));
        };
        let answer = timeout(limit, self.inner.call(request));
        Either::Right(answer.map(|answer| answer.unwrap_or_else(|_| Ok(too_late()))))
    }
}

fn too_late() -> Response<Body> {
    Status::from(EtcdError::ContextDeadlineExceeded).into_http()
}

/// The timeout that the caller set; `None` if there is none or it is invalid.
fn limit(headers: &HeaderMap) -> Option<Duration> {
    use drystone_http2::Timeout;
    Timeout::parse(headers.get(Timeout::NAME)?.as_bytes()).map(Timeout::duration)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn deadlines_are_read_as_grpc_writes_them() {
        let read = |text: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", HeaderValue::from_static(text));
            limit(&headers)
        };
        assert_eq!(read("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(read("2M"), Some(Duration::from_secs(120)));
        assert_eq!(read("3S"), Some(Duration::from_secs(3)));
        assert_eq!(read("4m"), Some(Duration::from_millis(4)));
        assert_eq!(read("5u"), Some(Duration::from_micros(5)));
        assert_eq!(read("0n"), Some(Duration::ZERO));
        for text in ["", "S", "123456789S", "1", "1s", "-1S", "+1S", "1.5S", " 1S", "1 S"] {
            assert_eq!(read(text), None, "{text:?}");
        }
        assert_eq!(limit(&HeaderMap::new()), None);
    }
}
