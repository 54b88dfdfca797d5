//! The bounded queue between the member, which never waits, and a network task.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

/// A sender does not spend its time on encoding and encrypting a larger message.
const DIRECT_BYTES_MAX: usize = 64 << 10;

/// The size of a queued item.
pub(crate) trait Weigh {
    /// Approximate memory of this item in bytes.
    fn weight(&self) -> usize;
}

/// Bounds of one queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) items_max: usize,
    pub(crate) bytes_max: usize,
}

/// Why an item was refused; it is returned.
#[derive(Debug)]
pub(crate) enum Refused<T> {
    /// The queue has no reader.
    Detached(T),
    /// A bound is reached.
    Full,
}

/// Identifies the current reader of a queue. A later one invalidates it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket(u64);

/// A first-in, first-out queue with one reader at a time. Locked only while items are added or
/// removed.
#[derive(Debug)]
pub(crate) struct Outbox<T> {
    bounds: Bounds,
    inner: Mutex<Inner<T>>,
}

#[derive(Debug)]
struct Inner<T> {
    queue: VecDeque<T>,
    bytes: usize,
    reader: Option<Ticket>,
    tickets: u64,
    closed: bool,
    waker: Option<Waker>,
}

impl<T> Inner<T> {
    fn clear(&mut self) -> usize {
        let lost = self.queue.len();
        // Free the memory of a queue that was long.
        self.queue = VecDeque::new();
        self.bytes = 0;
        lost
    }
}

impl<T: Weigh> Outbox<T> {
    pub(crate) fn new(bounds: Bounds) -> Self {
        let inner = Inner {
            queue: VecDeque::new(),
            bytes: 0,
            reader: None,
            tickets: 0,
            closed: false,
            waker: None,
        };
        Self { bounds, inner: Mutex::new(inner) }
    }

    /// Appends an item, unless there is no reader or a bound is reached. An empty queue accepts an
    /// item of any size, so that a large message is not blocked forever.
    pub(crate) fn push(&self, item: T) -> Result<(), Refused<T>> {
        let weight = item.weight();
        let waker = {
            let mut inner = self.inner.lock();
            if inner.reader.is_none() || inner.closed {
                return Err(Refused::Detached(item));
            }
            let bytes = inner.bytes.saturating_add(weight);
            let full = inner.queue.len() >= self.bounds.items_max || bytes > self.bounds.bytes_max;
            if full && !inner.queue.is_empty() {
                return Err(Refused::Full);
            }
            inner.bytes = bytes;
            inner.queue.push_back(item);
            inner.waker.take()
        };
        match waker {
            Some(waker) if weight <= DIRECT_BYTES_MAX => crate::direct::wake(waker),
            Some(waker) => waker.wake(),
            None => {}
        }
        Ok(())
    }

    /// Lets `merge` add an item to the last queued one that `is_alike` accepts, if the two together stay
    /// within `merged_bytes_max`. Returns the item if that is not done.
    pub(crate) fn merge(
        &self,
        item: T,
        merged_bytes_max: usize,
        is_alike: impl Fn(&T) -> bool,
        merge: impl FnOnce(&mut T, T) -> Option<T>,
    ) -> Option<T> {
        let inner = &mut *self.inner.lock();
        let Some(queued) = inner.queue.iter_mut().rfind(|queued| is_alike(queued)) else {
            return Some(item);
        };
        let before = queued.weight();
        let added = item.weight();
        if before + added > merged_bytes_max || inner.bytes + added > self.bounds.bytes_max {
            return Some(item);
        }
        let rest = merge(queued, item);
        inner.bytes = inner.bytes - before + queued.weight();
        rest
    }

    /// Makes the caller the only reader. The former one is ended, and its queued items are dropped:
    /// returns their number.
    pub(crate) fn attach(&self) -> (Ticket, usize) {
        let mut inner = self.inner.lock();
        inner.tickets += 1;
        let ticket = Ticket(inner.tickets);
        inner.reader = Some(ticket);
        let lost = inner.clear();
        if let Some(waker) = inner.waker.take() {
            waker.wake();
        }
        (ticket, lost)
    }

    /// Releases the queue. `None` if another reader had replaced this one, else the number of items
    /// that are dropped.
    pub(crate) fn detach(&self, ticket: Ticket) -> Option<usize> {
        let mut inner = self.inner.lock();
        if inner.reader != Some(ticket) {
            return None;
        }
        inner.reader = None;
        inner.waker = None;
        Some(inner.clear())
    }

    /// Refuses all further items and ends the reader.
    pub(crate) fn close(&self) {
        let mut inner = self.inner.lock();
        inner.closed = true;
        inner.clear();
        if let Some(waker) = inner.waker.take() {
            waker.wake();
        }
    }

    /// Whether there is a reader.
    pub(crate) fn is_attached(&self) -> bool {
        let inner = self.inner.lock();
        inner.reader.is_some() && !inner.closed
    }

    /// Moves items to `out` until `bytes` are reached, at least one. Ready with `false` when the
    /// reader was replaced; pending when the queue is empty.
    pub(crate) fn poll_take(
        &self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        bytes: usize,
        out: &mut Vec<T>,
    ) -> Poll<bool> {
        let mut inner = self.inner.lock();
        if inner.closed || inner.reader != Some(ticket) {
            return Poll::Ready(false);
        }
        if inner.queue.is_empty() {
            inner.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let mut taken = 0;
        while taken < bytes {
            let Some(item) = inner.queue.pop_front() else { break };
            taken = taken.saturating_add(item.weight().max(1));
            inner.bytes = inner.bytes.saturating_sub(item.weight());
            out.push(item);
        }
        Poll::Ready(true)
    }
}

#[cfg(test)]
mod tests;
