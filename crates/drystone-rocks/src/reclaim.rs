//! The thread that collects garbage and rewrites files. [`crate::rewriter`] has its queue, and says why that is safe.

use crate::merge::Merge;
use crate::rewriter::Queue;
use crate::rewriter::jobs::{Jobs, Part, Search, Task};
use crate::store::RawStore;
use crate::waste::Stored;
use crate::{flush, read};
use drystone_backend::{Backend as _, BackendError, Garbage, Read as _, Reclaimer, Table};
use drystone_delta::{Collection, DeltaStore, Mode, Progress, Report};
use rocksdb::{CompactOptions, DB};
use std::collections::BTreeSet;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

/// So many bytes of files are rewritten at a time, and the files that overlap them. The log's syncs
/// wait while the disk syncs the new files and discards the old ones.
const PART_BYTES: usize = 2 << 20;
/// A collection reads so many bytes between two pauses, which takes about a millisecond.
const COLLECTION_STEP_BYTES: usize = 1 << 20;
const POLL: Duration = Duration::from_millis(10);
/// A rewrite skips the files that another compaction has just made, so an erasure may need several.
const ERASE_ATTEMPTS_MAX: usize = 5;

type Store = Arc<DeltaStore<RawStore>>;

/// Owns the thread. Dropping it ends the thread after the current part.
pub(crate) struct Rewriter {
    store: Store,
    thread: Option<JoinHandle<()>>,
}

impl Rewriter {
    pub(crate) fn start(store: Store) -> Result<Self, BackendError> {
        let shared = store.clone();
        let thread = std::thread::Builder::new()
            .name("rewrite".to_owned())
            .spawn(move || run(&shared))
            .map_err(|error| BackendError::io("start the file rewriting thread", error))?;
        Ok(Self { store, thread: Some(thread) })
    }

    /// Removes the records whose deletes were deferred. It does not wait for views, since the caller may hold one.
    pub(crate) fn erase_deferred(&self) -> Result<(), BackendError> {
        if self.defers_deletes() {
            self.defragment(0);
        }
        while self.is_defragmenting() && !self.queue().lock().has_views() {
            std::thread::sleep(POLL);
        }
        self.defragment_error()
            .map_or(Ok(()), |error| Err(crate::error::from_text("defragment", error)))
    }

    fn queue(&self) -> &Queue {
        &self.store.engine().pace.queue
    }
}

impl Reclaimer for Rewriter {
    fn compacted(&self, live_bytes: u64) {
        // Decided now, because later writes would count as deleted.
        if !self.defers_deletes() || self.store.is_collection_due(live_bytes) {
            self.queue().change(|jobs| jobs.add_search(live_bytes));
        }
    }

    fn defragment(&self, live_bytes: u64) {
        // This forgets the files of earlier runs whose callers gave up.
        self.is_defragmenting();
        self.queue().change(|jobs| jobs.add_defragmentation(live_bytes));
    }

    fn is_defragmenting(&self) -> bool {
        let jobs = self.queue().lock();
        if jobs.is_defragmenting() {
            return true;
        }
        let replaced = jobs.replaced_files.clone();
        drop(jobs);

        let dir = self.store.engine().db.path();
        let deleted = BTreeSet::from_iter(
            replaced.iter().filter(|it| !dir.join(it.trim_start_matches('/')).exists()),
        );
        self.queue().lock().replaced_files.retain(|name| !deleted.contains(name));
        deleted.len() < replaced.len()
    }

    fn defragment_error(&self) -> Option<String> {
        self.queue().lock().defragment_error.clone()
    }

    fn defers_deletes(&self) -> bool {
        self.store.is_enabled()
    }

    fn hurry_purge(&self) {
        self.queue().lock().hurry_purge();
    }
}

