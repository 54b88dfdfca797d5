//! Decides who may hold memory. It does no I/O, and takes the time as an argument.
//!
//! Each connection and each call has one entry. An entry belongs to a holder: a user, or else its connection.
//!
//! # Invariants
//! * A request for memory that fits below the limit is granted at once. Only two things come before that rule:
//!   the cap for anonymous callers, and the order of one holder's requests that are already waiting.
//! * Above the limit, the holders that have the most are stopped first. Nobody waits forever: see [`lines`].
//! * Granted memory exceeds the limit by no more than the reserves and the two calls that have the overdrafts.
//! * Connections fill their buffers without asking, and count them at once. At the limit, they fill them only as far
//!   as [`Ledger::write_bytes_max`] allows, and to the end of that HTTP/2 frame.

mod lines;
mod stalls;

pub use stalls::Direction;

use drystone_api::errors::EtcdError;
use lines::{Place, Ticket, Waiter};
use slab::Slab;
use stalls::Progress;
use std::array::from_fn;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;

/// A call that holds more than this is large.
pub(super) const SMALL_BYTES_MAX: usize = 64 << 10;
/// What a watch stream's fixed cost covers of all that it pins. So it can always take one short event.
const PREPAID_PIN_BYTES: usize = 1_536;
/// The reserves are measured in these parts of the limit.
const PARTS: usize = 40;
/// How far the total may be above the limit and the separate reserves for each of these to grow. Large calls stop
/// first, so whatever they release goes to events, watchers and connections before it goes to the next call.
const LARGE_PARTS: usize = 4;
const LASTING_PARTS: usize = 6;
/// Separate reserves for small requests, small responses, small events, state, renewals and connections, so that
/// no amount of one kind can stop the others.
const RESERVE_PARTS: [usize; 6] = [6, 4, 2, 2, 1, 2];
/// An oversized revision is borrowed too, but from no reserve. So others lose no room to it.
const OVERSIZED: usize = RESERVE_PARTS.len();
/// What the buffers of all connections share at the limit. Each write may take a sixteenth of what is left of it.
const BUFFER_PARTS: usize = 2;
/// A connection's fixed cost covers a write of this size.
const WRITE_BYTES_MIN: usize = 1 << 10;
/// The cap for all anonymous callers together: a sixteenth of the limit, and at most this.
const ANONYMOUS_BYTES_MAX: usize = 32 << 20;
/// What a connection may hold beyond that cap, so that a flood cannot prevent a login.
const LOGIN_BYTES: usize = 32 << 10;

pub(super) type Id = usize;

/// Who pays for a call.
#[derive(Clone, Debug, Default)]
pub enum Payer {
    /// Authentication is disabled.
    #[default]
    Connection,
    /// The call has no valid credentials. Without room, a single request gets this error, so that its client logs in.
    Anonymous(EtcdError),
    User(Arc<str>),
}

/// What memory is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A call and its request, which are released when the call ends.
    Call,
    /// What an upload cannot wait for, such as data that was already sent. It counts as small, whatever its call holds.
    InFlight,
    /// A response, or a stream's own copy of events.
    Response,
    /// What a write's response needs beyond its estimate. It cannot wait, so it may use the room for watchers.
    Applied,
    /// Shared watch events. They count against each stream that pins them, but not toward the total.
    Pinned,
    /// The part of a stream's pins that had no room, usually one huge revision. It takes the large overdraft.
    Oversized,
    /// Watchers and waiting locks, which last for as long as the client wants.
    State,
    /// A stream of lease renewals.
    Renewal,
    Connection,
    /// What a connection could not write or decode yet, and a stream's references to its events.
    Buffer,
}

impl Kind {
    /// The index in [`RESERVE_PARTS`].
    fn reserve(self) -> Option<usize> {
        match self {
            Self::Call | Self::InFlight => Some(0),
            Self::Response | Self::Applied => Some(1),
            Self::Pinned => Some(2),
            Self::State => Some(3),
            Self::Renewal => Some(4),
            Self::Connection => Some(5),
            Self::Buffer | Self::Oversized => None,
        }
    }
}

