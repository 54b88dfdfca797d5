//! The last hour of calls and syncs, which the console shows without a Prometheus.

use drystone_api::activitypb::{Durations, Interval, RecentResponse, SlowCall};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

pub const INTERVAL_MS: u64 = 10_000;
const INTERVALS_MAX: usize = 360;
const SLOW_CALLS_MAX: usize = 100;
/// Four for each doubling, from a microsecond to two minutes.
const BUCKETS: usize = 4 * 27;

/// Counts durations since the last interval has ended.
#[derive(Debug)]
pub struct Buckets([AtomicU32; BUCKETS]);

impl Default for Buckets {
    fn default() -> Self {
        Self([const { AtomicU32::new(0) }; BUCKETS])
    }
}

impl Buckets {
    pub fn count(&self, took: Duration) {
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX).max(4);
        let doublings = micros.ilog2();
        let quarter = (micros >> (doublings - 2)) & 3;
        self.0[((4 * doublings + quarter) as usize).min(BUCKETS - 1)]
            .fetch_add(1, Ordering::Relaxed);
    }

    fn read(&self, read: fn(&AtomicU32) -> u32) -> Option<Durations> {
        let counts = self.0.each_ref().map(read);
        let first = counts.iter().position(|count| *count > 0)?;
        let last = counts.iter().rposition(|count| *count > 0)?;
        Some(Durations {
            first_bucket: u32::try_from(first).ok()?,
            counts: counts[first..=last].to_vec(),
        })
    }
}

#[derive(Debug, Default)]
pub struct Recent {
    pub calls: Buckets,
    pub(crate) failed_calls: AtomicU32,
    pub(crate) log_syncs: Buckets,
    past: Mutex<Past>,
}

#[derive(Debug, Default)]
struct Past {
    intervals: VecDeque<Interval>,
    slow_calls: VecDeque<SlowCall>,
    /// Of the current interval; 0 before the first.
    start_ms: u64,
}

impl Recent {
    pub(crate) fn add_slow_call(&self, call: SlowCall) {
        let calls = &mut self.past.lock().slow_calls;
        if calls.len() == SLOW_CALLS_MAX {
            calls.pop_front();
        }
        calls.push_back(call);
    }

    /// Takes over those intervals of an earlier process that ended within the last hour.
    pub fn restore(&self, earlier: Vec<Interval>, now_ms: u64) {
        let last_hour = now_ms.saturating_sub(INTERVALS_MAX as u64 * INTERVAL_MS)..=now_ms;
        let kept = earlier.into_iter().rev().filter(|it| last_hour.contains(&it.end_ms));
        self.past.lock().intervals =
            Vec::from_iter(kept.take(INTERVALS_MAX)).into_iter().rev().collect();
    }

    /// The intervals that have ended.
    pub fn ended(&self) -> Vec<Interval> {
        self.past.lock().intervals.iter().cloned().collect()
    }

    /// The newest interval that has ended.
    pub fn last_ended(&self) -> Option<Interval> {
        self.past.lock().intervals.back().cloned()
    }

    /// How many intervals since `start_ms` ended in another term than the one before.
    pub fn elections_since(&self, start_ms: u64) -> u64 {
        let past = self.past.lock();
        // A member that is starting has no leader's term yet. A new cluster's first election is no sign of trouble.
        let is_counted = |it: &&Interval| it.end_ms >= start_ms && it.term > 1;
        let terms = past.intervals.iter().filter(is_counted).map(|it| it.term);
        terms.clone().zip(terms.skip(1)).filter(|(before, after)| before != after).count() as u64
    }

    /// Begins the next interval. `end` has the time and the member's state.
    pub fn end_interval(&self, end: Interval) {
        let mut past = self.past.lock();
        let start_ms = std::mem::replace(&mut past.start_ms, end.end_ms);
        let interval =
            self.counted(Interval { start_ms, ..end }, |count| count.swap(0, Ordering::Relaxed));
        if start_ms > 0 {
            if past.intervals.len() == INTERVALS_MAX {
                past.intervals.pop_front();
            }
            past.intervals.push_back(interval);
        }
    }

    /// All intervals, with the current one up to `end`.
    pub fn until(&self, end: Interval) -> RecentResponse {
        let past = self.past.lock();
        let current = Interval { start_ms: past.start_ms, ..end };
        let current = self.counted(current, |count| count.load(Ordering::Relaxed));
        RecentResponse {
            intervals: past.intervals.iter().cloned().chain([current]).collect(),
            slow_calls: past.slow_calls.iter().cloned().collect(),
        }
    }

    fn counted(&self, interval: Interval, read: fn(&AtomicU32) -> u32) -> Interval {
        Interval {
            calls: self.calls.read(read),
            failed_calls: read(&self.failed_calls),
            log_syncs: self.log_syncs.read(read),
            ..interval
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: a new cluster reported frequent elections after its first rolling restart.
    #[test]
    fn neither_the_first_election_nor_a_start_counts() {
        let recent = Recent::default();
        for (n, term) in (1..).zip([0, 1, 2, 2, 3, 0, 3, 4, 5]) {
            recent.end_interval(Interval { end_ms: n * INTERVAL_MS, term, ..Interval::default() });
        }
        assert_eq!(recent.elections_since(0), 3);
    }

    #[test]
    fn an_hour_is_kept_and_each_call_is_in_one_interval() {
        let recent = Recent::default();
        let at = |n: u64| Interval { end_ms: n * INTERVAL_MS, ..Interval::default() };
        for n in 1..=400 {
            [1_024, 1_279, 1_536]
                .into_iter()
                .for_each(|us| recent.calls.count(Duration::from_micros(us)));
            recent.end_interval(at(n));
        }
        recent.calls.count(Duration::MAX);
        let intervals = recent.until(at(401)).intervals;
        assert_eq!((intervals.len(), intervals[0].start_ms), (361, 40 * INTERVAL_MS));
        assert_eq!(
            intervals[359].calls,
            Some(Durations { first_bucket: 40, counts: vec![2, 0, 1] })
        );
        assert_eq!(intervals[360].calls, Some(Durations { first_bucket: 107, counts: vec![1] }));
    }
}
