//! Decides whether a claim has room. It has if it fits into one of these, which are tried in order:
//!
//! 1. The limit, where everyone is equal.
//! 2. The overdraft that its call already has. Only the head of a line gets one: see [`super::lines`].
//! 3. The headroom above the limit, for large calls and for what goes before them.
//! 4. The reserve of its kind, if it is small.
//!
//! Above the limit, a holder may grow until it holds as much as is left there. So the largest holders are stopped
//! first, and each leaves room for smaller ones.

use super::usage::{Kind, Loans, Reserve, SMALL_BYTES_MAX, Size, Usage};
use super::{HolderId, Id, Ledger};
use std::collections::BTreeMap;

/// The rooms above the limit are measured in these parts of it.
pub(super) const PARTS: usize = 50;
/// The headroom, which lets a small holder's large call pass slow clients that fill the limit.
pub(super) const HEADROOM_PARTS: usize = 6;
/// Large calls stop here, so whatever they release goes to events, watchers and connections before the next call.
pub(super) const LARGE_CALL_PARTS: usize = 4;
/// What a watch stream's fixed cost covers of all that it pins. So it can always take one short event.
pub(super) const PREPAID_PIN_BYTES: usize = 1_536;

impl Reserve {
    /// Requests have the most, because a refused request fails, whereas responses and events wait.
    pub(super) fn parts(self) -> usize {
        match self {
            Self::Requests => 6,
            Self::Responses => 4,
            Self::State => 3,
            Self::Events => 2,
            Self::Renewals => 1,
            Self::Oversized => 0,
        }
    }
}

/// Memory that an entry asks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) holder: HolderId,
    pub(super) kind: Kind,
    pub(super) bytes: usize,
    /// That of the call, once it has these bytes.
    pub(super) size: Size,
    /// Whether these are events that would queue behind an oversized revision.
    is_behind_oversized: bool,
}

impl Claim {
    /// The part that is not in the total yet. An event was counted when it was encoded.
    pub(super) fn added_bytes(&self) -> usize {
        if self.kind == Kind::Pinned { 0 } else { self.bytes }
    }
}

/// Where a claim fits above the limit.
#[derive(Clone, Copy, Debug)]
enum Room {
    Headroom,
    Loan(Reserve),
}

/// What some entries hold together.
#[derive(Debug, Default)]
pub(super) struct Group {
    total: Usage,
    by_holder: BTreeMap<HolderId, Usage>,
    has_large_overdraft: bool,
}

/// The sums that decide a claim above the limit.
#[derive(Debug)]
struct Balance {
    limit: usize,
    total: Usage,
    /// The usage of the claim's holder.
    holder: Usage,
    lent: Loans,
    /// What the call with the large overdraft holds.
    overdrawn: usize,
}

impl Balance {
    fn room_for(&self, claim: &Claim) -> Option<Room> {
        match claim.size {
            Size::Small => self.room_for_small(claim),
            Size::Large => self.room_for_large(claim),
        }
    }

    fn room_for_large(&self, claim: &Claim) -> Option<Room> {
        // Events have no place in the line, whose calls would take all of their room as soon as it is free.
        let goes_first = claim.kind == Kind::Pinned
            && !claim.is_behind_oversized
            && events_go_first(&self.total);
        let parts = if goes_first { HEADROOM_PARTS } else { LARGE_CALL_PARTS };
        // The events behind all oversized revisions share one room, even those of streams that wait and so are not busy.
        let queued = self.total.loans[Reserve::Oversized].saturating_sub(self.total.oversized);
        let held = self.holder.busy.large.max(if claim.is_behind_oversized { queued } else { 0 });
        if !self.fits(claim, held + self.used_headroom(), parts) {
            return None;
        }

        // What queues behind an oversized revision stays for long, and must not take the room of others.
        Some(if claim.is_behind_oversized {
            Room::Loan(Reserve::Oversized)
        } else {
            Room::Headroom
        })
    }

    fn room_for_small(&self, claim: &Claim) -> Option<Room> {
        let goes_first = claim.kind.is_lasting() || claim.kind == Kind::Applied;
        if goes_first && self.fits(claim, self.used_headroom(), HEADROOM_PARTS) {
            return Some(Room::Headroom);
        }

        let reserve = claim.kind.reserve()?;
        let held = self.holder.loans[reserve].min(self.lent[reserve]);
        // Slow receivers collect responses and events. They leave half of those reserves to holders that have hardly any.
        let is_busy = matches!(claim.kind, Kind::Response | Kind::Pinned)
            && self.holder.busy.small > SMALL_BYTES_MAX / 2;
        let parts = if is_busy { reserve.parts() / 2 } else { reserve.parts() };
        self.fits(claim, held + self.lent[reserve], parts).then_some(Room::Loan(reserve))
    }

    /// What is above the limit, and neither borrowed nor overdrawn.
    fn used_headroom(&self) -> usize {
        self.total.bytes().saturating_sub(self.limit + self.overdrawn + self.lent.sum())
    }

