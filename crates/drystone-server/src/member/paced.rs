//! Reads the whole store for a backup without slowing writers down.

use crate::member::cluster::{AppliedStatus, Cluster};
use bytes::Bytes;
use drystone_backend::{BackendError, KeyBounds, Read, Table, Visit};
use std::time::{Duration, Instant};

/// Work between two pauses. A put that needs the same processor waits about so long.
const SLICE: Duration = Duration::from_micros(100);
/// A pause is this many times as long as the work before it.
const PAUSE_TIMES: u32 = 4;
/// A slice that took long has waited for the disk or the client, and has used no processor meanwhile.
const PAUSE_MAX: Duration = Duration::from_millis(2);
/// There are pauses until no entry was applied for so long.
const IDLE_AFTER: Duration = Duration::from_millis(50);

/// A view of the store whose scans take a fifth of one processor while entries are applied.
///
/// A low thread priority would not do: it also has to hold back the worker that sends the bytes, and
/// the disk.
#[derive(Debug)]
pub(crate) struct PacedView<'a> {
    view: &'a dyn Read,
    applied: &'a AppliedStatus,
}

impl<'a> PacedView<'a> {
    pub(crate) fn new(view: &'a dyn Read, cluster: &'a Cluster) -> Self {
        Self { view, applied: &cluster.applied }
    }
}

impl Read for PacedView<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        self.view.get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        let applied = || self.applied.index();
        let mut pace = ScanThrottle::new(Instant::now(), applied());
        self.view.scan(table, bounds, &mut |key, value| {
            if let Some(pause) = pace.pause(Instant::now(), applied()) {
                std::thread::sleep(pause);
                pace.slice_began = Instant::now();
            }
            visit(key, value)
        })
    }
}

/// Decides when a scan pauses.
struct ScanThrottle {
    slice_began: Instant,
    applied: u64,
    busy_until: Instant,
}

impl ScanThrottle {
    fn new(now: Instant, applied: u64) -> Self {
        Self { slice_began: now, applied, busy_until: now }
    }

    fn pause(&mut self, now: Instant, applied: u64) -> Option<Duration> {
        let worked = now - self.slice_began;
        if worked < SLICE {
            return None;
        }
        self.slice_began = now;
        if applied != self.applied {
            (self.applied, self.busy_until) = (applied, now + IDLE_AFTER);
        }
        (now < self.busy_until).then(|| (worked * PAUSE_TIMES).min(PAUSE_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_pauses_only_while_entries_are_applied() {
        let begun = Instant::now();
        let mut pace = ScanThrottle::new(begun, 7);
        assert_eq!(pace.pause(begun + SLICE, 7), None, "nobody writes");
        assert_eq!(pace.pause(begun + SLICE * 3 / 2, 8), None, "the slice is not over");
        assert_eq!(pace.pause(begun + SLICE * 2, 8), Some(SLICE * PAUSE_TIMES));
        assert_eq!(pace.pause(begun + IDLE_AFTER, 8), Some(PAUSE_MAX));
        assert_eq!(pace.pause(begun + IDLE_AFTER * 2, 8), None, "the writes have ended");
    }
}
