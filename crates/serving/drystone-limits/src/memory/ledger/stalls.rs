//! Finds the transfers that have stalled, and ends them when others need their memory.
//!
//! A transfer is ended only for a call that is waiting or was just refused, and only if that can make room for the call.
//! Lasting memory ends nobody: its shares protect the small holders, and a client that leaks it would never stop asking.
//!
//! This is safe because only a transport reports a transfer as blocked, and only on its client. An upload that is
//! ended was never complete, so it was never proposed. An idle watch and a waiting lock have no transfer.

use super::rooms::{Claim, Group};
use super::usage::{BySize, Kind, Size};
use super::{Entry, Id, Ledger};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;
use tokio::time::Instant;

/// A transfer that has not advanced for this long has stalled. It outlasts a few retransmissions, and is shorter
/// than the timeout of a request that waits for the memory.
pub(super) const STALL: Duration = Duration::from_secs(5);
/// The same for an upload whose connection advances: on a slow link, its turn may be far off.
pub(super) const TURN_MAX: Duration = Duration::from_secs(60);
/// The same for a snapshot download, which cannot be resumed. At the slowest pace that such a download may have, a
/// client needs almost this long to read gRPC's largest window, and may return no credit meanwhile.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(600);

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
    /// Whether it is a snapshot download, or the connection of one.
    may_pause: bool,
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

/// An entry whose memory its client has stopped taking or filling.
#[derive(Clone, Copy, Debug)]
struct Stalled {
    entry: Id,
    /// The entry to end: itself, or its connection. A call on a stalled connection can end only with that connection.
    transfer: Id,
}

/// What others need from the stalled entries.
#[derive(Debug, Default)]
struct Need {
    /// The sum of the claims that would have room without them.
    bytes: Option<usize>,
    /// Whether some other claim is waiting for the overdraft.
    overdraft: BySize<bool>,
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

    pub(crate) fn allow_pauses(&mut self, id: Id) {
        for id in [id, self.entries[id].connection] {
            self.entries[id].progress.may_pause = true;
        }
    }

    /// Whether these are events for a stream that cannot send what it has. Ending others would not help it.
    pub(super) fn is_held_up_by_client(&self, id: Id, kind: Kind) -> bool {
        let is_blocked = |id: Id| self.entries[id].progress.download.is_some();
        matches!(kind, Kind::Pinned | Kind::Oversized)
            && (is_blocked(id) || is_blocked(self.entries[id].connection))
    }

    pub(crate) fn needs_sweep(&self) -> bool {
        self.is_short || self.has_refused_anonymous
    }

    /// Ends stalled transfers, the largest holder's first, until there is room for those who wait or were refused.
    pub(crate) fn sweep(&mut self, now: Instant) -> Option<Ended> {
        if cfg!(debug_assertions) {
            self.assert_sums();
        }
        for (_, entry) in &mut self.entries {
            entry.progress.advanced_at.get_or_insert(now);
        }

        let refusals = Vec::from_iter(std::mem::take(&mut self.refusals).into_values());
        let ends_anonymous = std::mem::take(&mut self.has_refused_anonymous);
        self.is_short = self.excess() > 0 || !self.waiters.is_empty() || !refusals.is_empty();

        let stalled = self.stalled(now);
        let need = self.need(&stalled, &refusals);
        let shortfall =
            need.bytes.map_or(0, |it| (self.usage.bytes() + it).saturating_sub(self.limit));

        let mut ended = None::<Ended>;
        for Stalled { entry, transfer } in stalled {
            let Entry { holder, is_anonymous, usage, .. } = self.entries[entry];
            let has_wanted_overdraft =
                |size: Size| need.overdraft[size] && self.overdrafts[size] == Some(entry);
            let is_needed = ended.as_ref().map_or(0, |it| it.bytes) < shortfall
                || Size::ALL.into_iter().any(has_wanted_overdraft)
                || ends_anonymous && is_anonymous;
            if !is_needed {
                continue;
            }

            let largest_holder = self.holders[holder].name.text();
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

    /// In the order in which they pay: by their holder's bytes, and then by their own.
    fn stalled(&self, now: Instant) -> Vec<Stalled> {
        let mut stalled = Vec::from_iter(self.entries.iter().filter_map(|(id, entry)| {
            // A whole line waits for an overdraft.
            let has_overdraft = Size::ALL.iter().any(|size| self.overdrafts[*size] == Some(id));
            let may_pause = entry.progress.may_pause && !has_overdraft;
            let is_stalled = |id: &Id| self.is_stalled(&self.entries[*id], may_pause, now);
            let transfer = [entry.connection, id].into_iter().find(is_stalled)?;
            Some(Stalled { entry: id, transfer })
        }));

        stalled.sort_by_key(|it| {
            let entry = &self.entries[it.entry];
            let weights = [self.holders[entry.holder].usage, entry.usage];
            Reverse(weights.map(|usage| usage.bytes_with_pins()))
        });
        stalled
    }

    fn need(&self, stalled: &[Stalled], refusals: &[Claim]) -> Need {
        let stalled = BTreeSet::from_iter(stalled.iter().map(|it| it.entry));
        let (nobody, all) = (Group::default(), self.group(stalled.iter().copied()));
        let has_room = |claim: &Claim| self.has_room_without(claim, &nobody);
        let mut need = Need::default();
        let mut add = |claim: &Claim, overdraft: Option<Size>| {
            if !has_room(claim) && self.has_room_without(claim, &all) {
                *need.bytes.get_or_insert(0) += claim.added_bytes();
            } else if let Some(size) = overdraft {
                need.overdraft[size] = true;
            }
        };

        for (ticket, waiter) in self.waiters.iter().filter(|(_, it)| !stalled.contains(&it.entry)) {
            add(&self.claim(waiter.entry, waiter.kind, waiter.bytes), Some(ticket.line));
        }
        for claim in refusals.iter().filter(|claim| !has_room(claim)) {
            let may_be_oversized = claim.kind == Kind::Pinned && claim.size == Size::Large;
            add(claim, may_be_oversized.then_some(Size::Large));
        }
        need
    }

    fn is_stalled(&self, entry: &Entry, may_pause: bool, now: Instant) -> bool {
        let is_connection_idle = self.entries[entry.connection].progress.age(now) >= STALL;
        let patience = match (&entry.progress.upload, &entry.progress.download) {
            (_, Some(_)) if may_pause => PAUSE_MAX,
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
