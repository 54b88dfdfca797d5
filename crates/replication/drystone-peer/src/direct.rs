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
    /// Whether this thread is polling a connection instead of its task.
    static IS_SENDER: Cell<bool> = const { Cell::new(false) };
}

/// Runs `send`, and then writes what it has given to [`Transport::send`](crate::Transport::send) on this
/// thread, as far as the sockets take it without waiting. The caller must hold no lock that its
/// [`Inbox`](crate::Inbox) needs.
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

/// Whether the caller runs within [`poll_here`], on a thread that has other work to return to.
#[must_use]
pub fn is_polled_by_sender() -> bool {
    IS_SENDER.get()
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

    /// False if the task has to run.
    fn poll_as_sender(self: &Arc<Self>) -> bool {
        // First, because the future is dropped here if its task has ended meanwhile.
        let _context = self.runtime.enter();
        let Some(future) = self.future.upgrade() else { return false };
        let Some(mut future) = future.try_lock() else { return false };

        let was_sender = IS_SENDER.replace(true);
        let is_pending = self.poll(&mut future).is_pending();
        IS_SENDER.set(was_sender);
        is_pending
    }
}

impl<T: Send + 'static> Wake for Connection<T> {
    fn wake(self: Arc<Self>) {
        if !POLLS.take() || !self.poll_as_sender() {
            self.task.wake();
        }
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
    async fn a_connection_can_leave_work_to_its_task() {
        let (polls, mut polled) = tokio::sync::mpsc::unbounded_channel();
        let connection = move |cx: &mut Context<'_>| {
            polls.send((cx.waker().clone(), is_polled_by_sender())).unwrap();
            if is_polled_by_sender() {
                cx.waker().wake_by_ref();
            }
            Poll::<()>::Pending
        };
        tokio::spawn(shared_connection(Box::pin(std::future::poll_fn(connection))));
        poll_here(polled.recv().await.unwrap().0);
        assert!(polled.try_recv().unwrap().1 && polled.is_empty());
        assert!(!polled.recv().await.unwrap().1);
    }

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
