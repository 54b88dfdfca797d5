//! The requests and responses that wait for memory. The holder that has the least at that moment is served first.
//!
//! There are two lines, and neither can deadlock:
//! * The main line moves whenever the overdraft is free, and the call that has the overdraft never waits.
//! * Small responses wait only for their own reserve. Those who have it are sending, or wait in the main line.

use super::{Holder, Id, Kind, Ledger, Refused};
use std::task::Waker;

pub(super) const MAIN: usize = 0;
const SMALL_RESPONSES: usize = 1;
/// A smaller request goes first, but passes only as many arrivals as it is smaller by this amount. So none starves.
const TURN_BYTES: u64 = 1 << 10;

/// A holder, a line, and the order of arrival.
pub(crate) type Ticket = (usize, usize, u64);
/// What a holder has of the line's memory, and the turn and ticket of its oldest request.
pub(super) type Place = (usize, u64, Ticket);

#[derive(Debug)]
pub(super) struct Waiter {
    entry: Id,
    kind: Kind,
    pub(super) bytes: usize,
    waker: Option<Waker>,
}

impl Ledger {
    /// Grants memory for a request or a response, or returns a ticket for [`Self::is_served`].
    pub(crate) fn add_or_wait(
        &mut self,
        id: Id,
        kind: Kind,
        bytes: usize,
    ) -> Result<Option<Ticket>, Refused> {
        self.check_anonymous(id, bytes)?;
        let holder = self.entries[id].holder;
        let is_large = self.is_large(id, kind, bytes);
        // A large request must not pass an earlier one of its holder, which could then wait forever.
        let may_pass =
            !is_large || self.holders[holder].places[MAIN].is_none() || self.overdraft == Some(id);
        if may_pass && self.grant(id, kind, bytes, is_large) {
            return Ok(None);
        }

        self.is_short = true;
        self.arrivals += 1;
        let line = if kind == Kind::Response && !is_large { SMALL_RESPONSES } else { MAIN };
        let ticket = (holder, line, self.arrivals);
        self.waiters.insert(ticket, Waiter { entry: id, kind, bytes, waker: None });
        self.update(id, |entry| entry.waiting += bytes);

        self.serve_lines();
        Ok(self.waiters.contains_key(&ticket).then_some(ticket))
    }

    /// Whether the ticket's memory was granted. If not, `waker` is woken when it is.
    pub(crate) fn is_served(&mut self, ticket: Ticket, waker: &Waker) -> bool {
        self.waiters.get_mut(&ticket).map(|waiter| waiter.waker = Some(waker.clone())).is_none()
    }

    /// Leaves the line, or releases the memory if it was granted meanwhile.
    pub(crate) fn cancel(&mut self, id: Id, ticket: Ticket, kind: Kind, bytes: usize) {
        let granted = if self.end_wait(ticket).is_some() { 0 } else { bytes };
        self.release(id, kind, granted);
    }

    pub(super) fn serve_lines(&mut self) {
        for line in [MAIN, SMALL_RESPONSES] {
            while let Some(&(.., ticket)) = self.lines[line].first() {
                let Waiter { entry, kind, bytes, .. } = self.waiters[&ticket];
                let is_large = line == MAIN && self.is_large(entry, kind, bytes);
                let is_granted = self.grant(entry, kind, bytes, is_large);
                if !(is_granted || line == MAIN && self.overdraw(entry, kind, bytes)) {
                    break;
                }
                let waker = self.end_wait(ticket).and_then(|waiter| waiter.waker);
                self.woken.extend(waker);
            }
        }
    }

    fn end_wait(&mut self, ticket: Ticket) -> Option<Waiter> {
        let waiter = self.waiters.remove(&ticket)?;
        self.update(waiter.entry, |entry| entry.waiting -= waiter.bytes);
        self.entries[waiter.entry].progress.restart();
        // The call may have been identified since it got its ticket.
        self.rank(ticket.0);
        Some(waiter)
    }

    /// Moves a holder to its places.
    pub(super) fn rank(&mut self, holder: usize) {
        let Holder { usage, borrowed: [_, responses, ..], places, .. } = &mut self.holders[holder];
        for (line, held) in [(MAIN, usage.large), (SMALL_RESPONSES, *responses)] {
            let oldest = self.waiters.range((holder, line, 0)..(holder, line + 1, 0)).next();
            let place = oldest.map(|(&at, it)| (held, at.2 + it.bytes as u64 / TURN_BYTES, at));
            std::mem::replace(&mut places[line], place).map(|old| self.lines[line].remove(&old));
            self.lines[line].extend(place);
        }
    }
}