    /// Whether a claim fits into so many parts, of which `taken` bytes are in use or kept for smaller holders.
    fn fits(&self, claim: &Claim, taken: usize, parts: usize) -> bool {
        // A call leaves room for two more of its size.
        taken + claim.bytes + 2 * claim.added_bytes() <= self.limit / PARTS * parts
    }
}

/// Whether calls hold more than events, which count among them. Otherwise slow watchers would crowd out all calls.
pub(super) fn events_go_first(total: &Usage) -> bool {
    2 * total.pinned <= total.calls
}

impl Ledger {
    pub(super) fn claim(&self, id: Id, kind: Kind, bytes: usize) -> Claim {
        let entry = &self.entries[id];
        let size = match kind {
            Kind::Call | Kind::Response | Kind::Pinned => Size::of(entry.usage.weight() + bytes),
            _ => Size::Small,
        };
        let is_behind_oversized = kind == Kind::Pinned && entry.usage.oversized > 0;
        Claim { holder: entry.holder, kind, bytes, size, is_behind_oversized }
    }

    /// Counts the memory if it has room.
    pub(super) fn grant(&mut self, id: Id, claim: &Claim) -> bool {
        let has_room = self.usage.bytes() + claim.added_bytes() <= self.limit
            || self.is_prepaid(id, claim)
            || self.has_overdraft(id, claim)
            || self.borrow(id, claim);
        if has_room {
            self.add(id, claim.kind, claim.bytes);
        }
        has_room
    }

    fn is_prepaid(&self, id: Id, claim: &Claim) -> bool {
        claim.kind == Kind::Pinned
            && self.entries[id].usage.pinned + claim.bytes <= PREPAID_PIN_BYTES
    }

    /// The large overdraft covers small claims too.
    pub(super) fn has_overdraft(&self, id: Id, claim: &Claim) -> bool {
        matches!(claim.kind, Kind::Call | Kind::Response | Kind::Applied)
            && [claim.size, Size::Large].iter().any(|size| self.overdrafts[*size] == Some(id))
    }

    fn borrow(&mut self, id: Id, claim: &Claim) -> bool {
        let room = self.balance(claim).room_for(claim);
        if let Some(Room::Loan(reserve)) = room {
            self.lend(id, reserve, claim.bytes);
        }
        room.is_some()
    }

    /// Whether a claim would have room once these entries have ended. Their events are taken to be freed too, although
    /// another stream may pin them.
    pub(super) fn has_room_without(&self, claim: &Claim, ended: &Group) -> bool {
        let none = Usage::default();
        let mut after = self.balance(claim);
        after.holder.replace(ended.by_holder.get(&claim.holder).unwrap_or(&none), &none);
        after.total.replace(&ended.total, &none);
        after.total.calls = after.total.calls.saturating_sub(ended.total.pinned);
        after.lent = Loans::from_fn(|it| self.lent[it].saturating_sub(ended.total.loans[it]));
        after.overdrawn = if ended.has_large_overdraft { 0 } else { after.overdrawn };

        after.total.bytes() + claim.added_bytes() <= self.limit || after.room_for(claim).is_some()
    }

    pub(super) fn group(&self, entries: impl Iterator<Item = Id>) -> Group {
        let mut group = Group::default();
        for id in entries {
            let entry = &self.entries[id];
            group.total.add(&entry.usage);
            group.by_holder.entry(entry.holder).or_default().add(&entry.usage);
            group.has_large_overdraft |= self.overdrafts.large == Some(id);
        }
        group
    }

    fn balance(&self, claim: &Claim) -> Balance {
        Balance {
            limit: self.limit,
            total: self.usage,
            // The holder of a refused claim may have left.
            holder: self.holders.get(claim.holder).map(|it| it.usage).unwrap_or_default(),
            lent: self.lent,
            overdrawn: self.overdrafts.large.map_or(0, |id| self.entries[id].usage.calls),
        }
    }

    pub(super) fn lend(&mut self, id: Id, reserve: Reserve, bytes: usize) {
        self.update(id, |entry| entry.usage.loans[reserve] += bytes);
        self.lent[reserve] += bytes;
    }

    pub(super) fn repay(&mut self, repaid: &Loans) {
        // What has found room below the limit no longer occupies a reserve.
        let excess = self.excess();
        self.lent = Loans::from_fn(|it| self.lent[it].saturating_sub(repaid[it]).min(excess));
    }

    /// Counts the memory if the overdraft for this size is free, or already the entry's.
    pub(super) fn overdraw(&mut self, id: Id, kind: Kind, bytes: usize, size: Size) -> bool {
        let is_free = *self.overdrafts[size].get_or_insert(id) == id;
        if is_free {
            self.add(id, kind, bytes);
        }
        is_free
    }

    pub(super) fn end_overdrafts(&mut self, id: Id) {
        for size in Size::ALL {
            self.overdrafts[size].take_if(|it| *it == id);
        }
    }
}
