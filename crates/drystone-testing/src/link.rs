//! A member's link to its peers. While it is cut, data waits and no connection is reset.

use drystone_server::{PeerStream, WrapStream};
use parking_lot::Mutex;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// While it is cut, it has the tasks that wait.
#[derive(Clone, Debug, Default)]
pub(crate) struct Link(Arc<Mutex<Option<Vec<Waker>>>>);

impl Link {
    pub(crate) fn cut(&self) {
        self.0.lock().get_or_insert_default();
    }

    pub(crate) fn restore(&self) {
        let waiting = self.0.lock().take();
        waiting.into_iter().flatten().for_each(Waker::wake);
    }

    pub(crate) fn is_cut(&self) -> bool {
        self.0.lock().is_some()
    }

    pub(crate) fn wrap(&self) -> WrapStream {
        let link = self.clone();
        Arc::new(move |stream| Box::new(Linked { stream, link: link.clone() }))
    }

    fn poll_up(&self, context: &Context<'_>) -> Poll<()> {
        let Some(waiting) = &mut *self.0.lock() else { return Poll::Ready(()) };
        if !waiting.iter().any(|it| it.will_wake(context.waker())) {
            waiting.push(context.waker().clone());
        }
        Poll::Pending
    }
}

struct Linked {
    stream: Box<dyn PeerStream>,
    link: Link,
}

impl AsyncRead for Linked {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.link.poll_up(context));
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Linked {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.link.poll_up(context));
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
