//! Former names of public items, and the items that `drive::Inbox` has replaced. Released programs use them.
//! All times are since any one origin.
#![expect(deprecated, reason = "they are defined here")]

use crate::divergence::DigestStatus;
use crate::watch::EventBatch;
use std::time::Duration;

pub use crate::corruption::check_periodic as judge_periodic;

/// The former name of [`DigestStatus`].
#[deprecated(note = "renamed to `DigestStatus`")]
pub type Standing = DigestStatus;

/// The former name of [`EventBatch`].
#[deprecated(note = "renamed to `EventBatch`")]
pub type Fed = EventBatch;

/// The load is high above one entry in this time, which is 10,000 a second. So waits under high load
/// cannot slow a member down below that rate.
const PER_ENTRY: Duration = Duration::from_micros(100);
/// Each entry adds [`PER_ENTRY`] to the bucket, which drains in real time. The load is high above the
/// first level, and the bucket is full at the second.
const SURPLUS_MIN: Duration = Duration::from_millis(10);
const SURPLUS_MAX: Duration = Duration::from_millis(30);

/// Proposals between two syncs that may have a round of their own. Further ones go through the inbox,
/// where they share rounds and messages.
const DIRECT_PROPOSALS_MAX: usize = 4;

/// A batch of the log with so many entries does not wait.
const ENTRIES_ENOUGH: usize = 64;
/// The most that a delay adds to the latency of a write.
const DELAY_MAX: Duration = Duration::from_millis(3);
/// Too few clients cannot fill a batch. So a time without delays follows a delay that ends with too
/// few entries. It doubles each time, up to this.
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// Whether the load is high: a leaky bucket of committed entries.
#[derive(Debug, Default)]
#[deprecated(note = "`Inbox` batches proposals at every rate")]
pub struct CommitRate {
    committed: u64,
    /// When the bucket is empty again.
    empty_at: Duration,
    is_high: bool,
}

impl CommitRate {
    /// The result of the last update.
    #[must_use]
    pub fn is_high(&self) -> bool {
        self.is_high
    }

    /// Takes the member's commit index.
    pub fn update(&mut self, committed: u64, now: Duration) {
        let entries = committed.saturating_sub(std::mem::replace(&mut self.committed, committed));
        let added = PER_ENTRY * u32::try_from(entries).unwrap_or(u32::MAX);
        self.empty_at = (self.empty_at.max(now) + added).min(now + SURPLUS_MAX);
        self.is_high = self.empty_at > now + SURPLUS_MIN;
    }
}

/// Whether a thread with a proposal or a finished sync may run the round of consensus itself.
///
/// Waking the member's thread takes longer than a short round, and a write would wake it twice.
#[derive(Debug, Default)]
#[deprecated(note = "`Inbox` batches proposals at every rate")]
pub struct DirectRounds {
    rate: CommitRate,
    persisted: u64,
    proposals: usize,
}

impl DirectRounds {
    /// Takes the commit index and the number of the last synced append after each round. Returns
    /// whether the load is high.
    pub fn after_round(&mut self, committed: u64, persisted: u64, now: Duration) -> bool {
        if persisted > self.persisted {
            (self.persisted, self.proposals) = (persisted, 0);
        }
        self.rate.update(committed, now);
        self.rate.is_high()
    }

    /// Whether the caller may run a round now. Ticks are left to the member's thread.
    pub fn admit(&mut self, has_proposal: bool, until_tick: Duration) -> bool {
        let proposals = self.proposals + usize::from(has_proposal);
        if self.rate.is_high() || until_tick.is_zero() || proposals > DIRECT_PROPOSALS_MAX {
            return false;
        }
        self.proposals = proposals;
        true
    }
}

/// Delays a sync of the log under high load, until it has enough entries.
///
/// On a fast disk few entries arrive during one sync. Each sync wakes four threads and writes the
/// log's last page again.
#[derive(Debug, Default)]
#[deprecated(note = "`Inbox` batches proposals at every rate")]
pub struct SyncDelay {
    deadline: Option<Duration>,
    entries: usize,
    backoff: Duration,
    off_until: Duration,
}

impl SyncDelay {
    /// Begins a batch whose first input has so many entries.
    pub fn begin(&mut self, entries: usize, is_load_high: bool, now: Duration) {
        let may_wait = is_load_high && entries > 0 && now >= self.off_until;
        (self.deadline, self.entries) = (may_wait.then(|| now + DELAY_MAX), 0);
        self.add(entries);
    }

    /// Until when the batch waits for its next input. `None`: it takes only those that are queued.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    /// The batch got more entries.
    pub fn add(&mut self, entries: usize) {
        self.entries += entries;
        if self.entries >= ENTRIES_ENOUGH && self.deadline.take().is_some() {
            self.backoff = Duration::ZERO;
        }
    }

    /// No input came before the deadline.
    pub fn expired(&mut self, now: Duration) {
        self.deadline = None;
        self.backoff = (2 * self.backoff).clamp(DELAY_MAX, BACKOFF_MAX);
        self.off_until = now + self.backoff;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_high_rate_is_high_load() {
        let mut rate = CommitRate::default();
        let mut committed = 0;
        let mut now = Duration::ZERO;
        let mut run = |rounds, millis, entries| {
            let round = |_| {
                (now, committed) = (now + Duration::from_millis(millis), committed + entries);
                rate.update(committed, now);
                rate.is_high()
            };
            (0..rounds).map(round).filter(|is_high| *is_high).count()
        };
        assert_eq!(run(1_000, 1, 9), 0);
        assert_eq!(run(1_000, 8, 64), 0);
        assert_eq!(run(1_000, 1, 40), 999);
        assert_eq!(run(1_000, 1, 0), 19);
    }

    #[test]
    fn direct_rounds_are_for_syncs_and_a_few_proposals_under_low_load() {
        let mut direct = DirectRounds::default();
        let second = Duration::from_secs(1);
        for (committed, persisted, proposals) in [(0, 0, 4), (1, 0, 0), (1, 1, 4), (200, 2, 0)] {
            let is_high = direct.after_round(committed, persisted, second);
            assert!(!direct.admit(true, Duration::ZERO));
            assert_eq!((0..9).filter(|_| direct.admit(true, second)).count(), proposals);
            assert_eq!((is_high, direct.admit(false, second)), (committed == 200, committed < 200));
        }
    }

    #[test]
    fn delays_that_do_not_fill_a_batch_become_rare() {
        let mut delay = SyncDelay::default();
        let mut now = Duration::ZERO;
        let mut waits_at = |now, entries| {
            delay.begin(1, true, now);
            let waits = delay.deadline().is_some();
            delay.add(entries);
            if delay.deadline().is_some() {
                delay.expired(now);
            }
            waits
        };
        for _ in 0..9 {
            now += BACKOFF_MAX;
            assert!(waits_at(now, 0));
        }
        assert!(!waits_at(now + BACKOFF_MAX - DELAY_MAX, 0));
        // One full batch ends the backoff.
        now += BACKOFF_MAX;
        assert!(waits_at(now, ENTRIES_ENOUGH) && waits_at(now, 0));
        assert!(!waits_at(now, 0) && waits_at(now + DELAY_MAX, 0));
    }
}