/// The bytes of an entry, of a holder, or of everyone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Requests and responses.
    pub calls: usize,
    /// Connections, watchers, waiting locks and open streams.
    pub lasting: usize,
    buffers: usize,
    pinned: usize,
    oversized: usize,
    /// The part of the above that belongs to anonymous calls, with what they wait for.
    anonymous: usize,
    /// What small and large calls have, unless they are waiting. A call that waits cannot release anything.
    busy: [usize; 2],
    /// What was taken from each reserve. Only the entry that took it repays it, or a holder could keep its small
    /// calls and borrow again whenever a large one ends.
    borrowed: [usize; 7],
}

impl Usage {
    /// The memory that is really held.
    pub fn bytes(&self) -> usize {
        self.calls + self.lasting + self.buffers
    }

    /// What makes a call large. An oversized revision and its copy do not, so that the stream's other watchers go on.
    fn weight(&self) -> usize {
        self.pinned.saturating_sub(self.oversized) + if self.oversized > 0 { 0 } else { self.calls }
    }

    fn of(&mut self, kind: Kind) -> &mut usize {
        match kind {
            Kind::Call | Kind::InFlight | Kind::Response | Kind::Applied => &mut self.calls,
            Kind::Buffer => &mut self.buffers,
            Kind::Pinned => &mut self.pinned,
            Kind::Oversized => &mut self.oversized,
            Kind::State | Kind::Renewal | Kind::Connection => &mut self.lasting,
        }
    }

    fn replace(&mut self, old: &Self, new: &Self) {
        // A sum includes its old part, so it needs no check for overflow.
        let sum = |sum: usize, old, new| sum.wrapping_sub(old).wrapping_add(new);
        self.calls = sum(self.calls, old.calls, new.calls);
        self.lasting = sum(self.lasting, old.lasting, new.lasting);
        self.buffers = sum(self.buffers, old.buffers, new.buffers);
        self.pinned = sum(self.pinned, old.pinned, new.pinned);
        self.oversized = sum(self.oversized, old.oversized, new.oversized);
        self.anonymous = sum(self.anonymous, old.anonymous, new.anonymous);
        self.busy = from_fn(|line| sum(self.busy[line], old.busy[line], new.busy[line]));
        self.borrowed = from_fn(|it| sum(self.borrowed[it], old.borrowed[it], new.borrowed[it]));
    }
}

#[derive(Debug, Default)]
struct Holder {
    /// A user's name, or a connection's address for the log.
    name: Arc<str>,
    is_user: bool,
    entries: usize,
    usage: Usage,
    /// Where it stands in each line.
    places: [Option<Place>; 2],
}

#[derive(Debug, Default)]
struct Entry {
    holder: usize,
    /// The entry of its connection, which outlives it.
    connection: Id,
    is_anonymous: bool,
    usage: Usage,
    waiting: usize,
    progress: Progress,
}

/// There is no room, and the caller cannot wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Refused;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    limit: usize,
    pub(super) usage: Usage,
    /// What occupies each reserve.
    borrowed: [usize; 7],
    entries: Slab<Entry>,
    holders: Slab<Holder>,
    users: BTreeMap<Arc<str>, usize>,
    waiters: BTreeMap<Ticket, Waiter>,
    lines: [BTreeSet<Place>; 2],
    arrivals: usize,
    /// How many each line has served, which is its clock.
    served: [usize; 2],
    /// One small and one large call that may grow whatever the total is, usually until they end.
    overdrafts: [Option<Id>; 2],
    /// The largest refusal since the last sweep, and whether the anonymous callers' cap caused one.
    refused_bytes: usize,
    has_refused_anonymous: bool,
    /// Set at the limit. Only a sweep clears it, so that it does not flap.
    pub(super) is_short: bool,
    /// The tasks that the caller must wake.
    pub(super) woken: Vec<Waker>,
}

