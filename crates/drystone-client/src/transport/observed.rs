//! Tells about a connection what its HTTP/2 library does not.

use drystone_net::{WriteStep, Written};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::Connection;
use crate::error::Failure;

/// The first bytes of a TLS alert. No first frame of HTTP/2 is that long.
const ALERT_RECORD: [u8; 2] = [21, 3];
const EXPECTS_TLS: &str = "the server expects TLS; use an https endpoint";
/// Until so much was uploaded, renewals share the connection for calls. So a client that only holds a
/// lock costs the server one connection. An upload that is stuck has passed this, because HTTP/2's
/// first window is larger.
const SHARED_UPLOAD_BYTES_MAX: usize = 32 << 10;
/// Renewals, pings and window updates are shorter. They must not add up to an upload.
const UPLOAD_WRITE_BYTES_MIN: usize = 128;

pub(super) struct ObservedStream {
    pub(super) stream: Box<dyn Connection>,
    /// Gets the alert that refuses the connection. With TLS 1.3 a server refuses a certificate after the
    /// client's handshake has succeeded, and HTTP/2 then often reports only a broken pipe.
    pub(super) last_error: Arc<Mutex<Option<Failure>>>,
    /// Is cancelled when the first read completes. The system accepts connections also for a server
    /// that hangs.
    pub(super) silence: Option<DropGuard>,
    /// Counts the bytes of all but the shortest writes.
    pub(super) uploaded_bytes: usize,
    /// Is cancelled when they exceed [`SHARED_UPLOAD_BYTES_MAX`].
    pub(super) uploaded: CancellationToken,
}

impl ObservedStream {
    /// A write fails if the server has refused the connection, whose alert is then still unread. A
    /// closed connection always becomes readable.
    fn wrote(&mut self, context: &mut Context<'_>, step: WriteStep, outcome: Written) -> Written {
        if let Poll::Ready(Ok(bytes @ UPLOAD_WRITE_BYTES_MIN..)) = outcome
            && self.uploaded_bytes <= SHARED_UPLOAD_BYTES_MAX
        {
            self.uploaded_bytes += bytes;
            if self.uploaded_bytes > SHARED_UPLOAD_BYTES_MAX {
                self.uploaded.cancel();
            }
        }

        if let Poll::Ready(Err(error)) = &outcome
            && step != WriteStep::Shutdown
            && matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset)
            && self.silence.is_some()
        {
            ready!(Pin::new(self).poll_read(context, &mut ReadBuf::new(&mut [0; 2])))?;
        }
        outcome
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
            *self.last_error.lock() = Some(Failure::text(alert));
        }
        result
    }
}

impl AsyncWrite for ObservedStream {
    drystone_net::forward_writes!(stream, Self::wrote);
}
