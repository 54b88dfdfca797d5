//! What is to be rewritten, in which order and how fast. No I/O.

use crate::read;
use crate::waste::Waste;
use drystone_backend::{Garbage, Table};
use drystone_delta::Report;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

#[cfg(test)]
mod tests;

/// Less garbage is not worth a flush and a rewrite.
const GARBAGE_BYTES_MIN: u64 = 8 << 20;
/// After a compaction, the whole store is rewritten if it has one deleted byte for so many live ones.
const LIVE_PER_WASTED_MAX: u64 = 2;
/// The same two limits for a defragmentation.
const DEFRAGMENTED_BYTES_MIN: u64 = 1 << 20;
const LIVE_PER_DEFRAGMENTED_MAX: u64 = 20;
/// A purge gives up when it has waited so long, in all, for views to be dropped.
const PATIENCE: Duration = Duration::from_secs(2);
/// A job makes no more pauses after this time.
const PACED_MAX: Duration = Duration::from_secs(60);
/// A job pauses only while it reads so many bytes for each that is written to the store. At least a
/// third of what it reads is garbage, so it frees space faster than writers take it.
const READ_PER_WRITTEN_MIN: u64 = 4;
/// Writers are slowed down when they have written this much during one job, and more than it frees.
const WRITTEN_BYTES_MAX: u64 = 256 << 20;
/// Further ranges of deleted records are joined with the last one.
const JOBS_MAX: usize = 16;

/// Sorts after all revisions.
const LAST_KEY: [u8; 1] = [u8::MAX];

#[derive(Default)]
pub(crate) struct Jobs {
    /// They take turns: the next one is in front.
    jobs: VecDeque<Job>,
    /// Waits until the jobs are done, because they reduce the waste.
    search: Option<Search>,
    /// Whether a defragmentation's search has left the queue, and not yet made its jobs.
    is_search_awaited: bool,
    is_merge_wanted: bool,
    /// Merges get every other turn.
    has_just_merged: bool,
    /// Numbers views and jobs, in the order of their creation.
    last_number: u64,
    views: BTreeSet<u64>,
    /// Set while a part of a purge is rewritten.
    offered: Option<Arc<Garbage>>,
    /// The same for records that no view can read.
    offered_hidden: Option<Arc<Garbage>>,
    pub(crate) defragment_error: Option<String>,
    /// The files that defragmentations have replaced. RocksDB deletes each on a thread of its own once nobody reads it.
    /// Until then, the erased values are still on the disk.
    pub(crate) replaced_files: Vec<String>,
    /// Whether a filter has taken a purge's garbage.
    is_dropping: bool,
    /// Bytes since the store was opened: of new records, and of records that jobs have read.
    written_bytes: u64,
    read_bytes: u64,
    /// Whether the thread has a task.
    is_working: bool,
    is_closing: bool,
}

/// A range of a column family that is to be rewritten.
struct Job {
    number: u64,
    kind: Kind,
    family: &'static str,
    /// The key to continue with, and the end.
    next: Vec<u8>,
    end: Vec<u8>,
    /// About what it frees, before compression.
    bytes: u64,
    /// Set by its first task.
    began: Option<Began>,
    priority: Priority,
}

enum Kind {
    /// The filter removes the garbage.
    Purge { garbage: Arc<Garbage>, patience: Duration, blocked_since: Option<Instant> },
    /// The records are deleted. RocksDB drops them if no older view exists.
    Deleted,
    /// Their deletes were deferred. The filter drops them if no older view exists.
    Hidden(Arc<Garbage>),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Background,
    /// A compaction waits for it.
    Hurried,
    /// A defragmentation waits for it.
    Defragmenting,
}

#[derive(Clone, Copy)]
struct Began {
    at: Instant,
    written_bytes: u64,
    read_bytes: u64,
}

/// A request to compare the whole store with its live bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Search {
    live_bytes: u64,
    /// [`Jobs::written_bytes`] at that moment.
    written_bytes: u64,
    pub(crate) is_defragmentation: bool,
}