impl Drop for Rewriter {
    fn drop(&mut self) {
        self.queue().change(Jobs::close);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// RocksDB counts a failed flush or compaction as a background error, which the next write finds. A read that
/// finds corruption records it in the store.
fn run(store: &Store) {
    let engine = store.engine();
    let queue = &engine.pace.queue;
    // The files that a defragmentation may have replaced.
    let mut old_files = BTreeSet::new();
    while let Some(task) = queue.next_task() {
        match task {
            Task::Flush(job) => {
                let is_flushed = flush::flush(&engine.db).is_ok();
                queue.change(|jobs| jobs.flushed(job, is_flushed));
            }
            Task::Rewrite(part) => {
                let last = end_of_part(&engine.db, &part);
                let erased = queue.lock().garbage_to_erase(part.job);
                let is_defragmenting = queue.lock().is_part_of_defragmentation(part.job);
                if is_defragmenting {
                    old_files.extend(file_names(&engine.db));
                }

                if let Err(error) = rewrite(engine, &part, &last, erased.as_deref()) {
                    queue.lock().defragment_error = Some(error.to_string());
                }
                if is_defragmenting && read::after(&last) >= part.end {
                    let replaced = &std::mem::take(&mut old_files) - &file_names(&engine.db);
                    queue.lock().replaced_files.extend(replaced);
                }
                queue.change(|jobs| jobs.rewritten(part.job, &last));
            }
            Task::Search(search) => {
                if let Err(error) = find_garbage(store, search) {
                    queue.change(|jobs| jobs.search_failed(search, error.to_string()));
                }
            }
            Task::Merge => {
                // One at a time, so that other jobs get their turns.
                if Merge::find(&engine.db).is_some_and(|merge| merge.run(&engine.db)) {
                    queue.change(Jobs::merged);
                }
            }
        }
    }
}

/// Rewrites the files of a job up to `last`, and verifies that they no longer have the `erased` records.
fn rewrite(
    engine: &RawStore,
    part: &Part,
    last: &[u8],
    erased: Option<&Garbage>,
) -> Result<(), BackendError> {
    let family = read::named(&engine.db, part.family);
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);

    for _ in 0..ERASE_ATTEMPTS_MAX {
        engine.db.compact_range_cf_opt(family, Some(&part.first), Some(last), &options);

        let Some(erased) = erased else { return Ok(()) };
        let mut is_clean = true;
        engine.scan(
            Table::Key,
            (Bound::Included(&part.first), Bound::Included(last)),
            &mut |key, _| {
                is_clean &= !erased.contains(key);
                ControlFlow::Continue(())
            },
        )?;
        if is_clean {
            return Ok(());
        }
    }
    Err(BackendError::io(
        "erase deleted records",
        "a rewritten file still contains deleted records",
    ))
}

fn file_names(db: &DB) -> BTreeSet<String> {
    db.live_files().unwrap_or_default().into_iter().map(|file| file.name).collect()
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

/// Adds jobs for the files and the column families that are worth rewriting.
fn find_garbage(store: &Store, mut search: Search) -> Result<(), BackendError> {
    let engine = store.engine();
    let queue = &engine.pace.queue;

    let mut report = None;
    if store.is_enabled() {
        let Some(found) = collect(store, search)? else {
            queue.change(|jobs| jobs.postpone(search));
            return Ok(());
        };
        search = queue.lock().measured(search, found.stored_bytes);
        report = Some(found).filter(|found| !found.ranges.is_empty());
    }

    let find_waste = || {
        // Measured first: a write in between then makes the waste look smaller, not larger.
        let stored = Stored::measure(&engine.db);
        let accounted_bytes = queue.lock().accounted_bytes(search);
        let mut found = stored.above(accounted_bytes, search.waste_bytes_min());
        if search.is_defragmentation {
            stored.add_traces(&mut found, report.is_some());
        }
        found
    };

    // Only a flush makes the measurement exact. It also makes the report's deletes durable.
    let mut waste = Vec::new();
    if search.is_defragmentation || report.is_some() || !find_waste().is_empty() {
        flush::flush(&engine.db)
            .map_err(|error| crate::error::from_text("flush", error.to_string()))?;
        waste = find_waste();
    }
    queue.change(|jobs| jobs.searched(search, waste, report));
    Ok(())
}

/// `None` if the store closes, or if this thread must first finish a purge from before the upgrade.
fn collect(store: &Store, search: Search) -> Result<Option<Report>, BackendError> {
    let engine = store.engine();
    let files = engine.db.live_files().unwrap_or_default().into_iter();
    let ends = files
        .filter(|file| file.column_family_name == Table::Key.name())
        .filter_map(|file| file.end_key);
    let mode = if search.is_defragmentation { Mode::Erase } else { Mode::Reclaim };

    let mut collection = Collection::begin(store.clone(), mode, ends.collect());
    let mut read_bytes = 0;
    while !store.is_purging() && !engine.pace.queue.lock().is_closing() {
        match collection.step(COLLECTION_STEP_BYTES)? {
            Progress::Done(report) => return Ok(Some(report)),
            Progress::Blocked => std::thread::sleep(POLL),
            Progress::More => {
                read_bytes += COLLECTION_STEP_BYTES as u64;
                if engine.pace.queue.lock().is_ahead(search, read_bytes) {
                    engine.pace.pause();
                }
            }
        }
    }
    Ok(None)
}
