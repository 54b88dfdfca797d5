//! Fatal errors: those after which a member's state in memory is unreliable.
//!
//! From then on the member must not serve or vote. Without a handler, the process exits. With one, [`Failure::report`]
//! sets a flag, and every connection to a client or a peer is [`Gated`] by that flag. So the member falls silent
//! without waiting for any thread, lock or disk, and a thread that was blocked cannot respond when it continues.
//! Each loop that writes the WAL or the store checks the flag before its next step, so the files stay as a crash
//! would have left them.

use crate::error::{Error, ErrorKind};
use drystone_limits::connection::{Connection, PeerIdentity};
use drystone_net::{WriteStep, Written};
use drystone_types::text::with_sources;
use std::io;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

type Cause = dyn std::error::Error + 'static;

/// The first fatal error of one member.
#[derive(Debug)]
pub(crate) struct Failure {
    has_handler: bool,
    /// Set before `error`, and cheaper to read.
    has_occurred: AtomicBool,
    error: watch::Sender<Option<Error>>,
}

impl Failure {
    pub(crate) fn new(has_handler: bool) -> Self {
        Self { has_handler, has_occurred: AtomicBool::new(false), error: watch::Sender::new(None) }
    }

    pub(crate) fn has_occurred(&self) -> bool {
        self.has_occurred.load(Ordering::SeqCst)
    }

    /// Silences the member, or exits if there is no handler. The caller must not continue its work.
    pub(crate) fn report(&self, kind: ErrorKind, what: &str, cause: &Cause) {
        if !self.has_handler {
            exit(what, cause);
        }
        if self.has_occurred.swap(true, Ordering::SeqCst) {
            return;
        }

        let text = drystone_logging::with_real_paths(&with_sources(cause)).into_owned();
        self.error.send_replace(Some(Error::new(kind, anyhow::anyhow!("{what}: {text}"))));
        // Last, because the program's log may be on the disk that has failed.
        tracing::error!(level = "fatal", error = %text, "{what}; the member has stopped");
    }

    /// Runs a part of the member. If there is a handler, a panic is a fatal error, and the result is `None`.
    pub(crate) fn catch_panic<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        if !self.has_handler {
            return Some(work());
        }

        // The state that a panic leaves behind is not used once the flag is set.
        let report = |panic: Box<dyn std::any::Any + Send>| {
            let text = panic.downcast_ref::<&str>().copied();
            let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
            let cause = io::Error::other(text.unwrap_or("no message"));
            self.report(ErrorKind::Other, "the member panicked", &cause);
        };
        catch_unwind(AssertUnwindSafe(work)).map_err(report).ok()
    }

    /// Waits for a fatal error.
    pub(crate) async fn wait(&self) -> Error {
        let mut errors = self.error.subscribe();
        let error = errors.wait_for(Option::is_some).await.expect("the sender is in `self`");
        error.clone().expect("the wait has ended with an error")
    }

    /// Runs a task, and drops it after a fatal error. That closes its sockets, so that clients move on.
    pub(crate) async fn cancel_on_error(self: Arc<Self>, task: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            _ = self.wait() => {}
            () = task => {}
        }
    }
}

/// Ends the process. Nothing more is acknowledged, and a restart continues from the durable state.
pub(crate) fn exit(what: &str, cause: &Cause) -> ! {
    let text = drystone_datadir::space::with_inode_advice(with_sources(cause), None);
    tracing::error!(level = "fatal", error = %text, "{what}; exiting");
    drystone_logging::flush();
    // Not `process::exit`: that destroys RocksDB's globals while other threads use them.
    signal_hook::low_level::exit(1);
}

/// A connection on which every read and write fails after a fatal error.
pub(crate) struct Gated<T> {
    inner: T,
    failure: Arc<Failure>,
}

impl<T> Gated<T> {
    pub(crate) fn new(inner: T, failure: Arc<Failure>) -> Self {
        Self { inner, failure }
    }

    fn check(&self, _: &Context<'_>) -> io::Result<()> {
        if self.failure.has_occurred() {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the member has stopped"));
        }
        Ok(())
    }

    fn wrote(&mut self, _: &Context<'_>, _: WriteStep, outcome: Written) -> Written {
        outcome
    }
}

impl<C: Connection> Connection for Gated<C> {
    type Stream = Gated<C::Stream>;

    fn address(&self) -> Option<SocketAddr> {
        self.inner.address()
    }

    async fn open(self) -> io::Result<(Self::Stream, PeerIdentity)> {
        let (stream, peer) = self.inner.open().await?;
        Ok((Gated::new(stream, self.failure), peer))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Gated<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Gated<T> {
    drystone_net::forward_writes!(inner, Self::wrote, Self::check);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    #[tokio::test]
    async fn no_byte_passes_after_an_error_although_no_task_was_canceled() {
        let failure = Arc::new(Failure::new(true));
        let (near, mut far) = tokio::io::duplex(64);
        let mut near = Gated::new(near, failure.clone());
        near.write_all(b"before").await.unwrap();
        far.write_all(b"request").await.unwrap();

        failure.report(ErrorKind::Storage, "the test failed", &io::Error::other("on purpose"));
        near.read_u8().await.unwrap_err();
        near.write_all(b"after").await.unwrap_err();

        drop(near);
        let mut received = Vec::new();
        far.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, b"before");
    }

    #[tokio::test]
    async fn a_panic_is_a_fatal_error_and_the_first_error_is_kept() {
        let failure = Failure::new(true);
        assert_eq!(failure.catch_panic(|| 7), Some(7));
        assert_eq!(failure.catch_panic::<()>(|| panic!("on purpose")), None);

        failure.report(ErrorKind::Storage, "a later step failed", &io::Error::other("too"));
        assert_eq!(failure.wait().await.to_string(), "the member panicked: on purpose");
    }
}