impl Search {
    pub(crate) fn waste_bytes_min(self) -> u64 {
        if self.is_defragmentation {
            DEFRAGMENTED_BYTES_MIN.max(self.live_bytes / LIVE_PER_DEFRAGMENTED_MAX)
        } else {
            GARBAGE_BYTES_MIN.max(self.live_bytes / LIVE_PER_WASTED_MAX)
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Run(Task),
    Wait,
    WaitAtMost(Duration),
    Close,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Flush for the job with this number, then call [`Jobs::flushed`].
    Flush(u64),
    /// Then call [`Jobs::rewritten`].
    Rewrite(Part),
    /// Then call [`Jobs::searched`].
    Search(Search),
    /// Call [`Jobs::merged`] if it has merged something.
    Merge,
}

/// The rest of a job, of which the first files are to be rewritten.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) job: u64,
    pub(crate) family: &'static str,
    pub(crate) first: Vec<u8>,
    pub(crate) end: Vec<u8>,
}

impl Job {
    fn is_purge(&self) -> bool {
        matches!(self.kind, Kind::Purge { .. })
    }

    fn is_blocked(&self, views: &BTreeSet<u64>) -> bool {
        views.first().is_some_and(|oldest| self.is_purge() || *oldest < self.number)
    }
}

/// Requests.
impl Jobs {
    pub(crate) fn add_garbage(&mut self, garbage: Garbage) {
        if garbage.bytes() < GARBAGE_BYTES_MIN || garbage.start() >= garbage.end() {
            return;
        }
        let next = garbage.start().to_vec();
        let end = garbage.end().to_vec();
        let bytes = garbage.bytes();
        let kind = if garbage.is_deleted() {
            Kind::Deleted
        } else if self.is_purging() {
            // The caller deletes what is not purged.
            return;
        } else {
            Kind::Purge { garbage: Arc::new(garbage), patience: PATIENCE, blocked_since: None }
        };
        let mut job = self.new_job(kind, Table::Key.name(), next, end, bytes);
        // A job that has not begun can take a later number: it then waits for more views.
        let is_joinable = |other: &Job| {
            !other.is_purge() && other.began.is_none() && other.family == Table::Key.name()
        };
        if !job.is_purge()
            && self.jobs.len() >= JOBS_MAX
            && let Some(at) = self.jobs.iter().rposition(is_joinable)
            && let Some(other) = self.jobs.remove(at)
        {
            job.next = job.next.min(other.next);
            job.end = job.end.max(other.end);
            job.bytes = job.bytes.saturating_add(other.bytes);
            job.priority = other.priority;
        }
        self.jobs.push_back(job);
    }

    fn new_job(
        &mut self,
        kind: Kind,
        family: &'static str,
        next: Vec<u8>,
        end: Vec<u8>,
        bytes: u64,
    ) -> Job {
        self.last_number += 1;
        let priority = Priority::Background;
        Job { number: self.last_number, kind, family, next, end, bytes, began: None, priority }
    }

    pub(crate) fn add_search(&mut self, live_bytes: u64) {
        let is_defragmentation = self.search.is_some_and(|search| search.is_defragmentation);
        let written_bytes = self.written_bytes;
        self.search = Some(Search { live_bytes, written_bytes, is_defragmentation });
    }

    /// Finishes the jobs that exist, and then searches for what is left.
    pub(crate) fn add_defragmentation(&mut self, live_bytes: u64) {
        if !self.is_defragmenting() {
            self.defragment_error = None;
        }
        for job in &mut self.jobs {
            job.priority = Priority::Defragmenting;
        }
        let written_bytes = self.written_bytes;
        self.search = Some(Search { live_bytes, written_bytes, is_defragmentation: true });
    }

    pub(crate) fn add_merge(&mut self) {
        self.is_merge_wanted = true;
    }

    pub(crate) fn hurry_purge(&mut self) {
        for job in self.jobs.iter_mut().filter(|job| job.is_purge()) {
            job.priority = job.priority.max(Priority::Hurried);
        }
    }

    pub(crate) fn close(&mut self) {
        self.is_closing = true;
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing
    }

    pub(crate) fn is_purging(&self) -> bool {
        self.jobs.iter().any(Job::is_purge)
    }

    pub(crate) fn is_defragmenting(&self) -> bool {
        self.is_search_awaited
            || self.search.is_some_and(|search| search.is_defragmentation)
            || self.jobs.iter().any(|job| job.priority == Priority::Defragmenting)
    }
}

/// Views and compaction filters.
impl Jobs {
    pub(crate) fn add_view(&mut self) -> u64 {
        self.last_number += 1;
        self.views.insert(self.last_number);
        self.last_number
    }

    pub(crate) fn drop_view(&mut self, view: u64) {
        self.views.remove(&view);
    }

    pub(crate) fn has_views(&self) -> bool {
        !self.views.is_empty()
    }

    /// True while a filter removes records. No view may be taken then.
    pub(crate) fn is_dropping(&self) -> bool {
        self.is_dropping
    }

