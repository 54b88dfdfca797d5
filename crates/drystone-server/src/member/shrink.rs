//! Gives back memory that is not in use, so that caches and buffers follow the load.

use crate::member::cluster::Cluster;
use crate::member::threads::flush;
use crate::periodic::sleep_unless_stopped;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_secs(5);
/// Values that were read stay in the cache for at least so many intervals: two minutes.
const LONG_INTERVALS: u64 = 24;
/// A flush makes a file for each table, so fewer entries stay until the writes end.
const UNFLUSHED_ENTRIES_MIN: u64 = 100;
/// Write buffers of this size are not worth an early flush.
const BUFFERED_BYTES_MIN: u64 = 2 << 20;
/// Above that, they hold the writes of at most so many intervals.
const BUFFERED_INTERVALS_MAX: u64 = 4;

static RELEASE: OnceLock<fn()> = OnceLock::new();

/// Sets the function that makes the program's allocator return free memory to the system. It is
/// called every five seconds and may block. Only the first call has an effect.
pub fn set_allocator_release(release: fn()) {
    let _ = RELEASE.set(release);
}

/// The writes that a store has not flushed.
#[derive(Clone, Copy, Debug, Default)]
struct Writes {
    applied: u64,
    flushed: u64,
    buffered_bytes: u64,
}

/// Decides when to flush. A flush empties the write buffers, and lets the log drop its entries.
#[derive(Clone, Copy, Debug, Default)]
struct Schedule {
    intervals: u64,
    last: Writes,
    /// At the end of the last long interval.
    applied: u64,
}

impl Schedule {
    /// Ends an interval. Returns whether to flush.
    fn advance(&mut self, now: Writes) -> bool {
        self.intervals += 1;
        let last = std::mem::replace(&mut self.last, now);

        // After a flush in this interval, the buffers do not show the rate of writes.
        let added_bytes = now.buffered_bytes.saturating_sub(last.buffered_bytes);
        let is_oversized = now.flushed == last.flushed
            && now.buffered_bytes >= BUFFERED_BYTES_MIN.max(added_bytes * BUFFERED_INTERVALS_MAX);
        let unflushed = now.applied.saturating_sub(now.flushed);
        if !self.ends_long_interval() {
            return is_oversized && unflushed > 0;
        }

        let is_idle = std::mem::replace(&mut self.applied, now.applied) == now.applied;
        unflushed >= if is_idle || is_oversized { 1 } else { UNFLUSHED_ENTRIES_MIN }
    }

    fn ends_long_interval(&self) -> bool {
        self.intervals.is_multiple_of(LONG_INTERVALS)
    }
}

pub(crate) async fn periodically(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let mut schedule = Schedule::default();
    while sleep_unless_stopped(INTERVAL, &mut stop).await {
        let cluster = cluster.clone();
        let shrunk = tokio::task::spawn_blocking(move || shrink(&cluster, schedule)).await;
        schedule = shrunk.unwrap_or_default();
    }
}

fn shrink(cluster: &Cluster, mut schedule: Schedule) -> Schedule {
    let must_flush = schedule.advance(Writes {
        applied: cluster.applied.index(),
        flushed: cluster.durable.flushed(),
        buffered_bytes: buffered_bytes(cluster),
    });

    if let Some(keys) = cluster.own_keys() {
        keys.expire_unread_values();
        if schedule.ends_long_interval() {
            keys.shrink_cache();
        }
    }
    if must_flush {
        // A failure has stopped the member, and this task with it.
        let _ = flush(cluster);
    }
    if let Some(release) = RELEASE.get() {
        release();
    }
    schedule
}

#[cfg(feature = "rocksdb")]
fn buffered_bytes(cluster: &Cluster) -> u64 {
    cluster.metrics.store.engine().map_or(0, |engine| engine.memory_table_bytes)
}

#[cfg(not(feature = "rocksdb"))]
fn buffered_bytes(_: &Cluster) -> u64 {
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The intervals that end with a flush, if each has so many writes of 1 KiB.
    fn flushes(writes: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut schedule = Schedule::default();
        let mut store = Writes::default();
        let mut flushes = Vec::new();
        for count in writes {
            store.applied += count;
            store.buffered_bytes += count << 10;
            if schedule.advance(store) {
                store = Writes { flushed: store.applied, buffered_bytes: 0, ..store };
                flushes.push(schedule.intervals);
            }
        }
        flushes
    }

    #[test]
    fn a_burst_is_flushed_as_soon_as_it_has_ended() {
        assert_eq!(flushes([8_000, 8_000, 10, 10, 10]), [3]);
    }

    #[test]
    fn steady_writes_are_flushed_by_their_rate() {
        assert_eq!(flushes([1_000; 12]), [4, 8, 12]);
        assert_eq!(flushes([10; 50]), [24, 48]);
        assert_eq!(flushes([1; 100]), [] as [u64; 0]);
    }

    #[test]
    fn the_last_writes_are_flushed_once() {
        assert_eq!(flushes([1].into_iter().chain([0; 99])), [48]);
    }
}
