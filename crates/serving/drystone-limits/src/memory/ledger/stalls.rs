//! Finds the transfers that have stalled, and ends them when others need their memory.
//!
//! This is safe because only a transport reports a transfer as blocked, and only on its client. An upload that is
//! ended was never complete, so it was never proposed. An idle watch and a waiting lock have no transfer.

use super::{Entry, Id, Ledger};
use std::cmp::Reverse;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;
use tokio::time::Instant;

/// A transfer that has not advanced for this long has stalled. It outlasts a few retransmissions, and is shorter
/// than the timeout of a request that waits for the memory.
pub(super) const STALL: Duration = Duration::from_secs(5);
/// The same for an upload whose connection advances: on a slow link, its turn may be far off.
pub(super) const TURN_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Upload,
    Download,
}

/// The transfers of one entry.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The tasks that are blocked on the client.
    upload: Option<Waker>,
    download: Option<Waker>,
    /// When it last advanced or became blocked. `None` restarts the clock at the next sweep.
    pub(super) advanced_at: Option<Instant>,
    is_ended: bool,
}

impl Progress {
    fn blocked(&mut self, direction: Direction) -> &mut Option<Waker> {
        match direction {
            Direction::Upload => &mut self.upload,
            Direction::Download => &mut self.download,
        }
    }

    fn age(&self, now: Instant) -> Duration {
        self.advanced_at.map_or(Duration::ZERO, |at| now.saturating_duration_since(at))
    }
}

/// What a sweep has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(crate) transfers: usize,
    pub(crate) bytes: usize,
    pub(crate) largest_holder: Arc<str>,
}

impl Ledger {
    /// Notes that a transfer is waiting for its client. Returns whether it must end. If not, `waker` is woken when
    /// it must.
    pub(crate) fn block(
        &mut self,
        id: Id,
        direction: Direction,
        waker: &Waker,
        now: Instant,
    ) -> bool {
        let progress = &mut self.entries[id].progress;
        if progress.blocked(direction).replace(waker.clone()).is_none() {
            progress.advanced_at = Some(now);
        }
        progress.is_ended
    }

    pub(crate) fn unblock(&mut self, id: Id, direction: Direction) {
        let progress = &mut self.entries[id].progress;
        *progress.blocked(direction) = None;
        progress.is_ended = false;
    }

    pub(crate) fn advance(&mut self, id: Id, now: Instant) {
        for id in [id, self.entries[id].connection] {
            self.entries[id].progress.advanced_at = Some(now);
        }
    }

    pub(crate) fn needs_sweep(&self) -> bool {
        self.is_short || self.has_refused_anonymous
    }

    /// Ends stalled transfers, the largest holder's first, until there is room for those who wait or were refused.
    pub(crate) fn sweep(&mut self, now: Instant) -> Option<Ended> {
        if cfg!(debug_assertions) {
            self.assert_sums();
        }

        let waiting: usize = self.waiters.values().map(|waiter| waiter.bytes).sum();
        let refused = std::mem::take(&mut self.refused_bytes);
        let shortfall = (self.usage.bytes() + waiting + refused).saturating_sub(self.limit);
        let ends_anonymous = std::mem::take(&mut self.has_refused_anonymous);
        self.is_short = shortfall > 0;
        for (_, entry) in &mut self.entries {
            entry.progress.advanced_at.get_or_insert(now);
        }

        // A call on a stalled connection can end only with that connection.
        let mut stalled = Vec::from_iter(self.entries.iter().filter_map(|(id, entry)| {
            let is_stalled = |id: &Id| self.is_stalled(&self.entries[*id], now);
            Some((id, [entry.connection, id].into_iter().find(is_stalled)?))
        }));
        stalled.sort_by_key(|(id, _)| {
            let entry = &self.entries[*id];
            let weights = [self.holders[entry.holder].usage, entry.usage];
            Reverse(weights.map(|usage| usage.bytes_with_pins()))
        });

        let mut ended = None::<Ended>;
        for (id, transfer) in stalled {
            let Entry { holder, is_anonymous, usage, .. } = self.entries[id];
            let is_needed = ended.as_ref().map_or(0, |it| it.bytes) < shortfall
                || ends_anonymous && is_anonymous;
            if !is_needed {
                continue;
            }

            let largest_holder = self.holders[holder].name.clone();
            let ended = ended.get_or_insert(Ended { transfers: 0, bytes: 0, largest_holder });
            // Pinned events are freed only with the last stream that pins them.
            ended.bytes += usage.bytes();
            let progress = &mut self.entries[transfer].progress;
            if !std::mem::replace(&mut progress.is_ended, true) {
                ended.transfers += 1;
                self.woken.extend(progress.upload.iter().chain(&progress.download).cloned());
            }
        }
        ended.filter(|it| it.transfers > 0)
    }

    fn is_stalled(&self, entry: &Entry, now: Instant) -> bool {
        let is_connection_idle = self.entries[entry.connection].progress.age(now) >= STALL;
        let patience = match (&entry.progress.upload, &entry.progress.download) {
            (_, Some(_)) => STALL,
            (None, None) => return false,
            // The member is holding this upload back.
            (Some(_), None) if entry.waiting > 0 => return false,
            (Some(_), None) if is_connection_idle => STALL,
            (Some(_), None) => TURN_MAX,
        };
        entry.progress.age(now) >= patience
    }
}
