//! The disk budget for log entries that are not archived yet.

use crate::member::cluster::Cluster;
use drystone_datadir::SEGMENT_BYTES;
use drystone_datadir::space::free_bytes;
use drystone_member::LogHold;
use drystone_metrics::metric;
use drystone_types::LogIndex;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The budget, unless the store's quota is larger or the disk is too small.
const BUDGET_BYTES: u64 = 2 << 30;
/// Space for the log and the store to grow between two truncations.
const RESERVED_BYTES: u64 = 128 << 20;

/// Tells the log thread what the archiver still needs.
#[derive(Debug)]
pub(crate) struct Unarchived {
    cluster: Arc<Cluster>,
    released: AtomicU64,
}

impl Unarchived {
    /// Holds the whole log until the archiver has found the end of the archive.
    pub(super) fn new(cluster: Arc<Cluster>) -> Self {
        Self { cluster, released: AtomicU64::new(0) }
    }

    pub(super) fn release(&self, upto: LogIndex) {
        self.released.store(upto.0, Ordering::Relaxed);
    }

    /// The space that a snapshot from the leader would take on the log's disk.
    fn snapshot_bytes(&self) -> u64 {
        let layout = &self.cluster.layout;
        let device = |dir: &Path| dir.metadata().ok().map(|it| it.dev());
        let shares_disk = device(layout.wal()) == device(layout.member());
        if shares_disk { self.cluster.applied.live_bytes() } else { 0 }
    }
}

impl LogHold for Unarchived {
    fn released(&self) -> LogIndex {
        LogIndex(self.released.load(Ordering::Relaxed))
    }

    fn segments_max(&self, held: usize) -> usize {
        let cluster = &self.cluster;
        let storage = cluster.layout.storage.as_ref();
        let segment_bytes = u64::from(storage.map_or(SEGMENT_BYTES, |it| it.segment_bytes()));
        let held_bytes = held as u64 * segment_bytes;

        // A failed measurement is no reason to drop entries.
        let room = free_bytes(cluster.layout.wal()).unwrap_or(u64::MAX).saturating_add(held_bytes);
        let budget = budget_bytes(cluster.config.quota().bytes, room, self.snapshot_bytes());

        let gauge = cluster.metrics.registry.gauge(metric!("drystone_backup_log_bytes"), &[]);
        gauge.set(held_bytes.min(budget) as f64);
        usize::try_from(budget / segment_bytes).unwrap_or(usize::MAX)
    }
}

/// `room` is the space that would be free without the held segments.
fn budget_bytes(quota: Option<u64>, room: u64, snapshot_bytes: u64) -> u64 {
    let spare = room.saturating_sub(snapshot_bytes + RESERVED_BYTES);
    quota.unwrap_or_default().max(BUDGET_BYTES).min(spare / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_held_log_leaves_room_for_a_snapshot_and_half_of_the_rest() {
        const GIB: u64 = 1 << 30;
        assert_eq!(budget_bytes(None, 100 * GIB, GIB), 2 * GIB);
        assert_eq!(budget_bytes(Some(8 * GIB), 100 * GIB, GIB), 8 * GIB);
        assert_eq!(budget_bytes(Some(8 * GIB), 3 * GIB + RESERVED_BYTES, GIB), GIB);
        assert_eq!(budget_bytes(None, GIB, GIB), 0);
    }
}