    /// What the filter of a manual compaction that begins now may drop.
    pub(crate) fn take_garbage(&mut self) -> Option<Arc<Garbage>> {
        if self.offered_hidden.is_some() || self.has_views() {
            return self.offered_hidden.clone();
        }
        let garbage = self.offered.clone()?;
        self.is_dropping = true;
        Some(garbage)
    }
}

/// Speed.
impl Jobs {
    pub(crate) fn count_written(&mut self, bytes: u64) {
        self.written_bytes += bytes;
    }

    pub(crate) fn count_read(&mut self, bytes: u64) {
        self.read_bytes += bytes;
    }

    /// Whether a search that has read so many bytes may pause.
    pub(crate) fn is_ahead(&self, search: Search, read_bytes: u64) -> bool {
        read_bytes >= (self.written_bytes - search.written_bytes) * READ_PER_WRITTEN_MIN
    }

    /// Whether a job must end soon. Then no compaction may pause, since RocksDB runs them all on one
    /// thread.
    pub(crate) fn is_urgent(&self, now: Instant) -> bool {
        let is_view_waiting = self.is_dropping && !self.views.is_empty();
        let is_job_urgent = |job: &Job| {
            let is_late = job.began.is_some_and(|began| {
                let written_bytes = self.written_bytes - began.written_bytes;
                now >= began.at + PACED_MAX
                    || self.read_bytes - began.read_bytes < written_bytes * READ_PER_WRITTEN_MIN
            });
            !job.is_blocked(&self.views) && (job.priority > Priority::Background || is_late)
        };
        self.is_closing
            || is_view_waiting
            || self.is_defragmenting() && self.views.is_empty()
            || self.jobs.iter().any(is_job_urgent)
    }

    /// Whether writers take space faster than a job frees it at full speed. A job that waits for a view
    /// does not count: a slow reader must not slow writers down.
    pub(crate) fn is_behind(&self) -> bool {
        let is_behind = |job: &Job| {
            let written_bytes = job.began.map_or(0, |it| self.written_bytes - it.written_bytes);
            job.family == Table::Key.name()
                && job.priority != Priority::Defragmenting
                && written_bytes > job.bytes.max(WRITTEN_BYTES_MAX)
        };
        self.jobs.iter().any(|job| !job.is_blocked(&self.views) && is_behind(job))
    }
}

/// The thread's side.
impl Jobs {
    pub(crate) fn next(&mut self, now: Instant) -> Next {
        let next = self.choose(now);
        self.is_working = matches!(next, Next::Run(_));
        next
    }

    pub(crate) fn is_working(&self) -> bool {
        self.is_working
    }

    fn choose(&mut self, now: Instant) -> Next {
        if self.is_closing {
            return Next::Close;
        }
        let patience = self.use_patience(now);
        let has_just_merged = std::mem::take(&mut self.has_just_merged);
        let ready = self.jobs.iter().position(|job| !job.is_blocked(&self.views));
        if self.is_merge_wanted && (ready.is_none() || !has_just_merged) {
            self.is_merge_wanted = false;
            return Next::Run(Task::Merge);
        }
        if let Some(search) = self.search.filter(|search| self.may_search(*search)) {
            self.search = None;
            self.is_search_awaited = search.is_defragmentation;
            return Next::Run(Task::Search(search));
        }
        match ready {
            Some(at) => Next::Run(self.take_turn(at, now)),
            None => patience.map_or(Next::Wait, Next::WaitAtMost),
        }
    }

    /// Ends a purge that has waited too long for views. Returns how much longer it waits.
    fn use_patience(&mut self, now: Instant) -> Option<Duration> {
        let at = self.jobs.iter().position(Job::is_purge)?;
        let is_blocked = self.jobs[at].is_blocked(&self.views);
        let Kind::Purge { patience, blocked_since, .. } = &mut self.jobs[at].kind else {
            return None;
        };
        if let Some(since) = blocked_since.take() {
            *patience = patience.saturating_sub(now - since);
        }
        if !is_blocked {
            return None;
        }
        if patience.is_zero() {
            self.jobs.remove(at);
            return None;
        }
        *blocked_since = Some(now);
        Some(*patience)
    }

    fn may_search(&self, search: Search) -> bool {
        if search.is_defragmentation {
            // Later jobs may never stop coming.
            self.jobs.iter().all(|job| job.priority != Priority::Defragmenting)
        } else {
            self.jobs.is_empty()
        }
    }

