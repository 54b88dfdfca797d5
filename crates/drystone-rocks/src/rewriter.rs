//! The thread that rewrites files: to remove garbage, to free the space of deleted records, and to merge
//! small files.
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

mod jobs;

use crate::engine::Engine;
use crate::merge::Merge;
use crate::waste::{Stored, Waste};
use crate::{flush, read};
use drystone_backend::{BackendError, Garbage, Reclaimer};
use jobs::{Jobs, Next, Part, Search, Task};
use rocksdb::{CompactOptions, DB};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Instant;

/// So many bytes of files are rewritten at a time, and the files that overlap them. The log's syncs
/// wait while the disk syncs the new files and discards the old ones.
const PART_BYTES: usize = 2 << 20;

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
    fn change(&self, change: impl FnOnce(&mut Jobs)) {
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

    /// `None` when the store closes.
    fn next_task(&self) -> Option<Task> {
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

/// Owns the thread. Dropping it ends the thread after the current part.
pub(crate) struct Rewriter {
    pub(crate) queue: Queue,
    thread: Option<JoinHandle<()>>,
}

impl Rewriter {
    pub(crate) fn start(db: Arc<Engine>, queue: Queue) -> Result<Self, BackendError> {
        let jobs = queue.clone();
        let thread = std::thread::Builder::new()
            .name("rewrite".to_owned())
            .spawn(move || run(&db, &jobs))
            .map_err(|error| BackendError::io("start the thread that rewrites files", error))?;
        Ok(Self { queue, thread: Some(thread) })
    }

    pub(crate) fn purge(&self, garbage: Garbage) {
        self.queue.change(|jobs| jobs.add_garbage(garbage));
    }

    pub(crate) fn merge_small_files(&self) {
        self.queue.change(Jobs::add_merge);
    }
}

impl Reclaimer for Rewriter {
    fn compacted(&self, live_bytes: u64) {
        self.queue.change(|jobs| jobs.add_search(live_bytes));
    }

    fn defragment(&self, live_bytes: u64) {
        self.queue.change(|jobs| jobs.add_defragmentation(live_bytes));
    }

    fn is_defragmenting(&self) -> bool {
        self.queue.lock().is_defragmenting()
    }

    fn hurry_purge(&self) {
        self.queue.lock().hurry_purge();
    }
}

impl Drop for Rewriter {
    fn drop(&mut self) {
        self.queue.change(Jobs::close);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// RocksDB counts a failed flush or compaction as a background error, which the next write finds.
fn run(db: &DB, queue: &Queue) {
    while let Some(task) = queue.next_task() {
        match task {
            Task::Flush(job) => {
                let is_flushed = flush::flush(db).is_ok();
                queue.change(|jobs| jobs.flushed(job, is_flushed));
            }
            Task::Rewrite(part) => {
                let last = rewrite(db, &part);
                queue.change(|jobs| jobs.rewritten(part.job, &last));
            }
            Task::Search(search) => {
                let found = find_waste(db, queue, search);
                queue.change(|jobs| jobs.searched(search, found));
            }
            Task::Merge => {
                // One at a time, so that other jobs get their turns.
                if Merge::find(db).is_some_and(|merge| merge.run(db)) {
                    queue.change(Jobs::merged);
                }
            }
        }
    }
}

/// Rewrites the next files of a job, and returns the last key that it has covered.
fn rewrite(db: &DB, part: &Part) -> Vec<u8> {
    let last = end_of_part(db, part);
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    db.compact_range_cf_opt(read::named(db, part.family), Some(&part.first), Some(&last), &options);
    last
}

/// The end of a file, or that of the job. It is chosen anew each time, because earlier parts and other
/// compactions merge files.
fn end_of_part(db: &DB, part: &Part) -> Vec<u8> {
    let files = db.live_files().unwrap_or_default().into_iter();
    let mut ends: Vec<_> = files
        .filter(|file| file.column_family_name == part.family)
        .filter_map(|file| Some((file.end_key?, file.size)))
        .filter(|(end, _)| (&part.first..&part.end).contains(&end))
        .collect();
    ends.sort_unstable();
    let mut bytes = 0;
    let last = ends.into_iter().find(|(_, size)| {
        bytes += size;
        bytes >= PART_BYTES
    });
    last.map_or_else(|| part.end.clone(), |(end, _)| end)
}

/// The column families that are worth rewriting as a whole.
fn find_waste(db: &DB, queue: &Queue, search: Search) -> Vec<Waste> {
    let find = || {
        // Measured first: a write in between then makes the waste look smaller, not larger.
        let stored = Stored::measure(db);
        let accounted_bytes = queue.lock().accounted_bytes(search);
        stored.above(accounted_bytes, search.waste_bytes_min())
    };
    // The memory tables make the first answer too large, and only a flush makes it exact.
    if find().is_empty() || flush::flush(db).is_err() {
        return Vec::new();
    }
    find()
}
