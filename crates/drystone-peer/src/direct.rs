//! Lets the thread that sends a message write it to the socket.
//!
//! Waking the connection's task on another thread costs more than the write. So a connection is a
//! future that both its task and a sender may poll.

use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use std::cell::{Cell, RefCell};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};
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
    for reader in READERS.take().into_iter().flatten() {
        POLLS.set(true);
        reader.wake();
        POLLS.set(false);
    }
}

/// Wakes the reader of a queue.
pub(crate) fn wake(reader: Waker) {
    READERS.with_borrow_mut(|readers| match readers {
        Some(readers) => readers.push(reader),
        None => reader.wake(),
    });
}

struct Connection {
    /// Ends with its task. `None` when it has ended by itself.
    future: Weak<Mutex<Option<BoxFuture<'static, ()>>>>,
    task: AtomicWaker,
    runtime: Handle,
}

impl Connection {
    fn poll(self: &Arc<Self>, future: &mut Option<BoxFuture<'static, ()>>) -> Poll<()> {
        let waker = Waker::from(self.clone());
        future.take_if(|it| it.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());
        if future.is_some() { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl Wake for Connection {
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

/// Runs a connection that [`write_directly`] may poll too.
pub(crate) async fn run(future: BoxFuture<'static, ()>) {
    let future = Arc::new(Mutex::new(Some(future)));
    let connection = Arc::new(Connection {
        future: Arc::downgrade(&future),
        task: AtomicWaker::new(),
        runtime: Handle::current(),
    });
    std::future::poll_fn(|cx| {
        connection.task.register(cx.waker());
        connection.poll(&mut future.lock())
    })
    .await;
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
        let task = tokio::spawn(run(Box::pin(std::future::poll_fn(connection))));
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
