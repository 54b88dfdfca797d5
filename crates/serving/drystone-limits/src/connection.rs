//! Connections of clients: their identity, their protocol, and a timeout for clients that are gone.
//!
//! HTTP/2's keep-alive starts only after the preface, and when it gives up it still waits for
//! pending writes. So both have timeouts here, on the byte stream.

use crate::account::Account;
use crate::fair::ClientId;
use crate::memory::{Backlog, Reservation};
use drystone_go::origin::Origin;
use drystone_http2::PREFACE;
use drystone_net::{WriteDeadline, WriteStep, Written};
use futures::Stream;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};

/// How long a client may take to send its first bytes (gRPC's Go library: 120 s).
pub const FIRST_BYTES_MAX: Duration = Duration::from_secs(120);
/// Timeout for closing a connection, and the input that is dropped meanwhile.
pub const CLOSE_MAX: Duration = Duration::from_secs(1);
const CLOSE_BYTES_MAX: u64 = 64 << 10;
/// What TLS keeps at most for a socket that takes no more.
const TLS_BYTES_MAX: usize = 64 << 10;
/// A read of 8 KiB makes hyper double its buffer, which it then keeps for as long as the connection is open.
const HTTP1_READ_BYTES_MAX: u64 = (8 << 10) - 1;

/// The identity of the peer of a connection: a client's address and certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerIdentity {
    /// The peer's address; `None` for Unix sockets.
    pub address: Option<SocketAddr>,
    /// Whether the connection is encrypted.
    pub is_secure: bool,
    /// The common name in a client certificate that was verified; empty if it has none.
    pub common_name: Option<Arc<str>>,
}

impl PeerIdentity {
    /// A peer on a plaintext connection.
    #[must_use]
    pub fn plaintext(address: Option<SocketAddr>) -> Self {
        Self { address, is_secure: false, common_name: None }
    }

    /// The client behind a call on this connection.
    ///
    /// The gRPC proxy must have a certificate without a common name, so only such a peer may speak for another
    /// client. Its own address is kept too, so it cannot hide behind that client.
    pub fn origin(&self, headers: &http::HeaderMap) -> Origin {
        if self.common_name.as_deref().is_some_and(str::is_empty)
            && self.address.is_some()
            && let Some(client) = Origin::from_headers(headers)
        {
            return Origin { proxy: self.address, ..client };
        }
        Origin { address: self.address, common_name: self.common_name.clone(), proxy: None }
    }
}

/// The connection of a request. Every request has it among its extensions.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    pub peer: Arc<PeerIdentity>,
    /// Set if the request is a tenant's.
    pub account: Option<Arc<Account>>,
    /// The client of calls that have no user.
    pub client: ClientId,
}

impl ConnectionInfo {
    pub fn new(peer: PeerIdentity) -> Self {
        let name = peer.common_name.as_deref().filter(|name| !name.is_empty());
        let client = name.map_or_else(ClientId::anonymous, ClientId::named);
        Self { peer: Arc::new(peer), account: None, client }
    }
}

/// An accepted connection, before any byte was read.
pub trait Connection: Send + 'static {
    /// The byte stream for HTTP.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// The client's address, if it is known already.
    fn address(&self) -> Option<SocketAddr>;

    /// Prepares the connection for HTTP, for example by a TLS handshake. Runs in a task of its own
    /// and is dropped after a timeout.
    ///
    /// # Errors
    /// Why the connection is not to be served.
    fn open(self) -> impl Future<Output = io::Result<(Self::Stream, PeerIdentity)>> + Send;
}

/// A source of client connections. An error concerns one connection only.
pub trait Accept<C>: Stream<Item = io::Result<C>> + Send + 'static {}

impl<C, T: Stream<Item = io::Result<C>> + Send + 'static> Accept<C> for T {}

/// The first bytes of a connection: as many as are needed to recognise HTTP/2's preface.
#[derive(Clone, Copy, Debug)]
pub struct FirstBytes {
    bytes: [u8; PREFACE.len()],
    count: usize,
}

impl FirstBytes {
    /// Reads the first bytes. The caller sets a timeout.
    pub async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut first = Self { bytes: [0; PREFACE.len()], count: 0 };
        while first.count < PREFACE.len() && first.may_be_http2() {
            let read = stream.read(&mut first.bytes[first.count..]).await?;
            if read == 0 {
                break;
            }
            first.count += read;
        }
        Ok(first)
    }

    fn may_be_http2(&self) -> bool {
        self.bytes[..self.count] == PREFACE[..self.count]
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// False if they are an unknown method followed by something that is not a path or URL.
    pub fn may_be_http(&self) -> bool {
        let mut words = self.bytes[..self.count].split(|byte| *byte == b' ');
        matches!(
            words.next(),
            Some(b"GET" | b"HEAD" | b"POST" | b"PUT" | b"DELETE" | b"CONNECT" | b"OPTIONS")
        ) || words.next().and_then(<[u8]>::first).is_none_or(|first| b"/*hH".contains(first))
    }

    /// Whether the client uses HTTP/2. Anything else is treated as HTTP/1.
    pub fn is_http2(&self) -> bool {
        self.count == PREFACE.len() && self.may_be_http2()
    }
}

