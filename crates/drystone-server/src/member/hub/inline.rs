//! Runs short rounds of the hub on the thread that has applied their events, or has received a progress request.
//!
//! A round never waits for a client, but it may read previous values from the store. So a slow one leaves the next
//! rounds to the hub's own thread.

use super::{Command, HubHandle, HubThread};
use drystone_watch::{Stats, StreamId};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The control plane of a large Kubernetes cluster has fewer watchers.
const WATCHERS_MAX: usize = 1_000;

impl HubHandle {
    /// Sends the published events to their watchers: on this thread if they are few and the hub is idle.
    pub(crate) fn dispatch(&self, are_few: bool) {
        // A hub that was woken may have new permissions to check for all its watchers.
        let may_run_here = are_few && !self.is_notified.load(Ordering::Acquire);
        if !may_run_here || self.idle.try_use(|hub| hub.run_inline(None)).flatten() != Some(true) {
            self.wake();
        }
    }

    /// Answers a progress request on this thread. False if it must be sent to the hub.
    pub(super) fn answer_progress(&self, stream: StreamId) -> bool {
        // It must not overtake a request that creates or cancels a watcher.
        if self.is_notified.load(Ordering::Acquire) || self.requests.load(Ordering::Acquire) > 0 {
            return false;
        }

        let ran =
            self.idle.try_use(|hub| hub.run_inline(Some(Command::Progress(stream)))).flatten();
        if ran == Some(false) {
            self.wake();
        }
        ran.is_some()
    }
}

impl HubThread {
    /// Returns whether the hub's thread can go on sleeping, or `None` if nothing was done.
    fn run_inline(&mut self, command: Option<Command>) -> Option<bool> {
        let began = self.origin.elapsed();
        if !self.inline_budget.allows(began) || !self.is_lightly_loaded() {
            return None;
        }

        command.into_iter().for_each(|command| self.take(command));
        let pause = self.round();
        let now = self.origin.elapsed();
        self.inline_budget.spend(began, now);
        let next_round = now.saturating_add(self.watches.wait(now));
        Some(pause == Some(Duration::ZERO) && next_round >= self.wakes_at)
    }

    fn is_lightly_loaded(&self) -> bool {
        matches!(self.watches.hub().stats(), Stats { watchers: ..=WATCHERS_MAX, unsynced: 0, .. })
    }
}
