//! The queue of the thread that rewrites files ([`crate::reclaim`]): to remove garbage, to free the space of
//! deleted records, and to merge small files.
//!
//! A *purge* removes records through the compaction filter. Deletes would go through the memory tables,
//! and each flushed file would then reach from the oldest revision to the newest. RocksDB would rewrite
//! the same records again and again. This is why a purge is safe:
//!
//! * Rewritten files are durable at once, so it first flushes the batches that made the garbage.
//! * A compaction filter ignores snapshots, but a view must not change. So files are rewritten a few at
//!   a time, and the filter gets the garbage only while there is no view. A new view waits until those few
//!   are done.
//! * The filter cannot tell one manual compaction from another, so this thread runs them all, in turn.
//!
//! A purge gives up when views stay for long, and the caller deletes the rest. Freeing the space of deleted
//! records changes no read, and never gives up.
//!
//! With deferred deletes there are no purges. The filter then drops records that the delta layer already hides, so
//! it only waits for the views that are older than those deletes.

pub(crate) mod jobs;

use drystone_backend::Garbage;
use jobs::{Jobs, Next, Task};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// The jobs, shared by the store, its views, the compaction filters and the thread.
#[derive(Clone, Default)]
pub(crate) struct Queue(Arc<(Mutex<Jobs>, Condvar)>);

/// No records are purged while this exists.
pub(crate) struct Hold {
    queue: Queue,
    view: u64,
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.queue.change(|jobs| jobs.drop_view(self.view));
    }
}

impl Queue {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Jobs> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A change that the thread or a new view may be waiting for.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Jobs)) {
        change(&mut self.lock());
        self.0.1.notify_all();
    }

    /// Waits for the part that is being purged, if any.
    pub(crate) fn hold(&self) -> Hold {
        let mut jobs = self.lock();
        let view = jobs.add_view();
        drop(self.0.1.wait_while(jobs, |jobs| jobs.is_dropping()));
        Hold { queue: self.clone(), view }
    }

    pub(crate) fn purge(&self, garbage: Garbage) {
        self.change(|jobs| jobs.add_garbage(garbage));
    }

    pub(crate) fn merge_small_files(&self) {
        self.change(Jobs::add_merge);
    }

    /// `None` when the store closes.
    pub(crate) fn next_task(&self) -> Option<Task> {
        let mut jobs = self.lock();
        loop {
            jobs = match jobs.next(Instant::now()) {
                Next::Run(task) => return Some(task),
                Next::Close => return None,
                Next::Wait => self.0.1.wait(jobs).unwrap_or_else(PoisonError::into_inner),
                Next::WaitAtMost(time) => {
                    self.0.1.wait_timeout(jobs, time).unwrap_or_else(PoisonError::into_inner).0
                }
            };
        }
    }
}
