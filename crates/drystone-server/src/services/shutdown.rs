//! Ends long-running calls at shutdown.
//!
//! At shutdown the server waits for open calls before it closes their connections. Watches,
//! keep-alive streams and calls that wait for a lock would delay that until the timeout. So they
//! end at once, with an error after which etcd's clients open them again on another member.

use crate::range::pieces::error_trailers;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_limits::memory::is_lasting;
use futures::future::{BoxFuture, FutureExt as _};
use http::Response;
use http_body::Frame;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;

/// Completes when shutdown begins, if the call at this path must end then.
pub(super) fn closing(path: &str, closing: &watch::Sender<bool>) -> Option<BoxFuture<'static, ()>> {
    let mut closing = is_lasting(path).then(|| closing.subscribe())?;
    // The sender lives as long as the member's `Cluster`.
    Some(Box::pin(async move { _ = closing.wait_for(|closing| *closing).await }))
}

pub(super) async fn end_with(
    answer: Pin<&mut impl Future<Output = Result<Response<Body>, Status>>>,
    closing: Option<BoxFuture<'static, ()>>,
) -> Result<Response<Body>, Status> {
    let Some(mut closing) = closing else { return answer.await };
    tokio::select! {
        answer = answer => Ok(answer?.map(|body| Body::new(EndedBody { body, closing: Some(closing) }))),
        () = &mut closing => Err(EtcdError::Stopped.into()),
    }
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
            return Poll::Ready(Some(error_trailers(&EtcdError::Stopped.into())));
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.closing.is_none() || self.body.is_end_stream()
    }
}
