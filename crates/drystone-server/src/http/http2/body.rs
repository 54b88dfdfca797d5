//! The body of a request that a service reads as a stream. Flow control bounds its buffer for one
//! connection, and a charge bounds the buffers of all connections together.

use bytes::{Buf as _, Bytes};
use drystone_api::errors::EtcdError;
use drystone_limits::memory::Charge;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tonic::Status;

/// A service gets at most this much in one poll of its call. Otherwise it would work through a whole
/// window of requests before any other call runs, and before flow control can stop its responses.
const FRAME_BYTES_MAX: usize = 16 << 10;

struct Buffer {
    data: VecDeque<u8>,
    memory: Charge,
    /// Set once data was dropped for lack of memory.
    refusal: Option<EtcdError>,
    /// Bytes that were read or dropped, and whose window is not released yet.
    consumed: usize,
    is_complete: bool,
    /// One of the two sides was dropped.
    is_closed: bool,
    reader: Option<Waker>,
}

impl Buffer {
    /// Brings the charge up to date. Without room, the request fails.
    fn charge(&mut self) {
        if let Err(refusal) = self.memory.resize(self.data.len()) {
            self.refuse(refusal);
        }
    }

    fn refuse(&mut self, refusal: EtcdError) {
        self.refusal = Some(refusal);
        self.discard();
    }

    fn discard(&mut self) {
        self.is_closed = true;
        self.consumed += std::mem::take(&mut self.data).len();
        self.charge();
    }
}

/// A body that begins with `data`. `call` is woken when bytes were consumed.
pub(super) fn channel(
    data: Vec<u8>,
    is_complete: bool,
    length: Option<u64>,
    memory: Charge,
    call: &Waker,
) -> (BodySender, RequestBody) {
    let mut buffer = Buffer {
        data: data.into(),
        memory,
        refusal: None,
        consumed: 0,
        is_complete,
        is_closed: false,
        reader: None,
    };
    buffer.charge();

    let buffer = Arc::new(Mutex::new(buffer));
    let sender = BodySender { buffer: buffer.clone(), call: call.clone() };
    (sender, RequestBody { buffer, left: length, must_yield: false, call: call.clone() })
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
        buffer.data.extend(data);
        buffer.charge();
        if buffer.is_closed {
            self.call.wake_by_ref();
        }
        if let Some(reader) = buffer.reader.take() {
            reader.wake();
        }
    }

    /// Makes an incomplete request fail, so that it is never proposed.
    pub(super) fn refuse(&self) {
        if !self.is_complete() {
            self.buffer.lock().refuse(EtcdError::Busy);
            self.call.wake_by_ref();
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.buffer.lock().is_complete
    }

    /// Bytes that the service has read since [`BodySender::take_consumed`].
    pub(super) fn consumed(&self) -> usize {
        self.buffer.lock().consumed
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
    must_yield: bool,
    call: Waker,
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if std::mem::take(&mut this.must_yield) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let mut buffer = this.buffer.lock();
        if !buffer.data.is_empty() {
            this.must_yield = buffer.data.len() > FRAME_BYTES_MAX;
            let data = if this.must_yield {
                buffer.data.copy_to_bytes(FRAME_BYTES_MAX)
            } else {
                Vec::from(std::mem::take(&mut buffer.data)).into()
            };
            // A stream that is never read to its end must not keep the memory of a full window.
            if buffer.data.len() < buffer.data.capacity() / 2 {
                buffer.data.shrink_to_fit();
            }
            buffer.charge();
            buffer.consumed += data.len();
            this.call.wake_by_ref();
            this.left = this.left.map(|left| left.saturating_sub(data.len() as u64));
            Poll::Ready(Some(Ok(Frame::data(data))))
        } else if let Some(refusal) = buffer.refusal {
            Poll::Ready(Some(Err(refusal.into())))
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
        buffer.is_complete && buffer.data.is_empty() && buffer.refusal.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        self.left.map(SizeHint::with_exact).unwrap_or_default()
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let mut buffer = self.buffer.lock();
        if !buffer.data.is_empty() {
            self.call.wake_by_ref();
        }
        buffer.discard();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_limits::memory::Memory;
    use futures::FutureExt as _;
    use http_body_util::BodyExt as _;

    #[test]
    fn one_poll_reads_one_frame_and_only_that_is_released() {
        let memory = Memory::of_member(None).open("client").buffer();
        let (sender, mut body) =
            channel(vec![1; FRAME_BYTES_MAX], false, None, memory, Waker::noop());
        sender.send(&[2; 2 * FRAME_BYTES_MAX], true);
        for byte in [1, 2] {
            let frame = body.frame().now_or_never().unwrap().unwrap().unwrap();
            assert_eq!(frame.into_data().unwrap(), vec![byte; FRAME_BYTES_MAX]);
            assert!(body.frame().now_or_never().is_none());
            assert_eq!(sender.take_consumed(), FRAME_BYTES_MAX);
        }
        drop(body);
        assert_eq!(sender.take_consumed(), FRAME_BYTES_MAX, "the unread rest");
    }
}
