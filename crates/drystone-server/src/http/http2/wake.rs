//! The queue of a connection's calls that should be polled.

use drystone_http2::StreamId;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Wake, Waker};

/// Capacity that the queues of an idle connection keep.
const IDLE_CALLS: usize = 256;

#[derive(Default)]
struct Woken {
    streams: Vec<StreamId>,
    /// The connection's task, while it waits.
    task: Option<Waker>,
}

/// The queue. It has a call once for its start, and once for being woken.
#[derive(Default)]
pub(super) struct ReadyCalls {
    next: VecDeque<StreamId>,
    woken: Arc<Mutex<Woken>>,
}

impl ReadyCalls {
    pub(super) fn waker(&self, stream: StreamId) -> Arc<CallWaker> {
        Arc::new(CallWaker { stream, is_queued: AtomicBool::new(false), woken: self.woken.clone() })
    }

    pub(super) fn push(&mut self, stream: StreamId) {
        self.next.push_back(stream);
    }

    /// The next of the calls that were woken before the last [`ReadyCalls::resume`].
    pub(super) fn peek(&self) -> Option<StreamId> {
        self.next.front().copied()
    }

    pub(super) fn pop(&mut self) -> Option<StreamId> {
        if self.next.is_empty() {
            self.resume();
        }
        self.next.pop_front()
    }

    /// Takes the woken calls. Until [`ReadyCalls::suspend`], more of them do not wake the task.
    pub(super) fn resume(&mut self) {
        let mut woken = self.woken.lock();
        woken.task = None;
        if !woken.streams.is_empty() {
            self.next.extend(woken.streams.drain(..));
        }
    }

    /// Makes the next woken call wake `task`. False if a call is ready already.
    pub(super) fn suspend(&mut self, task: &Waker) -> bool {
        let mut woken = self.woken.lock();
        let is_idle = self.next.is_empty() && woken.streams.is_empty();
        if is_idle {
            woken.task = Some(task.clone());
            woken.streams.shrink_to(IDLE_CALLS);
            self.next.shrink_to(IDLE_CALLS);
        }
        is_idle
    }
}

/// Adds one call to the queue.
pub(super) struct CallWaker {
    stream: StreamId,
    is_queued: AtomicBool,
    woken: Arc<Mutex<Woken>>,
}

impl CallWaker {
    /// Must be called before the call is polled.
    pub(super) fn rearm(&self) {
        // A swap, so that the poll sees what a waker did that found the flag set.
        self.is_queued.swap(false, Ordering::AcqRel);
    }
}

impl Wake for CallWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_queued.swap(true, Ordering::AcqRel) {
            return;
        }
        let task = {
            let mut woken = self.woken.lock();
            woken.streams.push(self.stream);
            woken.task.take()
        };
        if let Some(task) = task {
            crate::wakeups::wake(task);
        }
    }
}
