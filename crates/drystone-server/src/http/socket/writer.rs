//! Writes text frames straight to the connection.
//!
//! The WebSocket library would copy each frame into a buffer that it never shrinks. So it writes only control frames,
//! and this keeps them out of the middle of a text frame.

use super::responses::TextFrame;
use bytes::{Buf as _, Bytes};
use futures::{Sink, SinkExt as _};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::AsyncWrite;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::{Error, Message};

/// Parts of a frame in one write.
const WRITE_PARTS_MAX: usize = 16;

/// Passes text frames to a [`Writer`].
#[derive(Clone, Default)]
pub(super) struct TextSender(Arc<Mutex<Outgoing>>);

#[derive(Default)]
struct Outgoing {
    /// What is left of one text frame.
    unwritten: VecDeque<Bytes>,
    is_closed: bool,
}

impl TextSender {
    /// Sends a frame. `socket` is the library's sink on top of the [`Writer`].
    pub(super) async fn send(
        &self,
        frame: TextFrame,
        socket: &mut (impl Sink<Message, Error = Error> + Unpin),
    ) -> Result<(), Error> {
        // The library may be in the middle of a control frame.
        socket.flush().await?;
        self.begin_frame(frame)?;
        socket.flush().await
    }

    /// Refuses further frames, because none may follow the reply to the client's Close.
    pub(super) fn close(&self) {
        self.0.lock().is_closed = true;
    }

    fn begin_frame(&self, frame: TextFrame) -> Result<(), Error> {
        let TextFrame { parts, is_first, is_last } = frame;
        let mut outgoing = self.0.lock();
        if outgoing.is_closed {
            return Err(Error::ConnectionClosed);
        }

        let length = parts.iter().map(|part| part.len() as u64).sum();
        let mut header = Vec::new();
        let opcode = OpCode::Data(if is_first { Data::Text } else { Data::Continue });
        FrameHeader { opcode, is_final: is_last, ..FrameHeader::default() }
            .format(length, &mut header)?;
        outgoing.unwritten = [header.into()].into_iter().chain(parts).collect();
        Ok(())
    }
}

/// The connection as the library sees it. Each operation first finishes the text frame.
pub(super) struct Writer<C> {
    connection: C,
    texts: TextSender,
}

impl<C: AsyncWrite + Unpin> Writer<C> {
    pub(super) fn new(connection: C, texts: TextSender) -> Self {
        Self { connection, texts }
    }

    fn poll_text(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let unwritten = &mut self.texts.0.lock().unwritten;
        while !unwritten.is_empty() {
            let parts = unwritten.iter().take(WRITE_PARTS_MAX).map(|part| IoSlice::new(part));
            let connection = Pin::new(&mut self.connection);
            let mut written =
                ready!(connection.poll_write_vectored(context, &Vec::from_iter(parts)))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }

            while let Some(part) = unwritten.pop_front_if(|part| part.len() <= written) {
                written -= part.len();
            }
            if let Some(part) = unwritten.front_mut() {
                part.advance(written);
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Writer<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_text(context))?;
        Pin::new(&mut self.connection).poll_write(context, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_text(context))?;
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_text(context))?;
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
