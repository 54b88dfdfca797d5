//! Ends long-running calls at shutdown.
//!
//! At shutdown the server waits for open calls before it closes their connections. Watches,
//! keep-alive streams and calls that wait for a lock would delay that until the timeout. So they
//! end at once, with an error after which etcd's clients open them again on another member.

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use futures::future::{BoxFuture, Either, FutureExt as _};
use http::{HeaderMap, Request, Response};
use http_body::{Frame, SizeHint};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;
use tower::Service;

/// Calls that last until the client ends them or a lock is released.
const LONG_CALLS: [&str; 6] = [
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/v3lockpb.Lock/Lock",
    "/v3electionpb.Election/Campaign",
    "/v3electionpb.Election/Observe",
    "/grpc.health.v1.Health/Watch",
];

/// Ends long-running calls when shutdown begins.
#[derive(Clone, Debug)]
pub(crate) struct ShutdownService<S> {
    pub(super) inner: S,
    /// True once shutdown begins.
    pub(super) closing: Arc<watch::Sender<bool>>,
}

type Answer = Result<Response<Body>, Infallible>;

impl<S> Service<Request<Body>> for ShutdownService<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, BoxFuture<'static, Answer>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if !LONG_CALLS.contains(&request.uri().path()) {
            return Either::Left(self.inner.call(request));
        }
        let mut closing = self.closing.subscribe();
        let closing = async move {
            // The sender lives as long as the member's `Cluster`.
            let _ = closing.wait_for(|closing| *closing).await;
        };
        Either::Right(end_with(self.inner.call(request), closing.boxed()).boxed())
    }
}

async fn end_with(
    answer: impl Future<Output = Answer>,
    mut closing: BoxFuture<'static, ()>,
) -> Answer {
    tokio::select! {
        answer = answer => {
            answer.map(|answer| answer.map(|body| Body::new(EndedBody { body, closing: Some(closing) })))
        }
        () = &mut closing => Ok(stopped().into_http()),
    }
}

fn stopped() -> Status {
    EtcdError::Stopped.into()
}

/// A response body that ends with an error when shutdown begins.
struct EndedBody {
    body: Body,
    /// Unset once the end was sent.
    closing: Option<BoxFuture<'static, ()>>,
}

impl http_body::Body for EndedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(closing) = &mut self.closing else { return Poll::Ready(None) };
        if closing.poll_unpin(context).is_ready() {
            self.closing = None;
            let mut trailers = HeaderMap::new();
            return Poll::Ready(Some(
                stopped().add_header(&mut trailers).map(|()| Frame::trailers(trailers)),
            ));
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.closing.is_none() || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::default()
    }
}
