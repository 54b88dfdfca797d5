//! Closes established connections when a revocation list names one of their certificates.
//!
//! A handshake alone is not enough. A certificate's name is resolved to a user for each request, so
//! an old connection would act as whoever has that name later.

use crate::Error;
use crate::certificate::Certificate;
use crate::files::Watched;
use crate::revoked::{self, Revoked};
use drystone_net::Written;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// How often the file is checked while connections are open. Each handshake checks it too.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A revocation list file, and the connections that it applies to.
#[derive(Debug)]
pub(crate) struct Revocations {
    file: Watched<Revoked>,
    /// The last valid list, and the connections, all of which have been compared with it. A thread
    /// checks the file for as long as there are connections.
    state: Mutex<(Arc<Revoked>, Vec<Weak<Connection>>)>,
}

#[derive(Debug, Default)]
struct Connection {
    serials: Vec<Vec<u8>>,
    is_revoked: AtomicBool,
    /// Indexed by [`READER`] and [`WRITER`], which may be different tasks.
    wakers: [AtomicWaker; 2],
}

const READER: usize = 0;
const WRITER: usize = 1;

impl Revocations {
    pub(crate) fn new(path: &Path) -> Arc<Self> {
        Arc::new(Self { file: revoked::watch(path), state: Mutex::default() })
    }

    /// Returns the current list, and closes the connections that it revokes. Blocks on file I/O.
    ///
    /// # Errors
    /// When the file is invalid. No connection is closed then, or a bad copy would cut off everyone.
    pub(crate) fn load(&self) -> Result<Arc<Revoked>, Error> {
        let list = self.file.open()?;
        let (applied, connections) = &mut *self.state.lock();
        if !Arc::ptr_eq(applied, &list) {
            connections.iter().filter_map(Weak::upgrade).for_each(|it| it.close_if_revoked(&list));
            *applied = list.clone();
        }
        Ok(list)
    }

    fn add(self: &Arc<Self>, sent: &[CertificateDer<'_>]) -> io::Result<Arc<Connection>> {
        // The handshake has rejected malformed certificates.
        let serials = sent.iter().flat_map(|der| Certificate::parse(der)).map(|it| it.serial);
        let connection = Arc::new(Connection { serials: serials.collect(), ..Default::default() });

        let (applied, connections) = &mut *self.state.lock();
        if connections.is_empty() {
            // Not a task, because a connector is shared by runtimes that stop at different times.
            let this = self.clone();
            thread::Builder::new().name("crl".into()).spawn(move || this.watch())?;
        }
        // The list may have changed during the handshake.
        connection.close_if_revoked(applied);
        connections.push(Arc::downgrade(&connection));
        Ok(connection)
    }

    fn watch(&self) {
        loop {
            thread::sleep(CHECK_INTERVAL);
            // An invalid file has been logged.
            let _ = self.load();
            let (_, connections) = &mut *self.state.lock();
            connections.retain(|connection| connection.strong_count() > 0);
            if connections.is_empty() {
                return;
            }
        }
    }
}

impl Connection {
    fn close_if_revoked(&self, list: &Revoked) {
        if let Err(error) = self.serials.iter().try_for_each(|serial| list.check(serial)) {
            tracing::warn!(%error, "closing a connection because its certificate is revoked");
            self.is_revoked.store(true, Ordering::Release);
            self.wakers.iter().for_each(AtomicWaker::wake);
        }
    }
}

/// A TLS stream whose reads and writes fail once the other side's certificate is revoked.
#[derive(Debug)]
pub struct Revocable<S> {
    stream: S,
    /// `None` without a list or a certificate.
    connection: Option<Arc<Connection>>,
}

impl<S: Unpin> Revocable<S> {
    /// `sent` returns the certificates that the handshake has checked.
    pub(crate) fn new(
        stream: S,
        list: Option<&Arc<Revocations>>,
        sent: fn(&S) -> Option<&[CertificateDer<'static>]>,
    ) -> io::Result<Self> {
        let connection = list.zip(sent(&stream)).map(|(list, sent)| list.add(sent)).transpose()?;
        Ok(Self { stream, connection })
    }

    /// Fails if the certificate is revoked. A later revocation wakes the task.
    fn check(&self, side: usize, cx: &Context<'_>) -> io::Result<()> {
        if let Some(connection) = &self.connection {
            connection.wakers[side].register(cx.waker());
            if connection.is_revoked.load(Ordering::Acquire) {
                return Err(io::Error::other("the other side's certificate is revoked"));
            }
        }
        Ok(())
    }

    fn check_write(&self, cx: &Context<'_>) -> io::Result<()> {
        self.check(WRITER, cx)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(READER, cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    drystone_net::forward_writes!(stream, |_, _, _, outcome: Written| outcome, Self::check_write);
}
