//! A tenant's share of event delivery.
//!
//! Work is counted in bytes: those of the events, plus a fixed amount per event and per response. That covers
//! translating and sending too, so pacing the hub also bounds the tenant's load on the server's workers.

use crate::index::Slot;
use crate::watcher::Watcher;
use drystone_types::Event;
use slab::Slab;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The cost of a response, or of a read of history, without its events.
pub(crate) const RESPONSE_COST: usize = 4 << 10;
/// The cost of an event, without its bytes.
pub(crate) const EVENT_COST: usize = 256;
/// The cost of an event that is examined and not sent.
pub(crate) const SKIP_COST: usize = 16;

/// How far live delivery may run ahead of a share's rate.
const LIVE_BURST: Duration = Duration::from_millis(10);
/// Longer, so that a tenant's synced watchers cannot starve those that are behind.
const CATCH_UP_BURST: Duration = Duration::from_millis(20);

/// The cost of offering a live event to a watcher, without the replaced pair.
fn live_cost(watcher: &Watcher, event: &Event) -> usize {
    if !watcher.passes(event.kind) {
        return SKIP_COST;
    }
    let response = if watcher.pending.events.is_empty() { RESPONSE_COST } else { 0 };
    response + EVENT_COST + event.kv.len()
}

/// What all streams of one tenant may use together.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowance {
    /// The tenant's ID.
    pub tenant: i64,
    /// Above this rate, watchers fall behind and take turns at reading history.
    pub bytes_per_second: u64,
    /// How many watchers receive each new revision without charge. The tenant's write rate bounds that work.
    pub free_watchers: usize,
}

#[derive(Debug)]
pub(crate) struct Share {
    pub(crate) allowance: Allowance,
    pub(crate) streams: usize,
    /// A token bucket: when the rate will have paid for all work so far.
    paid_at: Duration,
    /// The latest revision that matched a watcher, and how many more watchers get it without charge.
    free: (i64, usize),
    /// Unsynced watchers whose streams have room.
    runnable: BTreeSet<Slot>,
    /// Where the round robin through them continues.
    pub(crate) cursor: Slot,
    /// Its key in [`Shares::turns`].
    turn: Duration,
}

impl Share {
    /// Charges for offering a live event of `revision` to a watcher. False if it must be left to catch-up.
    // Not inlined, so that the matching loop stays small for watchers without a share.
    #[inline(never)]
    pub(crate) fn admits(
        &mut self,
        watcher: &mut Watcher,
        event: &Event,
        revision: i64,
        now: Duration,
    ) -> bool {
        if self.exempts(watcher, revision) {
            return true;
        }
        if self.paid_at.saturating_sub(now) >= LIVE_BURST {
            return false;
        }
        self.charge(live_cost(watcher, event), now);
        true
    }

    /// Whether `watcher` is among the first to match `revision`.
    fn exempts(&mut self, watcher: &mut Watcher, revision: i64) -> bool {
        if self.free.0 != revision {
            self.free = (revision, self.allowance.free_watchers);
        }
        if watcher.free_revision != revision && self.free.1 > 0 {
            self.free.1 -= 1;
            watcher.free_revision = revision;
        }
        watcher.free_revision == revision
    }

    pub(crate) fn charge(&mut self, cost: usize, now: Duration) {
        let rate = self.allowance.bytes_per_second.max(1);
        let time = Duration::from_nanos((cost as u64).saturating_mul(1_000_000_000) / rate);
        self.paid_at = self.paid_at.max(now).saturating_add(time);
    }

    /// The runnable watchers, in the order of their turns.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = Slot> {
        self.runnable.range(self.cursor..).chain(self.runnable.range(..self.cursor)).copied()
    }
}

/// The shares of all tenants, and the order in which they read history.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    pub(crate) all: Slab<Share>,
    by_tenant: BTreeMap<i64, Slot>,
    /// The shares with runnable watchers, smallest debt first.
    turns: BTreeSet<(Duration, Slot)>,
}

impl Shares {
    /// Creates or updates a tenant's share.
    pub(crate) fn set(&mut self, allowance: Allowance, now: Duration) -> Slot {
        if let Some(&slot) = self.by_tenant.get(&allowance.tenant) {
            self.all[slot].allowance = allowance;
            return slot;
        }

        // A share outlives its streams, or reconnecting would cancel its debt.
        if self.all.len() == self.all.capacity() {
            self.all.retain(|_, share| share.streams > 0 || share.paid_at > now);
            self.by_tenant.retain(|_, slot| self.all.contains(*slot));
        }

        let slot = self.all.insert(Share {
            allowance,
            streams: 0,
            paid_at: now,
            free: (0, 0),
            runnable: BTreeSet::new(),
            cursor: 0,
            turn: now,
        });
        self.by_tenant.insert(allowance.tenant, slot);
        slot
    }

    pub(crate) fn set_runnable(&mut self, share: Slot, watcher: Slot, is_runnable: bool) {
        let runnable = &mut self.all[share].runnable;
        let was_empty = runnable.is_empty();
        if is_runnable {
            runnable.insert(watcher);
        } else {
            runnable.remove(&watcher);
        }
        if was_empty != runnable.is_empty() {
            self.schedule(share, Duration::ZERO);
        }
    }

    /// Sets a share's next turn according to its debt, but not before `earliest`.
    pub(crate) fn schedule(&mut self, slot: Slot, earliest: Duration) {
        let share = &mut self.all[slot];
        self.turns.remove(&(share.turn, slot));
        if !share.runnable.is_empty() {
            share.turn = share.paid_at.max(earliest.saturating_add(CATCH_UP_BURST));
            self.turns.insert((share.turn, slot));
        }
    }

    /// When the next turn is due, and whose it is.
    pub(crate) fn next_turn(&self) -> Option<(Duration, Slot)> {
        self.turns.first().map(|(turn, slot)| (turn.saturating_sub(CATCH_UP_BURST), *slot))
    }
}