    /// The next task of a job, which moves to the back.
    fn take_turn(&mut self, at: usize, now: Instant) -> Task {
        let mut job = self.jobs.remove(at).expect("it was just found");
        // One flush after the collection has covered all its jobs.
        let needs_flush = job.began.is_none() && !matches!(job.kind, Kind::Hidden(_));
        let Self { written_bytes, read_bytes, .. } = *self;
        job.began.get_or_insert(Began { at: now, written_bytes, read_bytes });

        let task = if needs_flush {
            Task::Flush(job.number)
        } else {
            match &job.kind {
                Kind::Purge { garbage, .. } => self.offered = Some(garbage.clone()),
                Kind::Hidden(garbage) => self.offered_hidden = Some(garbage.clone()),
                Kind::Deleted => {}
            }
            let first = job.next.clone();
            Task::Rewrite(Part { job: job.number, family: job.family, first, end: job.end.clone() })
        };
        self.jobs.push_back(job);
        task
    }

    /// A store that cannot flush is poisoned, and nothing may be removed from it.
    pub(crate) fn flushed(&mut self, number: u64, has_succeeded: bool) {
        self.jobs.retain(|job| has_succeeded || job.number != number);
    }

    /// The job's files were rewritten up to and including `last`.
    pub(crate) fn rewritten(&mut self, number: u64, last: &[u8]) {
        self.offered = None;
        self.offered_hidden = None;
        self.is_dropping = false;
        for job in self.jobs.iter_mut().filter(|job| job.number == number) {
            job.next = read::after(last);
        }
        self.jobs.retain(|job| job.next < job.end);
    }

    /// Bytes of records that a search must not take for waste: the live ones, those that were written
    /// since the request, and those that other jobs will remove.
    pub(crate) fn accounted_bytes(&self, search: Search) -> u64 {
        let known = search.live_bytes + (self.written_bytes - search.written_bytes);
        let others = self.jobs.iter().filter(|job| job.family == Table::Key.name());
        others.fold(known, |sum, job| sum.saturating_add(job.bytes))
    }

    pub(crate) fn is_part_of_defragmentation(&self, number: u64) -> bool {
        self.jobs.iter().any(|job| job.number == number && job.priority == Priority::Defragmenting)
    }

    /// The records that a defragmentation expects the current part of this job to remove.
    pub(crate) fn garbage_to_erase(&self, number: u64) -> Option<Arc<Garbage>> {
        if self.is_part_of_defragmentation(number) { self.offered_hidden.clone() } else { None }
    }

    /// A search whose collection has just found so many bytes in the engine. With deltas, the size that readers
    /// see says nothing about that.
    pub(crate) fn measured(&self, search: Search, stored_bytes: u64) -> Search {
        Search { live_bytes: stored_bytes, written_bytes: self.written_bytes, ..search }
    }

    /// Repeats a search after the jobs that exist.
    pub(crate) fn postpone(&mut self, search: Search) {
        if std::mem::take(&mut self.is_search_awaited) {
            self.add_defragmentation(search.live_bytes);
        } else {
            self.add_search(search.live_bytes);
        }
    }

    pub(crate) fn search_failed(&mut self, search: Search, error: String) {
        self.is_search_awaited = false;
        if search.is_defragmentation {
            self.defragment_error = Some(error);
        }
    }

    /// The deletes of `report` must be durable.
    pub(crate) fn searched(
        &mut self,
        search: Search,
        mut found: Vec<Waste>,
        report: Option<Report>,
    ) {
        self.is_search_awaited = false;
        let everything = || Vec::new()..LAST_KEY.to_vec();
        let mut add = |kind, family, keys: Range<Vec<u8>>, bytes: u64| {
            // It reads the live records too, so it may take as long as writing these.
            let mut job =
                self.new_job(kind, family, keys.start, keys.end, bytes + search.live_bytes);
            if search.is_defragmentation {
                job.priority = Priority::Defragmenting;
            }
            self.jobs.push_back(job);
        };

        if let Some(Report { mut ranges, garbage, .. }) = report {
            // One rewrite removes both kinds of garbage.
            if found.extract_if(.., |waste| waste.family == Table::Key.name()).count() > 0 {
                ranges = vec![everything()];
            }
            let garbage = Arc::new(garbage);
            for keys in ranges {
                add(Kind::Hidden(garbage.clone()), Table::Key.name(), keys, 0);
            }
        }
        for Waste { family, bytes } in found {
            add(Kind::Deleted, family, everything(), bytes);
        }
    }

    /// There may be more to merge.
    pub(crate) fn merged(&mut self) {
        self.is_merge_wanted = true;
        self.has_just_merged = true;
    }
}
