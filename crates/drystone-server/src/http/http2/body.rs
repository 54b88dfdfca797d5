//! The body of a request that a service reads as a stream. Flow control bounds its buffer.

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tonic::Status;

#[derive(Default)]
struct Buffer {
    data: Vec<u8>,
    /// Bytes that were read or dropped, and whose window is not released yet.
    consumed: usize,
    is_complete: bool,
    /// One of the two sides was dropped.
    is_closed: bool,
    reader: Option<Waker>,
}

/// A body that begins with `data`. `call` is woken when bytes were consumed.
pub(super) fn channel(
    data: Vec<u8>,
    is_complete: bool,
    length: Option<u64>,
    call: &Waker,
) -> (BodySender, RequestBody) {
    let buffer = Arc::new(Mutex::new(Buffer { data, is_complete, ..Buffer::default() }));
    let sender = BodySender { buffer: buffer.clone(), call: call.clone() };
    (sender, RequestBody { buffer, left: length, call: call.clone() })
}

/// The connection's side.
pub(super) struct BodySender {
    buffer: Arc<Mutex<Buffer>>,
    call: Waker,
}

impl BodySender {
    pub(super) fn send(&self, data: &[u8], end: bool) {
        let mut buffer = self.buffer.lock();
        buffer.is_complete = end;
        if buffer.is_closed {
            buffer.consumed += data.len();
            return self.call.wake_by_ref();
        }
        buffer.data.extend_from_slice(data);
        if let Some(reader) = buffer.reader.take() {
            reader.wake();
        }
    }

    pub(super) fn take_consumed(&self) -> usize {
        std::mem::take(&mut self.buffer.lock().consumed)
    }
}

impl Drop for BodySender {
    fn drop(&mut self) {
        let mut buffer = self.buffer.lock();
        buffer.is_closed = true;
        if let Some(reader) = buffer.reader.take() {
            reader.wake();
        }
    }
}

/// The service's side.
pub(super) struct RequestBody {
    buffer: Arc<Mutex<Buffer>>,
    /// What is left of `content-length`.
    left: Option<u64>,
    call: Waker,
}

impl RequestBody {
    fn consume(&self, buffer: &mut Buffer) -> Vec<u8> {
        if !buffer.data.is_empty() {
            buffer.consumed += buffer.data.len();
            self.call.wake_by_ref();
        }
        std::mem::take(&mut buffer.data)
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let mut buffer = this.buffer.lock();
        let data = this.consume(&mut buffer);
        if !data.is_empty() {
            this.left = this.left.map(|left| left.saturating_sub(data.len() as u64));
            Poll::Ready(Some(Ok(Frame::data(data.into()))))
        } else if buffer.is_complete {
            Poll::Ready(None)
        } else if buffer.is_closed {
            Poll::Ready(Some(Err(Status::cancelled("the stream was closed"))))
        } else {
            if !buffer.reader.as_ref().is_some_and(|reader| reader.will_wake(cx.waker())) {
                buffer.reader = Some(cx.waker().clone());
            }
            Poll::Pending
        }
    }

    fn is_end_stream(&self) -> bool {
        let buffer = self.buffer.lock();
        buffer.is_complete && buffer.data.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        self.left.map(SizeHint::with_exact).unwrap_or_default()
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let mut buffer = self.buffer.lock();
        buffer.is_closed = true;
        self.consume(&mut buffer);
    }
}
