//! The requests and responses that wait for memory. The holder that is using the least is served first.
//!
//! Small and large calls have a line and an overdraft each. The head of a line that has no room gets the overdraft as
//! soon as it is free, and may then grow whatever the total is. The call that has the large overdraft never waits, and
//! the one that has the small overdraft waits only in the large line. So calls that hold memory while they wait for more
//! cannot deadlock.

use super::usage::{Kind, Size};
use super::{Holder, HolderId, Id, Ledger, Refused};
use std::collections::BTreeSet;
use std::task::{Poll, Waker};

/// A request lets one later request pass for each so many bytes of its size. So small ones go first, and none starves.
const TURN_BYTES: usize = 1 << 10;
/// The memory that it is using counts so many times, so that an idle holder's largest put goes before a busy holder.
const BUSY_WEIGHT: usize = 32;

/// Identifies a waiter. The order of the fields puts a holder's waiters of one line side by side, the oldest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket {
    pub(super) holder: HolderId,
    pub(super) line: Size,
    pub(super) arrival: usize,
}

/// Where a holder stands in a line. The lowest turn is served first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    turn: usize,
    /// The holder's oldest waiter in this line.
    pub(super) ticket: Ticket,
    /// How many the line had served when that waiter became the oldest.
    since: usize,
}

#[derive(Debug, Default)]
pub(super) struct Line {
    /// One for each holder that waits.
    pub(super) places: BTreeSet<Place>,
    /// How many it has served, which is its clock.
    served: usize,
}

#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) entry: Id,
    pub(super) kind: Kind,
    pub(super) bytes: usize,
    waker: Option<Waker>,
}

impl Ledger {
    /// Grants memory for a request or a response, or returns a ticket for [`Self::poll_served`].
    pub(crate) fn add_or_wait(
        &mut self,
        id: Id,
        kind: Kind,
        bytes: usize,
    ) -> Result<Option<Ticket>, Refused> {
        self.check_anonymous(id, kind, bytes)?;
        let claim = self.claim(id, kind, bytes);
        // A holder's later requests would take all room that becomes free. So only a much smaller one may pass.
        let place = self.holders[claim.holder].places[claim.size];
        let may_pass = place.is_none_or(|oldest| bytes <= self.waiters[&oldest.ticket].bytes / 4)
            || self.has_overdraft(id, &claim);
        if may_pass && self.grant(id, &claim) {
            return Ok(None);
        }

        self.is_short = true;
        self.arrivals += 1;
        let ticket = Ticket { holder: claim.holder, line: claim.size, arrival: self.arrivals };
        self.waiters.insert(ticket, Waiter { entry: id, kind, bytes, waker: None });
        self.update(id, |entry| entry.waiting += bytes);

        self.serve_lines();
        Ok(self.waiters.contains_key(&ticket).then_some(ticket))
    }

    /// Ready once the ticket's memory is granted.
    pub(crate) fn poll_served(&mut self, ticket: Ticket, waker: &Waker) -> Poll<()> {
        let Some(waiter) = self.waiters.get_mut(&ticket) else { return Poll::Ready(()) };
        waiter.waker = Some(waker.clone());
        Poll::Pending
    }

    /// Leaves the line, or releases the memory if it was granted meanwhile.
    pub(crate) fn cancel(&mut self, id: Id, ticket: Ticket, kind: Kind, bytes: usize) {
        let granted = if self.end_wait(ticket).is_some() { 0 } else { bytes };
        self.release(id, kind, granted);
    }

    pub(super) fn serve_lines(&mut self) {
        for line in Size::ALL {
            while let Some(&Place { ticket, .. }) = self.lines[line].places.first()
                && let Waiter { entry, kind, bytes, .. } = self.waiters[&ticket]
                && let claim = self.claim(entry, kind, bytes)
                && (self.grant(entry, &claim) || self.overdraw(entry, kind, bytes, line))
            {
                self.lines[line].served += 1;
                let waker = self.end_wait(ticket).and_then(|waiter| waiter.waker);
                self.woken.extend(waker);
            }
        }
    }

    /// For a stream that got the large overdraft while it was waiting. The head of its line may wait for that overdraft.
    pub(super) fn serve_out_of_turn(&mut self, id: Id) {
        while self.entries[id].waiting > 0
            && let Some((&ticket, _)) = self.waiters.iter().find(|(_, it)| it.entry == id)
            && let Some(Waiter { kind, bytes, waker, .. }) = self.end_wait(ticket)
        {
            self.add(id, kind, bytes);
            self.woken.extend(waker);
        }
    }

    fn end_wait(&mut self, ticket: Ticket) -> Option<Waiter> {
        let waiter = self.waiters.remove(&ticket)?;
        self.update(waiter.entry, |entry| entry.waiting -= waiter.bytes);
        // The time spent waiting for memory is not the client's fault.
        self.entries[waiter.entry].progress.advanced_at = None;
        // The call may have been identified since it got its ticket.
        self.rank(ticket.holder);
        Some(waiter)
    }

    /// Moves a holder to its places.
    pub(super) fn rank(&mut self, holder: HolderId) {
        let Holder { usage, places, .. } = &mut self.holders[holder];
        for size in Size::ALL {
            let line = &mut self.lines[size];
            let old = places[size].take().inspect(|old| _ = line.places.remove(old));
            let [first, last] =
                [0, usize::MAX].map(|arrival| Ticket { holder, line: size, arrival });
            let Some((&ticket, oldest)) = self.waiters.range(first..=last).next() else { continue };

            let since = old.filter(|old| old.ticket == ticket).map_or(line.served, |old| old.since);
            let turn = since + (BUSY_WEIGHT * usage.busy[size] + oldest.bytes) / TURN_BYTES;
            line.places.insert(*places[size].insert(Place { turn, ticket, since }));
        }
    }
}
