//! Divides RocksDB's compactions into short steps while the store is written.
//!
//! At full speed a compaction occupies a processor and the log's disk for hundreds of milliseconds.
//! A slow one also has less to do, because it merges more flushed files at a time. RocksDB's own rate
//! limiter would slow flushes down too, so this is a compaction filter. It drops nothing but the
//! garbage of a purge.

use crate::rewriter::Queue;
use drystone_backend::Garbage;
use rocksdb::compaction_filter::{CompactionFilter, Decision};
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};
use std::ffi::CStr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A compaction pauses after each so many bytes that it keeps, which makes at most 4 MiB a second.
const STEP_BYTES: usize = 8 << 10;
const PAUSE: Duration = Duration::from_millis(2);
/// So many dropped bytes count as one that is kept: they are neither compressed nor written.
const DROPPED_PER_KEPT: usize = 8;
/// How often the writer looks at the backlog. Pauses end when it has not looked for twice as long.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// With this backlog there are no pauses. RocksDB slows writers down from 20 flushed files on.
const FLUSHED_FILES_MAX: u64 = 8;
const BACKLOG_BYTES_MAX: u64 = 1 << 30;

/// What waits to be compacted.
pub(crate) struct Backlog {
    pub(crate) flushed_files: u64,
    pub(crate) bytes: u64,
}

#[derive(Clone, Copy)]
struct Check {
    at: Instant,
    is_behind: bool,
}

/// Shared by the writer and the compactions.
#[derive(Clone, Default)]
pub(crate) struct CompactionThrottle {
    check: Arc<Mutex<Option<Check>>>,
    pub(crate) queue: Queue,
    keeps_all: bool,
}

impl CompactionThrottle {
    /// The same pauses for the summaries. Their keys are revisions too, but never garbage.
    pub(crate) fn keeping_all(&self) -> Self {
        Self { keeps_all: true, ..self.clone() }
    }

    /// Records a write.
    pub(crate) fn wrote(&self, now: Instant, backlog: impl FnOnce() -> Backlog) {
        if self.last_check().is_none_or(|check| now >= check.at + CHECK_INTERVAL) {
            let Backlog { flushed_files, bytes } = backlog();
            let is_behind = flushed_files >= FLUSHED_FILES_MAX || bytes >= BACKLOG_BYTES_MAX;
            *self.check.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(Check { at: now, is_behind });
        }
    }

    /// Ends one step of background work.
    pub(crate) fn pause(&self) {
        if self.should_pause(Instant::now()) {
            std::thread::sleep(PAUSE);
        }
    }

    fn should_pause(&self, now: Instant) -> bool {
        self.last_check()
            .is_some_and(|check| !check.is_behind && now < check.at + 2 * CHECK_INTERVAL)
            && !self.queue.lock().is_urgent(now)
    }

    fn last_check(&self) -> Option<Check> {
        *self.check.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CompactionFilterFactory for CompactionThrottle {
    type Filter = PacedCompaction;

    fn create(&mut self, context: CompactionFilterContext) -> PacedCompaction {
        let is_manual = context.is_manual_compaction;
        let purges = is_manual && !self.keeps_all;
        let garbage = if purges { self.queue.lock().take_garbage() } else { None };
        // Somebody waits for a manual compaction that is not the rewriter's.
        let is_awaited = is_manual && !self.queue.lock().is_working();
        let pace = if is_awaited { CompactionThrottle::default() } else { self.clone() };
        PacedCompaction { pace, garbage, is_manual, step_bytes: 0, read_bytes: 0 }
    }

    fn name(&self) -> &CStr {
        c"pace"
    }
}

pub(crate) struct PacedCompaction {
    pace: CompactionThrottle,
    garbage: Option<Arc<Garbage>>,
    /// Whether it is a job of the rewriter.
    is_manual: bool,
    /// The work of the current step, and all that it has read.
    step_bytes: usize,
    read_bytes: u64,
}

impl PacedCompaction {
    fn end_step(&mut self) {
        self.step_bytes = 0;
        let read_bytes = std::mem::take(&mut self.read_bytes);
        if self.is_manual {
            self.pace.queue.lock().count_read(read_bytes);
        }
        self.pace.pause();
    }
}

impl CompactionFilter for PacedCompaction {
    fn filter(&mut self, _: u32, key: &[u8], value: &[u8]) -> Decision {
        let is_garbage = self.garbage.as_ref().is_some_and(|garbage| garbage.contains(key));
        let bytes = key.len() + value.len();
        self.read_bytes += bytes as u64;
        self.step_bytes += bytes / if is_garbage { DROPPED_PER_KEPT } else { 1 };
        if self.step_bytes >= STEP_BYTES {
            self.end_step();
        }
        if is_garbage { Decision::Remove } else { Decision::Keep }
    }

    fn name(&self) -> &CStr {
        c"pace"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compactions_pause_only_while_writes_go_on_and_the_backlog_is_small() {
        let pace = CompactionThrottle::default();
        let mut now = Instant::now();
        assert!(!pace.should_pause(now));
        for (flushed_files, bytes, pauses) in [(8, 0, false), (0, 1 << 30, false), (7, 1, true)] {
            now += CHECK_INTERVAL;
            pace.wrote(now, || Backlog { flushed_files, bytes });
            pace.wrote(now, || unreachable!("it has just looked"));
            assert_eq!(pace.should_pause(now + CHECK_INTERVAL), pauses);
        }
        // This is also the case when RocksDB has stopped the writer.
        assert!(!pace.should_pause(now + 2 * CHECK_INTERVAL));
    }
}
