//! Removes garbage by rewriting its files through the compaction filter.
//!
//! Deletes would go through the memory tables, and each flushed file would then reach from the oldest
//! revision to the newest. RocksDB would rewrite the same records again and again.
//!
//! A compaction filter ignores snapshots, but a view must not change. So files are rewritten a few at
//! a time, and only while there is no view. A new view waits until those few are done.

use crate::merge::Merge;
use crate::{flush, read};
use drystone_backend::{Garbage, Table};
use rocksdb::{CompactOptions, DB};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Less garbage is not worth a flush and a rewrite.
const GARBAGE_BYTES_MIN: u64 = 8 << 20;
/// So many bytes of files are rewritten at a time, and the files that overlap them. The log's syncs
/// wait while the disk syncs the new files and discards the old ones.
const PART_BYTES: usize = 2 << 20;
/// A purge ends early when it has waited so long, in all, for views to be dropped.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// A purge makes no more pauses after this time, so that it keeps up with any rate of writes.
const PACED_MAX: Duration = Duration::from_secs(60);

#[derive(Default)]
struct State {
    /// Set while a part is rewritten, with the time at which the purge began.
    garbage: Option<(Arc<Garbage>, Instant)>,
    /// Whether a filter has been given that garbage.
    is_dropping: bool,
    /// The number of [`Hold`]s.
    holds: usize,
    is_merging: bool,
    is_closing: bool,
}

/// Keeps purges and views apart. Shared with the compaction filters.
#[derive(Clone, Default)]
pub(crate) struct Gate(Arc<(Mutex<State>, Condvar)>);

/// No records are purged while this exists.
pub(crate) struct Hold(Gate);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.change(|state| state.holds -= 1);
    }
}

impl Gate {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.lock());
        self.0.1.notify_all();
    }

    /// Waits for the part that is being purged, if any.
    pub(crate) fn hold(&self) -> Hold {
        let mut state = self.lock();
        state.holds += 1;
        drop(self.0.1.wait_while(state, |state| state.is_dropping));
        Hold(self.clone())
    }

    /// What the filter of a manual compaction that begins now may drop.
    pub(crate) fn garbage(&self) -> Option<Arc<Garbage>> {
        let mut state = self.lock();
        let (garbage, _) = state.garbage.clone().filter(|_| state.holds == 0)?;
        state.is_dropping = true;
        Some(garbage)
    }

    /// Whether the purge must end soon. Then no compaction may pause, since RocksDB runs them all
    /// on one thread.
    pub(crate) fn is_urgent(&self) -> bool {
        let state = self.lock();
        let Some((_, began)) = &state.garbage else { return false };
        state.holds > 0 || state.is_closing || began.elapsed() >= PACED_MAX
    }

    /// Waits until nothing is held, and takes that time from `patience`. False if the purge is to end.
    fn await_turn(&self, patience: &mut Duration) -> bool {
        let began = Instant::now();
        let is_held = |state: &mut State| state.holds > 0 && !state.is_closing;
        let waited = self.0.1.wait_timeout_while(self.lock(), *patience, is_held);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        *patience = patience.saturating_sub(began.elapsed());
        state.holds == 0 && !state.is_closing
    }
}

/// Runs one purge or merge at a time, because the filter cannot tell their compactions apart. Dropping
/// it ends them after the current part.
pub(crate) struct Purger {
    pub(crate) gate: Gate,
    threads: Mutex<Threads>,
}

#[derive(Default)]
struct Threads {
    purge: Option<JoinHandle<()>>,
    merge: Option<JoinHandle<()>>,
}

impl Purger {
    pub(crate) fn new(gate: Gate) -> Self {
        Self { gate, threads: Mutex::default() }
    }

    fn threads(&self) -> MutexGuard<'_, Threads> {
        self.threads.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn start(&self, db: &Arc<DB>, garbage: Garbage) {
        let mut threads = self.threads();
        if garbage.bytes() < GARBAGE_BYTES_MIN || is_running(threads.purge.as_ref()) {
            return;
        }
        let (db, gate) = (db.clone(), self.gate.clone());
        threads.purge = spawn("purge", move || {
            drop(gate.0.1.wait_while(gate.lock(), |state| state.is_merging));
            purge(&db, &gate, &Arc::new(garbage));
        });
    }

    pub(crate) fn merge_small_files(&self, db: &Arc<DB>) {
        let mut threads = self.threads();
        if is_running(threads.purge.as_ref()) || is_running(threads.merge.as_ref()) {
            return;
        }
        let (db, gate) = (db.clone(), self.gate.clone());
        // Held until the flag is set, so that the thread cannot clear it before.
        let mut state = self.gate.lock();
        threads.merge = spawn("merge", move || {
            let merges = Merge::find(&db).into_iter();
            merges.take_while(|_| !gate.lock().is_closing).for_each(|merge| merge.run(&db));
            gate.change(|state| state.is_merging = false);
        });
        state.is_merging = threads.merge.is_some();
    }

    pub(crate) fn is_running(&self) -> bool {
        is_running(self.threads().purge.as_ref())
    }
}

/// Without a thread nothing is purged or merged, which is allowed.
fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Option<JoinHandle<()>> {
    std::thread::Builder::new().name(name.to_owned()).spawn(work).ok()
}

fn is_running(thread: Option<&JoinHandle<()>>) -> bool {
    thread.is_some_and(|thread| !thread.is_finished())
}

impl Drop for Purger {
    fn drop(&mut self) {
        self.gate.change(|state| state.is_closing = true);
        let Threads { purge, merge } = std::mem::take(&mut *self.threads());
        for thread in purge.into_iter().chain(merge) {
            let _ = thread.join();
        }
    }
}

/// RocksDB counts a failed flush or compaction as a background error, which the next write finds.
fn purge(db: &DB, gate: &Gate, garbage: &Arc<Garbage>) {
    // Rewritten files are durable at once. So the batches that made the garbage must be durable first.
    if flush::flush(db).is_err() {
        return;
    }
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    let (began, mut patience) = (Instant::now(), WAIT_MAX);
    let mut first = garbage.start().to_vec();
    while first.as_slice() < garbage.end() && gate.await_turn(&mut patience) {
        let last = end_of_part(db, &first, garbage);
        gate.change(|state| state.garbage = Some((garbage.clone(), began)));
        let family = read::column_family(db, Table::Key);
        db.compact_range_cf_opt(family, Some(&first), Some(&last), &options);
        gate.change(|state| (state.garbage, state.is_dropping) = (None, false));
        first = read::after(&last);
    }
}

/// The last key of the part that begins at `first`: the end of a file, or that of the garbage. It is
/// chosen anew each time, because earlier parts and other compactions merge files.
fn end_of_part(db: &DB, first: &[u8], garbage: &Garbage) -> Vec<u8> {
    let files = db.live_files().unwrap_or_default().into_iter();
    let mut ends: Vec<_> = files
        .filter(|file| file.column_family_name == Table::Key.name())
        .filter_map(|file| Some((file.end_key?, file.size)))
        .filter(|(end, _)| (first..garbage.end()).contains(&end.as_slice()))
        .collect();
    ends.sort_unstable();
    let mut bytes = 0;
    let last = ends.into_iter().find(|(_, size)| {
        bytes += size;
        bytes >= PART_BYTES
    });
    last.map_or_else(|| garbage.end().to_vec(), |(end, _)| end)
}