impl Ledger {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, ..Self::default() }
    }

    pub(super) fn usage_of(&self, user: &str) -> Usage {
        self.users.get(user).map(|holder| self.holders[*holder].usage).unwrap_or_default()
    }

    pub(super) fn largest_holder(&self) -> Option<(Arc<str>, usize)> {
        let held = |it: &Holder| it.usage.bytes() + it.usage.pinned;
        let (_, holder) = self.holders.iter().max_by_key(|(_, it)| held(it))?;
        Some((holder.name.clone(), held(holder)))
    }

    pub(super) fn write_bytes_max(&self) -> usize {
        let room = (self.limit / PARTS * BUFFER_PARTS).saturating_sub(self.usage.buffers);
        if self.is_short { WRITE_BYTES_MIN.max(room / 16) } else { usize::MAX }
    }

    /// An empty entry that is its own holder.
    pub(super) fn open_connection(&mut self, name: Arc<str>) -> Id {
        let holder = self.holders.insert(Holder { name, entries: 1, ..Holder::default() });
        let connection = self.entries.vacant_key();
        self.entries.insert(Entry { holder, connection, ..Entry::default() })
    }

    pub(super) fn open_call(&mut self, connection: Id, payer: &Payer) -> Id {
        let holder = match payer {
            Payer::User(user) => self.holder_of(user),
            Payer::Connection | Payer::Anonymous(_) => self.entries[connection].holder,
        };
        self.holders[holder].entries += 1;
        let is_anonymous = matches!(payer, Payer::Anonymous(_));
        self.entries.insert(Entry { holder, connection, is_anonymous, ..Entry::default() })
    }

    fn holder_of(&mut self, user: &Arc<str>) -> usize {
        *self.users.entry(user.clone()).or_insert_with(|| {
            self.holders.insert(Holder { name: user.clone(), is_user: true, ..Holder::default() })
        })
    }

    /// Moves a call and all that it holds from its connection to a user. If it is waiting, it keeps its ticket.
    pub(super) fn identify(&mut self, id: Id, user: &Arc<str>) {
        let Entry { holder: former, usage, .. } = self.entries[id];
        assert!(!self.holders[former].is_user, "a caller is identified once");
        let holder = self.holder_of(user);
        self.holders[holder].entries += 1;

        self.update(id, |entry| (entry.usage, entry.is_anonymous) = Default::default());
        self.leave(former);
        self.update(id, |entry| (entry.holder, entry.usage) = (holder, usage));
    }

    /// Releases all that an entry still holds.
    pub(super) fn close(&mut self, id: Id) {
        let Entry { holder, usage, waiting, .. } = self.entries[id];
        assert_eq!((waiting, usage.pinned), (0, 0), "waits and pins keep their entry open");
        self.update(id, |entry| entry.usage = Usage::default());
        self.repay(usage.borrowed);

        self.entries.remove(id);
        self.leave(holder);
        self.overdrafts = self.overdrafts.map(|it| it.filter(|it| *it != id));
        self.serve_lines();
    }

    fn leave(&mut self, holder: usize) {
        self.holders[holder].entries -= 1;
        if self.holders[holder].entries == 0
            && let Holder { name, is_user: true, .. } = self.holders.remove(holder)
        {
            self.users.remove(&name);
        }
    }

    /// Grants memory to a caller that cannot wait.
    pub(super) fn try_add(&mut self, id: Id, kind: Kind, bytes: usize) -> Result<(), Refused> {
        self.check_anonymous(id, bytes)?;
        if self.grant(id, kind, bytes) || kind == Kind::Oversized && self.oversize(id, bytes) {
            return Ok(());
        }

        self.refused_bytes = self.refused_bytes.max(bytes);
        self.is_short = true;
        Err(Refused)
    }

    /// Gives a stream the large overdraft for events without room. Nothing else could deliver a huge revision.
    fn oversize(&mut self, id: Id, bytes: usize) -> bool {
        // Others wait until the events are sent, so no long backlog may be ahead of them.
        let Usage { pinned, oversized, .. } = self.entries[id].usage;
        if oversized > 0 || pinned > bytes || !self.is_large(id, Kind::Pinned, bytes) {
            return false;
        }

        // If these events alone exceed the limit, others have needed the overdraft only since they were encoded.
        // Two huge revisions at once would take too much memory, though.
        let excess = self.usage.bytes().saturating_sub(self.limit);
        // What does not fit twice into the room for events would wait for as long as other calls keep the reserves full.
        let part = self.limit / PARTS;
        let reserves = LASTING_PARTS * part + self.borrowed[..OVERSIZED].iter().sum::<usize>();
        let is_too_large = 2 * bytes > (LASTING_PARTS - LARGE_PARTS) * part;
        let excused = if is_too_large && self.events_go_first() { reserves } else { 0 };
        let is_cause = excess <= bytes + excused && self.usage.oversized <= self.limit / 4;
        self.overdrafts[1].take_if(|_| is_cause);

        let is_next = is_cause || self.waiters.is_empty();
        let is_granted = is_next && self.overdraw(id, Kind::Oversized, bytes, 1);
        if is_granted {
            self.lend(id, OVERSIZED, bytes.min(excess));
            self.serve_out_of_turn(id);
            self.serve_lines();
        }
        is_granted
    }

    /// Whether calls hold more than events, which count among them. Otherwise slow watchers would crowd out all calls.
    fn events_go_first(&self) -> bool {
        2 * self.usage.pinned <= self.usage.calls
    }

    /// Counts memory that is already in use, and cannot be given up.
    pub(super) fn add(&mut self, id: Id, kind: Kind, bytes: usize) {
        self.update(id, |entry| *entry.usage.of(kind) += bytes);
        self.is_short |= self.usage.bytes() > self.limit;
    }

    pub(super) fn release(&mut self, id: Id, kind: Kind, bytes: usize) {
        let debts = self.entries[id].usage.borrowed;
        self.update(id, |Entry { usage, .. }| {
            *usage.of(kind) -= bytes;
            // Calls and events repay last, because they change their form and their size while they are sent.
            usage.borrowed = from_fn(|reserve| match reserve {
                ..=2 => debts[reserve].min(usage.calls + usage.pinned),
                OVERSIZED => debts[reserve].min(usage.oversized),
                _ if kind.reserve() == Some(reserve) => debts[reserve].saturating_sub(bytes),
                _ => debts[reserve],
            });
        });
        let Usage { lasting, calls, oversized, borrowed, .. } = self.entries[id].usage;
        self.repay(from_fn(|reserve| debts[reserve] - borrowed[reserve]));

        // A stream keeps its overdraft until it has sent the revision or the response that it got with it.
        let is_sent = matches!(kind, Kind::Response | Kind::Oversized) && calls <= SMALL_BYTES_MAX;
        if lasting > 0 && oversized == 0 && (is_sent || calls == 0) {
            self.overdrafts = self.overdrafts.map(|it| it.filter(|it| *it != id));
        }
        self.serve_lines();
    }

    fn update(&mut self, id: Id, change: impl FnOnce(&mut Entry)) {
        let entry = &mut self.entries[id];
        let old = entry.usage;
        change(entry);

        let weight = entry.usage.weight();
        let busy = if weight > SMALL_BYTES_MAX { [0, weight] } else { [weight, 0] };
        entry.usage.busy = if entry.waiting == 0 { busy } else { [0; 2] };
        entry.usage.anonymous =
            if entry.is_anonymous { entry.usage.bytes() + entry.waiting } else { 0 };
        let holder = entry.holder;
        self.holders[holder].usage.replace(&old, &entry.usage);
        self.usage.replace(&old, &entry.usage);
        if self.is_short {
            self.rank(holder);
        }
    }

    /// Whether a request counts as large, which is also the index of its line and its overdraft.
    fn is_large(&self, id: Id, kind: Kind, more: usize) -> bool {
        matches!(kind, Kind::Call | Kind::Response | Kind::Pinned)
            && self.entries[id].usage.weight() + more > SMALL_BYTES_MAX
    }

    fn check_anonymous(&mut self, id: Id, bytes: usize) -> Result<(), Refused> {
        let entry = &self.entries[id];
        let is_refused = entry.is_anonymous
            && self.usage.anonymous + bytes > ANONYMOUS_BYTES_MAX.min(self.limit / 16)
            && self.holders[entry.holder].usage.anonymous + bytes > LOGIN_BYTES;
        self.has_refused_anonymous |= is_refused;
        if is_refused { Err(Refused) } else { Ok(()) }
    }

    fn grant(&mut self, id: Id, kind: Kind, bytes: usize) -> bool {
        let added = if kind == Kind::Pinned { 0 } else { bytes };
        let has_room = self.usage.bytes() + added <= self.limit
            || kind == Kind::Pinned && self.entries[id].usage.pinned + bytes <= PREPAID_PIN_BYTES
            || self.has_overdraft(id, kind, bytes)
            || self.borrow(id, kind, bytes, added);
        if has_room {
            self.add(id, kind, bytes);
        }
        has_room
    }

    fn has_overdraft(&self, id: Id, kind: Kind, bytes: usize) -> bool {
        matches!(kind, Kind::Call | Kind::Response | Kind::Applied)
            && self.overdrafts[self.is_large(id, kind, bytes).into()..].contains(&Some(id))
    }

    /// A holder may go above the limit until it holds as much as is left there. So the largest holders are
    /// stopped first, and each leaves room for smaller ones. `added` is the part that is not in the total yet.
    fn borrow(&mut self, id: Id, kind: Kind, bytes: usize, added: usize) -> bool {
        let is_large = self.is_large(id, kind, bytes);
        let overdrawn = self.overdrafts[1].map_or(0, |it| self.entries[it].usage.calls);
        let covered = self.limit + overdrawn + self.borrowed.iter().sum::<usize>();
        let excess = self.usage.bytes().saturating_sub(covered);
        // A call leaves room for two more of its size, and a pin for none: its event is counted already.
        let needed = bytes + 2 * added;
        let fits = |held, used, parts| held + used + needed <= self.limit / PARTS * parts;

        // Lasting memory counts against a holder only if that alone has reached the limit.
        let holder = &self.holders[self.entries[id].holder];
        let is_open_ended = matches!(kind, Kind::State | Kind::Renewal);
        let is_cause = is_open_ended && self.usage.lasting > self.limit;
        let lasting = if is_cause { holder.usage.lasting } else { 0 };
        if is_large {
            // Events have no place in the line, whose calls would take all of their room as soon as it is free.
            let is_behind_oversized = kind == Kind::Pinned && self.entries[id].usage.oversized > 0;
            let goes_first = kind == Kind::Pinned && !is_behind_oversized && self.events_go_first();
            let parts = if goes_first { LASTING_PARTS } else { LARGE_PARTS };
            let has_room = fits(holder.usage.busy[1], excess, parts);
            // What queues behind an oversized revision stays for long, and must not take the room of others.
            if has_room && is_behind_oversized {
                self.lend(id, OVERSIZED, bytes);
            }
            return has_room;
        }
        let goes_first = is_open_ended || matches!(kind, Kind::Connection | Kind::Applied);
        if goes_first && fits(lasting, excess, LASTING_PARTS) {
            return true;
        }

        let Some(reserve) = kind.reserve() else { return false };
        // Too many watchers and locks must not cost a holder its leases.
        let lasting = if kind == Kind::State { lasting } else { 0 };
        let held = holder.usage.borrowed[reserve].min(self.borrowed[reserve]).max(lasting);
        // Slow receivers collect responses and events. They leave half of those reserves to holders that have hardly any.
        let is_busy = matches!(kind, Kind::Response | Kind::Pinned)
            && holder.usage.busy[0] > SMALL_BYTES_MAX / 2;
        let parts = RESERVE_PARTS[reserve] / if is_busy { 2 } else { 1 };
        let has_room = fits(held, self.borrowed[reserve], parts);
        if has_room {
            self.lend(id, reserve, bytes);
        }
        has_room
    }

    fn lend(&mut self, id: Id, reserve: usize, bytes: usize) {
        self.update(id, |entry| entry.usage.borrowed[reserve] += bytes);
        self.borrowed[reserve] += bytes;
    }

    fn repay(&mut self, repaid: [usize; 7]) {
        // What has found room below the limit no longer occupies a reserve.
        let excess = self.usage.bytes().saturating_sub(self.limit);
        self.borrowed = from_fn(|it| self.borrowed[it].saturating_sub(repaid[it]).min(excess));
    }

    fn overdraw(&mut self, id: Id, kind: Kind, bytes: usize, line: usize) -> bool {
        let is_free = *self.overdrafts[line].get_or_insert(id) == id;
        if is_free {
            self.add(id, kind, bytes);
        }
        is_free
    }
}

#[cfg(test)]
mod tests;
