//! What the checks of a member's data have found, and the [`Health`] that follows from it.

use super::Cluster;
use drystone_member::health::{Findings, Health};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The findings other than the quarantine, which is kept on disk.
#[derive(Debug)]
pub(crate) struct Integrity {
    /// Whether this member had not caught up after a repair when it started.
    was_incomplete: bool,
    is_log_damaged: AtomicBool,
    /// Since when no majority is known to have this member's data, in [`Cluster::now`]'s time.
    unconfirmed_since: Mutex<Option<Duration>>,
}

impl Integrity {
    pub(super) fn new(was_incomplete: bool) -> Self {
        Self {
            was_incomplete,
            is_log_damaged: AtomicBool::new(false),
            unconfirmed_since: Mutex::new(None),
        }
    }

    /// Whether a scan has found that this member could not start from its log.
    pub(crate) fn is_log_damaged(&self) -> bool {
        self.is_log_damaged.load(Ordering::Acquire)
    }

    /// Returns what the scan before had found.
    pub(crate) fn set_log_damaged(&self, is_damaged: bool) -> bool {
        self.is_log_damaged.swap(is_damaged, Ordering::AcqRel)
    }

    /// Records whether a comparison at `now` has found a majority with this member's data.
    pub(crate) fn set_confirmed(&self, is_confirmed: bool, now: Duration) {
        let mut since = self.unconfirmed_since.lock();
        *since = if is_confirmed { None } else { Some(since.unwrap_or(now)) };
    }
}

impl Cluster {
    /// The state of this member's data.
    pub(crate) fn health(&self) -> Health {
        let may_rejoin = self.config.auto_join && self.applied.is_learner();
        Health::of(Findings {
            is_quarantined: self.quarantine.get().is_some(),
            is_log_damaged: self.integrity.is_log_damaged(),
            lacks_entries: self.raft.has_lost_entries() || self.is_replaying(),
            is_rejoining: may_rejoin && matches!(self.layout.rejoining(), Ok(Some(_))),
            ..Findings::default()
        })
    }

    /// For how long no majority is known to have this member's data.
    pub(crate) fn unconfirmed_for(&self) -> Duration {
        let since = *self.integrity.unconfirmed_since.lock();
        since.map(|since| self.now().saturating_sub(since)).unwrap_or_default()
    }

    /// Whether this member was repaired, and has not served since.
    pub(crate) fn is_replaying(&self) -> bool {
        self.integrity.was_incomplete && !self.lifecycle.is_ready()
    }

    /// Whether a damaged member may ask this one for the proofs that its repair needs.
    pub(crate) fn can_be_counted_on(&self) -> bool {
        let serves = self.lifecycle.is_ready() && !*self.lifecycle.closing.borrow();
        serves && self.applied.has_fast_failover() && self.health() == Health::Sound
    }
}
