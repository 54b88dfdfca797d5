//! The part of consensus in a [`LogErasure`].

use super::Node;
use crate::log::erasure::{ErasureObstacle, LogErasure, Stage};
use drystone_probe::mutant;

/// How often an idle log looks whether the backup has released its entries.
const BACKUP_CHECK_TICKS: u64 = 50;

impl<R> Node<R> {
    pub(crate) fn erase_log(&mut self, erasure: &LogErasure) {
        let mut state = erasure.state();
        state.ticks += 1;
        let is_due = state.obstacle == ErasureObstacle::Backup
            && state.ticks.is_multiple_of(BACKUP_CHECK_TICKS);
        if std::mem::take(&mut state.is_hurried) || is_due {
            // Repeating a truncation only wakes the log.
            self.pending.compact_log = Some(self.compacted);
        }
        let Stage::Sealed(last) = state.stage else { return };
        // A truncation would override the backup's hold on a disk that is nearly full.
        if last <= self.compacted || state.obstacle == ErasureObstacle::Backup {
            return;
        }

        // A routine defragmentation must not make a member that is restarting need a snapshot.
        let lagging = self.replica.status().peers.into_iter().find(|peer| peer.matched < last);
        match lagging.map(|peer| peer.id).or(self.snapshots_under_way.keys().min().copied()) {
            Some(member) => state.obstacle = ErasureObstacle::Member(member),
            None if last <= self.flushed => self.cut_log(last),
            None if mutant!("member.unflushed_log_erased") => self.pending.compact_log = Some(last),
            None => state.obstacle = ErasureObstacle::Unflushed,
        }
    }
}
