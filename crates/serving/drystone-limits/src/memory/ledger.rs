//! Decides who may hold memory. It does no I/O, and takes the time as an argument.
//!
//! Each connection and each call has one entry. An entry belongs to a holder: a user, or else its connection.
//!
//! * [`rooms`] decides who gets memory, and [`oversized`] adds the exception for huge revisions.
//! * [`lines`] decides who is next among those that wait. Only requests and responses wait. All else is refused.
//! * [`stalls`] decides who is ended.
//!
//! # Invariants
//! * A request for memory that fits below the limit is granted at once. Only two things come before that rule:
//!   the cap for anonymous callers, and the order of one holder's requests that are already waiting.
//! * Above the limit, the holders that have the most are stopped first. Nobody waits forever.
//! * Granted memory exceeds the limit by no more than the headroom, the reserves and the two calls that have the
//!   overdrafts.
//! * Connections fill their buffers without asking, and count them at once. At the limit, they fill them only as far
//!   as [`Ledger::write_bytes_max`] allows, and to the end of that HTTP/2 frame.
//! * The usage of a holder is the sum of its entries, and the total is the sum of the holders.

mod lines;
mod oversized;
mod rooms;
mod stalls;
mod usage;

pub use stalls::Direction;
pub(super) use usage::SMALL_BYTES_MAX;
pub use usage::{Kind, Usage};

use drystone_api::errors::EtcdError;
use lines::{Line, Place, Ticket, Waiter};
use rooms::PARTS;
use slab::Slab;
use stalls::Progress;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;
use usage::{BySize, Loans, Reserve, Size};

/// What the buffers of all connections share at the limit. Each write may take a sixteenth of what is left of it.
const BUFFER_PARTS: usize = 2;
/// A connection's fixed cost covers a write of this size.
const WRITE_BYTES_MIN: usize = 1 << 10;
/// Anonymous callers only need to log in. Together they get a sixteenth of the limit, and at most this.
const ANONYMOUS_BYTES_MAX: usize = 32 << 20;
/// What a connection may hold beyond that cap, so that a flood cannot prevent a login.
const LOGIN_BYTES: usize = 32 << 10;

/// The key of an entry.
pub(super) type Id = usize;
type HolderId = usize;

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

#[derive(Debug, Default)]
struct Holder {
    /// A user's name, or a connection's address for the log.
    name: Arc<str>,
    is_user: bool,
    entries: usize,
    usage: Usage,
    /// Where it stands in each line.
    places: BySize<Option<Place>>,
}

