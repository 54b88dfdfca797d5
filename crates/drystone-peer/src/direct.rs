//! Lets the thread that sends a message write it to the socket.
//!
//! Waking the connection's task on another thread costs more than the write. So a connection is a
//! future that both its task and a sender may poll.

use futures::future::{BoxFuture, MaybeDone, maybe_done};
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker, ready};
use tokio::runtime::Handle;

thread_local! {
    /// During [`write_directly`], the readers of the queues that got messages.
    static READERS: RefCell<Option<Vec<Waker>>> = const { RefCell::new(None) };
    /// Whether the connection that is woken next is polled at once.
    static POLLS: Cell<bool> = const { Cell::new(false) };
}

/// Runs `send`, and then writes what it has given to [`Transport::send`](crate::Transport::send) on this
/// thread, as far as the sockets take it without waiting. The caller must hold no lock that its
/// [`Handler`](crate::Handler) needs.
pub fn write_directly(send: impl FnOnce()) {
    if READERS.with_borrow(Option::is_some) {
        return send();
    }
    READERS.set(Some(Vec::new()));
    send();
    READERS.take().into_iter().flatten().for_each(poll_here);
}

/// Polls the connection of this waker on this thread, if it is a [`shared_connection`] that no other thread is polling.
/// Otherwise wakes its task.
pub fn poll_here(connection: Waker) {
    POLLS.set(true);
    connection.wake();
    POLLS.set(false);
}

/// Wakes the reader of a queue.
pub(crate) fn wake(reader: Waker) {
    READERS.with_borrow_mut(|readers| match readers {
        Some(readers) => readers.push(reader),
        None => reader.wake(),
    });
}

struct Connection<T> {
    /// Ends with its task.
    future: Weak<Mutex<MaybeDone<BoxFuture<'static, T>>>>,
    task: AtomicWaker,
    runtime: Handle,
}

impl<T: Send + 'static> Connection<T> {
    fn poll(self: &Arc<Self>, future: &mut MaybeDone<BoxFuture<'static, T>>) -> Poll<()> {
        if matches!(future, MaybeDone::Gone) {
            return Poll::Ready(());
        }
        Pin::new(future).poll(&mut Context::from_waker(&Waker::from(self.clone())))
    }
}

impl<T: Send + 'static> Wake for Connection<T> {
    fn wake(self: Arc<Self>) {
        if POLLS.take()
            && let Some(future) = self.future.upgrade()
            && let Some(mut future) = future.try_lock()
        {
            let _context = self.runtime.enter();
            if self.poll(&mut future).is_pending() {
                return;
            }
        }
        self.task.wake();
    }
}

/// Runs a connection that [`poll_here`] may poll too.
pub async fn shared_connection<T: Send + 'static>(future: BoxFuture<'static, T>) -> T {
    let future = Arc::new(Mutex::new(maybe_done(future)));
    let connection = Arc::new(Connection {
        future: Arc::downgrade(&future),
        task: AtomicWaker::new(),
        runtime: Handle::current(),
    });

    std::future::poll_fn(|cx| {
        connection.task.register(cx.waker());
        let mut future = future.lock();
        ready!(connection.poll(&mut future));
        Poll::Ready(Pin::new(&mut *future).take_output().expect("only the task takes the output"))
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_sender_polls_only_when_it_asks_to_and_the_task_learns_of_the_end() {
        let (polls, mut wakers) = tokio::sync::mpsc::unbounded_channel();
        let connection = move |cx: &mut Context<'_>| {
            polls.send(cx.waker().clone()).map_or(Poll::Ready(()), |()| Poll::Pending)
        };
        let task = tokio::spawn(shared_connection(Box::pin(std::future::poll_fn(connection))));
        wake(wakers.recv().await.unwrap());
        assert!(wakers.is_empty());
        let reader = wakers.recv().await.unwrap();
        write_directly(|| {
            write_directly(|| wake(reader));
            assert!(wakers.is_empty());
        });
        let reader = wakers.try_recv().unwrap();
        drop(wakers);
        write_directly(|| wake(reader));
        task.await.unwrap();
    }
}
