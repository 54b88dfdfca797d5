//! Runs short rounds of the hub on the thread that has applied their events.
//!
//! A round never waits for a client, but it may read previous values from the store. So a slow one leaves the next
//! rounds to the hub's own thread.

use super::{HubHandle, HubThread};
use drystone_watch::Stats;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The control plane of a large Kubernetes cluster has fewer watchers.
const WATCHERS_MAX: usize = 1_000;
const ROUND_MAX: Duration = Duration::from_micros(500);
/// A longer round is followed by so many times its duration without inline rounds.
const BACKOFF: u32 = 50;

impl HubHandle {
    /// Sends the published events to their watchers: on this thread if they are few and the hub is idle.
    pub(crate) fn dispatch(&self, are_few: bool) {
        // A hub that was woken may have new permissions to check for all its watchers.
        let may_run_here = are_few && !self.is_notified.load(Ordering::Acquire);
        if !may_run_here || self.idle.try_use(HubThread::run_inline) != Some(true) {
            self.wake();
        }
    }
}

impl HubThread {
    /// Returns whether the hub's thread can go on sleeping.
    fn run_inline(&mut self) -> bool {
        let began = self.origin.elapsed();
        if began < self.inline_from || !self.is_lightly_loaded() {
            return false;
        }

        let pause = self.round();
        let now = self.origin.elapsed();
        if now - began > ROUND_MAX {
            self.inline_from = now + (now - began) * BACKOFF;
        }
        pause == Some(Duration::ZERO) && now.saturating_add(self.watches.wait(now)) >= self.wakes_at
    }

    fn is_lightly_loaded(&self) -> bool {
        matches!(self.watches.hub().stats(), Stats { watchers: ..=WATCHERS_MAX, unsynced: 0, .. })
    }
}
