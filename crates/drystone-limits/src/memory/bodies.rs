//! The bodies of requests and responses, counted as they pass.

use super::Reservation;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Sleep, sleep};
use tonic::Status;
use tonic::body::Body;

/// An unfinished request that holds more than this must make progress while memory is short.
const STALLED_BYTES_MAX: usize = 64 << 10;
/// The progress that it must make: 4 KiB per second.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
const PROGRESS_BYTES_MIN: usize = 40 << 10;

/// The body of a request. Reserves memory for each frame.
pub(super) struct CountedRequest {
    body: Body,
    reservation: Arc<Reservation>,
    /// False for a stream of requests, which may last for days.
    is_summed: bool,
    /// The end of the current interval, and the bytes that have arrived in it.
    progress: Option<(Pin<Box<Sleep>>, usize)>,
}

impl CountedRequest {
    pub(super) fn new(body: Body, reservation: Arc<Reservation>, is_summed: bool) -> Self {
        Self { body, reservation, is_summed, progress: None }
    }

    /// Ready when the request has to give up its memory.
    fn poll_stalled(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Reservation { request, buffered, all, connection, .. } = &*self.reservation;
        if request.load(Ordering::Acquire) + buffered.load(Ordering::Acquire) <= STALLED_BYTES_MAX {
            self.progress = None;
            return Poll::Pending;
        }

        loop {
            let (interval, received) =
                self.progress.get_or_insert_with(|| (Box::pin(sleep(PROGRESS_INTERVAL)), 0));
            ready!(interval.as_mut().poll(context));
            if *received < PROGRESS_BYTES_MIN && all.is_short_for(connection) {
                return Poll::Ready(());
            }
            self.progress = None;
        }
    }
}

impl HttpBody for CountedRequest {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            return self.poll_stalled(context).map(|()| Some(Err(EtcdError::Busy.into())));
        };

        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            if let Some((_, received)) = &mut self.progress {
                *received += data.len();
            }
            if self.is_summed && !self.reservation.add_request(data.len()) {
                let refusal = super::ceiling::refusal(&self.reservation.connection);
                return Poll::Ready(Some(Err(refusal.into())));
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Bytes of a response that are already in memory.
pub(super) fn buffered_bytes(body: &Body) -> usize {
    usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX)
}

/// The body of a response. Counts what the transport holds of it and what is ready to follow.
pub(super) struct CountedBody {
    body: Body,
    reservation: Arc<Reservation>,
    /// Size of the previous frame. The transport requests the next frame before it has written the
    /// previous one, so both are in memory.
    last: usize,
}

impl CountedBody {
    pub(super) fn new(body: Body, reservation: Arc<Reservation>) -> Self {
        Self { body, reservation, last: 0 }
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            // The transport has room for more. An idle watch must neither use up its client's share nor look hung.
            if std::mem::take(&mut self.last) > 0 {
                self.reservation.hold(buffered_bytes(&self.body));
            }
            return Poll::Pending;
        };
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            let before = std::mem::replace(&mut self.last, data.len());
            let bytes = before + data.len();
            let bytes = bytes.saturating_add(buffered_bytes(&self.body));
            self.reservation.hold(bytes);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
