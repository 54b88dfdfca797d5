//! Tells about a connection what its HTTP/2 library does not.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::DropGuard;

use crate::Stream;

/// The first bytes of a TLS alert. No first frame of HTTP/2 is that long.
const ALERT_RECORD: [u8; 2] = [21, 3];
const EXPECTS_TLS: &str = "the server expects TLS; use an https endpoint";

pub(super) struct ObservedStream {
    pub(super) stream: Box<dyn Stream>,
    /// Gets the alert that refuses the connection. With TLS 1.3 a server refuses a certificate after the
    /// client's handshake has succeeded, and HTTP/2 then often reports only a broken pipe.
    pub(super) last_error: Arc<Mutex<Option<String>>>,
    /// Is cancelled when the first read completes. The system accepts connections also for a server
    /// that hangs.
    pub(super) silence: Option<DropGuard>,
}

impl ObservedStream {
    /// A write fails if the server has refused the connection, whose alert is then still unread. A
    /// closed connection always becomes readable.
    fn written<T>(
        &mut self,
        context: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Poll::Ready(Err(error)) = &result
            && matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset)
            && self.silence.is_some()
        {
            ready!(Pin::new(self).poll_read(context, &mut ReadBuf::new(&mut [0; 2])))?;
        }
        result
    }
}

impl AsyncRead for ObservedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_read(context, buffer);
        if result.is_ready() && self.silence.take().is_some() {
            let alert = match &result {
                Poll::Ready(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                    error.to_string()
                }
                _ if buffer.filled().starts_with(&ALERT_RECORD) => EXPECTS_TLS.to_owned(),
                _ => return result,
            };
            *self.last_error.lock() = Some(alert);
        }
        result
    }
}

impl AsyncWrite for ObservedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.written(context, result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.written(context, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_flush(context);
        self.written(context, result)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
