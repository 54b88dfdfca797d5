//! The requests and responses that wait for memory. The holder that is using the least is served first.
//!
//! Small and large calls have different rooms, and so a line and an overdraft each. A line moves whenever its
//! overdraft is free. The call that has the large overdraft never waits, and the one that has the small overdraft waits
//! only in the large line. So calls that hold memory while they wait for more cannot deadlock.

use super::{Holder, Id, Kind, Ledger, Refused};
use std::task::{Poll, Waker};

/// A request lets one later request pass for each so many bytes of its size. So small ones go first, and none starves.
const TURN_BYTES: usize = 1 << 10;
/// The memory that it is using counts so many times, so that an idle holder's largest put goes before a busy holder.
const BUSY_WEIGHT: usize = 32;

/// A holder, a line (1 for large calls), and the order of arrival.
pub(crate) type Ticket = (usize, usize, usize);
/// The turn of a holder's oldest request, its ticket, and how many the line had served when it became the oldest.
pub(super) type Place = (usize, Ticket, usize);

#[derive(Debug)]
pub(super) struct Waiter {
    entry: Id,
    kind: Kind,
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
        self.check_anonymous(id, bytes)?;
        let holder = self.entries[id].holder;
        let line = usize::from(self.is_large(id, kind, bytes));
        // A holder's later requests would take all room that becomes free. So only a much smaller one may pass.
        let oldest = self.holders[holder].places[line].map(|place| self.waiters[&place.1].bytes);
        let may_pass =
            oldest.is_none_or(|it| bytes <= it / 4) || self.has_overdraft(id, kind, bytes);
        if may_pass && self.grant(id, kind, bytes) {
            return Ok(None);
        }

        self.is_short = true;
        self.arrivals += 1;
        let ticket = (holder, line, self.arrivals);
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
        for line in 0..2 {
            while let Some(&(_, ticket, _)) = self.lines[line].first()
                && let Waiter { entry, kind, bytes, .. } = self.waiters[&ticket]
                && (self.grant(entry, kind, bytes) || self.overdraw(entry, kind, bytes, line))
            {
                self.served[line] += 1;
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
        self.rank(ticket.0);
        Some(waiter)
    }

    /// Moves a holder to its places.
    pub(super) fn rank(&mut self, holder: usize) {
        let Holder { usage, places, .. } = &mut self.holders[holder];
        for (line, place) in places.iter_mut().enumerate() {
            let old = place.take().inspect(|old| _ = self.lines[line].remove(old));
            let oldest = self.waiters.range((holder, line, 0)..(holder, line + 1, 0)).next();
            let Some((&ticket, waiter)) = oldest else { continue };

            let since = old.filter(|old| old.1 == ticket).map_or(self.served[line], |old| old.2);
            let turn = since + (BUSY_WEIGHT * usage.busy[line] + waiter.bytes) / TURN_BYTES;
            self.lines[line].insert(*place.insert((turn, ticket, since)));
        }
    }
}