#[derive(Debug, Default)]
struct Entry {
    holder: HolderId,
    /// The entry of its connection, which outlives it.
    connection: Id,
    is_anonymous: bool,
    usage: Usage,
    /// The bytes of its waiters.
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
    lent: Loans,
    entries: Slab<Entry>,
    holders: Slab<Holder>,
    users: BTreeMap<Arc<str>, HolderId>,
    waiters: BTreeMap<Ticket, Waiter>,
    lines: BySize<Line>,
    arrivals: usize,
    /// One small and one large call that may grow whatever the total is, usually until they end.
    overdrafts: BySize<Option<Id>>,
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
        let (_, holder) = self.holders.iter().max_by_key(|(_, it)| it.usage.bytes_with_pins())?;
        Some((holder.name.clone(), holder.usage.bytes_with_pins()))
    }

    /// How far the total is above the limit.
    fn excess(&self) -> usize {
        self.usage.bytes().saturating_sub(self.limit)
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

    fn holder_of(&mut self, user: &Arc<str>) -> HolderId {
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
        self.repay(&usage.loans);

        self.entries.remove(id);
        self.leave(holder);
        self.end_overdrafts(id);
        self.serve_lines();
    }

    fn leave(&mut self, holder: HolderId) {
        self.holders[holder].entries -= 1;
        if self.holders[holder].entries > 0 {
            return;
        }

        let Holder { name, is_user, usage, .. } = self.holders.remove(holder);
        debug_assert_eq!(usage, Usage::default(), "a holder has only what its entries have");
        if is_user {
            self.users.remove(&name);
        }
    }

    /// Grants memory to a caller that cannot wait.
    pub(super) fn try_add(&mut self, id: Id, kind: Kind, bytes: usize) -> Result<(), Refused> {
        self.check_anonymous(id, bytes)?;
        let claim = self.claim(id, kind, bytes);
        if self.grant(id, &claim) || kind == Kind::Oversized && self.oversize(id, bytes) {
            return Ok(());
        }

        self.refused_bytes = self.refused_bytes.max(bytes);
        self.is_short = true;
        Err(Refused)
    }

    /// Counts memory that is already in use, and cannot be given up.
    pub(super) fn add(&mut self, id: Id, kind: Kind, bytes: usize) {
        self.update(id, |entry| *entry.usage.of(kind) += bytes);
        self.is_short |= self.usage.bytes() > self.limit;
    }

    pub(super) fn release(&mut self, id: Id, kind: Kind, bytes: usize) {
        let debts = self.entries[id].usage.loans;
        self.update(id, |Entry { usage, .. }| {
            *usage.of(kind) -= bytes;
            usage.loans = Loans::from_fn(|reserve| match reserve {
                // Calls and events repay last, because they change their form and their size while they are sent.
                Reserve::Requests | Reserve::Responses | Reserve::Events => {
                    debts[reserve].min(usage.calls + usage.pinned)
                }
                Reserve::Oversized => debts[reserve].min(usage.oversized),
                _ if kind.reserve() == Some(reserve) => debts[reserve].saturating_sub(bytes),
                _ => debts[reserve],
            });
        });
        let Usage { lasting, calls, oversized, loans, .. } = self.entries[id].usage;
        self.repay(&Loans::from_fn(|reserve| debts[reserve] - loans[reserve]));

        // A stream keeps its overdraft until it has sent the revision or the response that it got with it.
        let is_sent = matches!(kind, Kind::Response | Kind::Oversized) && calls <= SMALL_BYTES_MAX;
        let is_stream = lasting > 0;
        if is_stream && oversized == 0 && (is_sent || calls == 0) {
            self.end_overdrafts(id);
        }
        self.serve_lines();
    }

    /// The only place where an entry's usage changes, so that the sums and the lines follow it.
    fn update(&mut self, id: Id, change: impl FnOnce(&mut Entry)) {
        let entry = &mut self.entries[id];
        let old = entry.usage;
        change(entry);

        let weight = entry.usage.weight();
        entry.usage.busy = BySize::default();
        entry.usage.busy[Size::of(weight)] = if entry.waiting == 0 { weight } else { 0 };
        entry.usage.anonymous =
            if entry.is_anonymous { entry.usage.bytes() + entry.waiting } else { 0 };

        let holder = entry.holder;
        self.holders[holder].usage.replace(&old, &entry.usage);
        self.usage.replace(&old, &entry.usage);
        if self.is_short {
            self.rank(holder);
        }
    }

    fn check_anonymous(&mut self, id: Id, bytes: usize) -> Result<(), Refused> {
        let entry = &self.entries[id];
        let is_refused = entry.is_anonymous
            && self.usage.anonymous + bytes > ANONYMOUS_BYTES_MAX.min(self.limit / 16)
            && self.holders[entry.holder].usage.anonymous + bytes > LOGIN_BYTES;
        self.has_refused_anonymous |= is_refused;
        if is_refused { Err(Refused) } else { Ok(()) }
    }

    /// Visits every entry, so it is for debug builds.
    fn assert_sums(&self) {
        let mut total = Usage::default();
        let mut by_holder = BTreeMap::<HolderId, Usage>::new();
        for (_, entry) in &self.entries {
            by_holder.entry(entry.holder).or_default().add(&entry.usage);
            total.add(&entry.usage);
        }

        assert_eq!(self.usage, total);
        assert!(self.holders.iter().map(|(id, it)| (id, it.usage)).eq(by_holder));
        for reserve in Reserve::ALL {
            assert!(self.lent[reserve] <= total.loans[reserve], "{reserve:?} lent to nobody");
        }
    }
}

#[cfg(test)]
mod tests;
