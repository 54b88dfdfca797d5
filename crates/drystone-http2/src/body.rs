//! The framing of gRPC messages for servers that do not use [`Connection`](crate::Connection).

use crate::framer::{Framer, Payload};
use bytes::Bytes;
use http_body::{Body, Frame};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// A gRPC response body in which each message begins a new piece, and a message of up to 16 KiB is one piece.
///
/// hyper sends each piece in a DATA frame or an HTTP/1 chunk of its own. A response that fails in the middle of a
/// message may lose the start of that message.
#[derive(Debug)]
pub struct FramedBody<B> {
    body: B,
    framer: Framer,
    /// What is left of the body's last piece.
    unread: Bytes,
}

impl<B> FramedBody<B> {
    /// Wraps a body whose pieces may end anywhere.
    pub fn new(body: B) -> Self {
        Self { body, framer: Framer::default(), unread: Bytes::new() }
    }

    fn next_piece(&mut self) -> Option<Bytes> {
        let source = std::mem::take(&mut self.unread);
        let mut unread = &source[..];
        if unread.is_empty() {
            return None;
        }

        let Payload { mut held, rest } = self.framer.next(&mut unread, usize::MAX, usize::MAX)?;
        self.unread = source.slice_ref(unread);
        if held.is_empty() {
            return Some(source.slice_ref(rest));
        }
        held.reserve_exact(rest.len());
        held.extend_from_slice(rest);
        Some(held.into())
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for FramedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        loop {
            if let Some(piece) = self.next_piece() {
                return Poll::Ready(Some(Ok(Frame::data(piece))));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)?).map(Frame::into_data) {
                Some(Ok(data)) => self.unread = data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.unread.is_empty() && self.body.is_end_stream()
    }
}
