//! Keeps lasting memory below the limit, so that calls always have room.
//!
//! Connections, watchers, waiting locks and open streams last for as long as their client wants, and are never ended.
//! So they have a smaller room. Anyone may fill fifteen sixteenths of it. The rest is for holders that have little
//! of the kind that they ask for. So a client that leaks watchers can still connect, cancel them and renew its leases.
//!
//! A connection is a holder, but a client can open many. So each also counts for an owner: its address, until a call
//! names its user. Users behind one load balancer therefore do not use up each other's share.

use super::rooms::PARTS;
use super::usage::Lasting;
use super::{HolderId, Id, Kind, Ledger, Name, SMALL_BYTES_MAX};
use std::sync::Arc;

/// The room for lasting memory, in [`PARTS`] of the limit. With 256 MiB, it takes 3,300 TLS clients with 20 watchers.
pub(super) const LASTING_PARTS: usize = 48;
/// What small holders may add to it for renewals, so that a room full of watchers and locks costs them no lease.
pub(super) const RENEWAL_PARTS: usize = 1;
/// The fraction of the room that a user or a connection leaves to small holders.
const KEPT_FRACTION: usize = 16;
/// A holder is small while it has at most this fraction of what is free. So it leaves room for many more.
const SMALL_FRACTION: usize = 4;

impl Ledger {
    /// Whether a holder may add so much of this kind. Only lasting memory can fail this test.
    pub(super) fn is_within_share(&self, holder: HolderId, kind: Kind, bytes: usize) -> bool {
        if !kind.is_lasting() {
            return true;
        }

        // A holder at its share can still renew its leases, even after its connections have taken their part.
        let kept = if kind == Kind::Renewal { self.kept_bytes() / 4 } else { self.kept_bytes() };
        // An owner leaves half as much, so that one connection at its share does not stop the others of its address.
        let owner = self.holders[holder].owner;
        self.may_grow(holder, kind, bytes, kept)
            && owner.is_none_or(|owner| self.may_grow(owner, kind, bytes, kept / 2))
    }

    /// Whether `kept` bytes of the room would stay free, or the holder is small.
    fn may_grow(&self, holder: HolderId, kind: Kind, bytes: usize, kept: usize) -> bool {
        let total = self.usage.lasting.sum() + bytes;
        let more = if kind == Kind::Renewal { self.limit / PARTS * RENEWAL_PARTS } else { 0 };
        let free = (self.lasting_room() + more).saturating_sub(total);
        let mut held = self.holders[holder].owned;
        held.replace(&Lasting::default(), &self.holders[holder].usage.lasting);
        total + kept <= self.lasting_room() || *held.of(kind) + bytes <= free / SMALL_FRACTION
    }

    fn lasting_room(&self) -> usize {
        self.limit / PARTS * LASTING_PARTS
    }

    fn kept_bytes(&self) -> usize {
        self.lasting_room() / KEPT_FRACTION
    }

    /// Whether the largest holders can add no more connections, watchers or locks.
    pub(crate) fn is_lasting_room_scarce(&self) -> bool {
        self.usage.lasting.sum() + SMALL_BYTES_MAX + self.kept_bytes() > self.lasting_room()
    }

    /// Makes a new connection count for its address.
    pub(crate) fn assign_to_address(&mut self, connection: Id, address: Arc<str>) {
        let address = self.join(Name::Address(address));
        self.set_owner(self.entries[connection].holder, Some(address));
    }

    /// Makes a connection count for a user instead. Returns false, and changes nothing, if that exceeds the user's share.
    pub(crate) fn assign_to_user(&mut self, connection: Id, user: &Arc<str>) -> bool {
        let holder = self.entries[connection].holder;
        let user = self.join(Name::User(user.clone()));
        let is_within_share = self.is_within_share(user, Kind::Connection, 0);

        if is_within_share {
            self.set_owner(holder, Some(user));
        } else {
            self.leave(user);
        }
        is_within_share
    }

    /// Leaves the former owner. The caller has joined the new one.
    pub(super) fn set_owner(&mut self, holder: HolderId, owner: Option<HolderId>) {
        let (own, none) = (self.holders[holder].usage.lasting, Lasting::default());
        if let Some(owner) = owner {
            self.holders[owner].owned.replace(&none, &own);
        }
        if let Some(former) = std::mem::replace(&mut self.holders[holder].owner, owner) {
            self.holders[former].owned.replace(&own, &none);
            self.leave(former);
        }
    }
}
