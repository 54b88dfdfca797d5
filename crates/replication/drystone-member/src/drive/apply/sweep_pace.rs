//! How much a compaction removes in each step, and when the next step is due.
//!
//! Steps and writes share the apply thread. Short steps with pauses keep the latency of writes low, but
//! writers have no limit, so any fixed rate can fall behind for good. A step therefore grows with the
//! records that were written since the last one, and again with each compaction that waits. Writers then
//! get a smaller share of the thread, until the compactions keep up.

use drystone_mvcc::SweepBacklog;
use drystone_probe::mark;
use std::time::Duration;

/// A compaction looks at a new record up to three times: in the index, before a purge and after it.
const LOOKS_PER_RECORD: usize = 4;
/// Each waiting compaction multiplies that by so much. It is needed where few records of many blocks are
/// removed, since each of these blocks is rewritten.
const GROWTH_PER_WAITING: usize = 4;
/// That growth ends at this size of a step, a tenth of a second or so. A leader whose apply thread makes no
/// progress hands over.
const GROWN_STEP_MAX: usize = 100_000;
/// A larger step is written in several batches.
const BATCH_REVISIONS_MAX: usize = 4_096;
/// How often a compaction that waits for a reader or a purge looks again.
const BLOCKED_PAUSE: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct SweepPace {
    /// The smallest step, and the pause after it.
    step_revisions: usize,
    pause: Duration,
    keeps_pauses: bool,
    next_step: Duration,
    /// The backlog after the last batch of entries.
    backlog: SweepBacklog,
    /// Records that were written since the last step.
    new_records: usize,
    is_blocked: bool,
}

impl SweepPace {
    pub(super) fn new(
        step_revisions: usize,
        pause: Duration,
        keeps_pauses: bool,
        now: Duration,
    ) -> Self {
        Self {
            step_revisions: step_revisions.max(1),
            pause,
            keeps_pauses,
            next_step: now,
            backlog: SweepBacklog::default(),
            new_records: 0,
            is_blocked: false,
        }
    }

    pub(super) fn next_step(&self) -> Duration {
        self.next_step
    }

    /// A compaction begins, and none was under way.
    pub(super) fn begin(&mut self, backlog: SweepBacklog, now: Duration) {
        self.backlog = backlog;
        self.new_records = 0;
        self.is_blocked = false;
        self.next_step = now + self.pause;
    }

    /// Entries were applied during a compaction.
    pub(super) fn applied(&mut self, backlog: SweepBacklog, now: Duration) {
        // The count begins again when a snapshot replaces the store.
        let records = backlog.records_written.saturating_sub(self.backlog.records_written);
        self.backlog = backlog;
        if self.is_blocked {
            // Making up for a long wait in one step would stop the writers.
            return;
        }
        self.new_records += usize::try_from(records).unwrap_or(GROWN_STEP_MAX);
        if self.owed_revisions() > self.step_revisions {
            mark!("member.sweep_followed_writes");
            self.next_step = self.next_step.min(now);
        }
    }

    fn owed_revisions(&self) -> usize {
        let usual = self.new_records.saturating_mul(LOOKS_PER_RECORD);
        let waiting = u32::try_from(self.backlog.compactions_waiting).unwrap_or(u32::MAX);
        let grown = usual.saturating_mul(GROWTH_PER_WAITING.saturating_pow(waiting));
        usual.max(grown.min(GROWN_STEP_MAX))
    }

    /// The revisions that the next step looks at, for each of its batches.
    pub(super) fn take_budget(&mut self) -> impl Iterator<Item = usize> + use<> {
        let revisions = self.owed_revisions().max(self.step_revisions);
        self.new_records = 0;
        let batches = revisions.div_ceil(BATCH_REVISIONS_MAX.max(self.step_revisions));
        std::iter::repeat_n(revisions.div_ceil(batches), batches)
    }

    /// A step has ended, and more must follow.
    pub(super) fn worked(&mut self, backlog: SweepBacklog, is_awaited: bool, now: Duration) {
        self.backlog = backlog;
        self.is_blocked = false;
        let is_urgent = backlog.compactions_waiting > 0 || is_awaited && !self.keeps_pauses;
        self.next_step = if is_urgent { now } else { now + self.pause };
    }

    /// A step has found that it must wait for a reader or a purge.
    pub(super) fn blocked(&mut self, now: Duration) {
        self.is_blocked = true;
        self.next_step = now + self.pause.max(BLOCKED_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Duration = Duration::from_millis(1);
    const NOW: Duration = Duration::from_secs(7);

    fn backlog(records_written: u64, compactions_waiting: usize) -> SweepBacklog {
        SweepBacklog { records_written, compactions_waiting }
    }

    fn begun() -> SweepPace {
        let mut pace = SweepPace::new(100, PAUSE, false, Duration::ZERO);
        pace.begin(backlog(1_000, 0), NOW);
        pace
    }

    #[test]
    fn a_step_follows_the_writes_and_the_waiting_compactions() {
        for (records, waiting, revisions, next_step) in [
            (0, 0, 100, NOW + PAUSE),
            (25, 0, 100, NOW + PAUSE),
            (26, 0, 104, NOW),
            (1_000, 0, 4_000, NOW),
            (100, 2, 6_400, NOW),
            (100, 10, 100_000, NOW),
            (1_024_000, 10, 4_096_000, NOW),
        ] {
            let mut pace = begun();
            pace.applied(backlog(1_000 + records, waiting), NOW);
            assert_eq!(pace.next_step(), next_step, "{records}");
            let batches = Vec::from_iter(pace.take_budget());
            assert_eq!(batches.iter().sum::<usize>(), revisions);
            assert!(batches.iter().all(|batch| *batch <= BATCH_REVISIONS_MAX));
            assert!(pace.take_budget().eq([100]));
        }
    }

    #[test]
    fn there_is_no_pause_while_it_is_behind_or_awaited() {
        for (waiting, is_awaited, keeps_pauses, pause) in [
            (0, false, false, PAUSE),
            (0, true, false, Duration::ZERO),
            (0, true, true, PAUSE),
            (1, false, true, Duration::ZERO),
        ] {
            let mut pace = SweepPace { keeps_pauses, ..begun() };
            pace.worked(backlog(1_000, waiting), is_awaited, NOW);
            assert_eq!(pace.next_step(), NOW + pause);
        }
    }

    #[test]
    fn a_blocked_compaction_neither_spins_nor_saves_up() {
        let mut pace = begun();
        pace.blocked(NOW);
        pace.applied(backlog(1_000_000, 5), NOW);
        assert_eq!(pace.next_step(), NOW + BLOCKED_PAUSE);
        assert!(pace.take_budget().eq([100]));
    }
}