/// Closes this side, and waits for the client to close its side. Closing with unread input would reset
/// the connection, which can discard the last output. The caller sets a timeout.
pub async fn close(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<()> {
    stream.shutdown().await?;
    tokio::io::copy(&mut stream.take(CLOSE_BYTES_MAX), &mut tokio::io::sink()).await.map(drop)
}

/// A connection that fails if its client neither reads nor sends anything for too long. It returns
/// the [`FirstBytes`] again before all others.
///
/// While memory is short, it takes one short write at a time, so that TLS holds little for a slow client.
#[derive(Debug)]
pub struct Guarded<C> {
    connection: WriteDeadline<C>,
    first: FirstBytes,
    /// Bytes of `first` that were returned again.
    again: usize,
    backlog: Option<Backlog>,
    is_secure: bool,
    /// What TLS has taken since it last had nothing left to write.
    unflushed: usize,
}

impl<C> Guarded<C> {
    /// `silence_max` is how long a write may be blocked while nothing is received.
    pub fn new(connection: C, first: FirstBytes, silence_max: Option<Duration>) -> Self {
        let mut connection = WriteDeadline::new(connection, silence_max.unwrap_or(Duration::MAX));
        connection.counts_reads = true;
        Self { connection, first, again: 0, backlog: None, is_secure: false, unflushed: 0 }
    }

    /// Reports to the ledger what the client does not take.
    #[must_use]
    pub fn counted(self, memory: &Arc<Reservation>, is_secure: bool) -> Self {
        // In plaintext, HTTP/2 holds and reports all of that itself.
        let backlog = (is_secure || !self.first.is_http2()).then(|| Backlog::new(memory));
        Self { backlog, is_secure, ..self }
    }

    /// Returns the outcome of a write, or an error if the client has stalled while others need its memory.
    fn wrote(&mut self, cx: &mut Context<'_>, step: WriteStep, outcome: Written) -> Written {
        if let Some(backlog) = &mut self.backlog {
            match outcome {
                // HTTP/2 reports its own stalls, since flow control can block it too.
                Poll::Pending => backlog.update(cx, !self.first.is_http2(), self.unflushed)?,
                Poll::Ready(Ok(bytes)) if step == WriteStep::Write => {
                    backlog.transfer.moved(bytes);
                    let kept_max = if self.is_secure { TLS_BYTES_MAX } else { 0 };
                    self.unflushed = kept_max.min(self.unflushed + bytes);
                }
                Poll::Ready(_) => {
                    self.unflushed = 0;
                    backlog.update(cx, false, 0)?;
                }
            }
        }
        outcome
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for Guarded<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.again < self.first.count {
            let end = self.first.count.min(self.again + buf.remaining());
            buf.put_slice(&self.first.bytes[self.again..end]);
            self.again = end;
            return Poll::Ready(Ok(()));
        }

        if self.first.is_http2() {
            return Pin::new(&mut self.connection).poll_read(cx, buf);
        }
        Pin::new(&mut (&mut self.connection).take(HTTP1_READ_BYTES_MAX)).poll_read(cx, buf)
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Guarded<C> {
    drystone_net::forward_writes!(@end poll_flush, Flush, connection, Self::wrote);
    drystone_net::forward_writes!(@end poll_shutdown, Shutdown, connection, Self::wrote);

    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Written {
        self.poll_write_vectored(cx, &[IoSlice::new(data)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[IoSlice<'_>],
    ) -> Written {
        let backlog = self.backlog.as_ref().filter(|_| self.is_secure);
        let bytes_max = backlog.map_or(usize::MAX, |it| it.transfer.call.memory.write_bytes_max());
        let outcome = if bytes_max < TLS_BYTES_MAX {
            ready!(self.as_mut().poll_flush(cx))?;
            let mut part = Vec::new();
            data.iter().for_each(|it| part.extend(&it[..it.len().min(bytes_max - part.len())]));
            Pin::new(&mut self.connection).poll_write(cx, &part)
        } else if let [data] = data {
            Pin::new(&mut self.connection).poll_write(cx, data)
        } else {
            Pin::new(&mut self.connection).poll_write_vectored(cx, data)
        };
        self.wrote(cx, WriteStep::Write, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn first(bytes: &[u8]) -> (FirstBytes, Vec<u8>) {
        let (mut near, mut far) = tokio::io::duplex(7);
        let sent = bytes.to_vec();
        let sender = tokio::spawn(async move {
            let _ = near.write_all(&sent).await;
        });
        let first = FirstBytes::read(&mut far).await.unwrap();
        let mut all = Vec::new();
        Guarded::new(far, first, None).read_to_end(&mut all).await.unwrap();
        sender.await.unwrap();
        (first, all)
    }

    #[tokio::test]
    async fn the_protocol_is_detected_and_no_byte_is_lost() {
        let preface = [&PREFACE[..], b"\0\0\0\x04\0\0\0\0\0"].concat();
        let cases: [(&[u8], bool); 5] = [
            (&preface, true),
            (b"GET /health HTTP/1.1\r\n\r\n", false),
            (b"PRI * HTTP/1.1\r\nHost: a\r\n\r\n", false),
            (b"PRI", false),
            (b"", false),
        ];
        for (bytes, is_http2) in cases {
            let (first, all) = first(bytes).await;
            assert_eq!(first.is_http2(), is_http2, "{}", bytes.escape_ascii());
            assert_eq!(all, bytes);
        }
    }
}
