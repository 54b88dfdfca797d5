//! Decides who may hold memory. It does no I/O, and takes the time as an argument.
//!
//! Each connection and each call has one entry. An entry belongs to a holder: a user, or else its connection.
//!
//! * [`lasting`] keeps connections, watchers and locks below the limit.
//! * [`rooms`] decides who gets memory, and [`oversized`] adds the exception for huge revisions.
//! * [`lines`] decides who is next among those that wait. Only requests and responses wait. All else is refused.
//! * [`stalls`] decides who is ended.
//!
//! # Invariants
//! * A request for memory that fits below the limit is granted at once. Only three things come before that rule:
//!   the cap for anonymous callers, the shares of lasting memory, and the order of one holder's requests that are already waiting.
//! * Above the limit, the holders that have the most are stopped first. Nobody waits forever.
//! * A stream is ended only if it has stalled, and another call is waiting for its memory or was just refused.
//! * Granted memory exceeds the limit by no more than the headroom, the reserves and the two calls that have the
//!   overdrafts.
//! * Connections fill their buffers without asking, and count them at once. At the limit, they fill them only as far
//!   as [`Ledger::write_bytes_max`] allows, and to the end of that HTTP/2 frame.
//! * The usage of a holder is the sum of its entries, and the total is the sum of the holders.

mod lasting;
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
use rooms::{Claim, PARTS};
use slab::Slab;
use stalls::Progress;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;
use usage::{BySize, Lasting, Loans, Reserve, Size};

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

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    /// The client's address and port, for the log. It need not be unique.
    Connection(Arc<str>),
    /// An address has no entries. It only owns connections.
    Address(Arc<str>),
    User(Arc<str>),
}

impl Name {
    fn text(&self) -> Arc<str> {
        let (Self::Connection(text) | Self::Address(text) | Self::User(text)) = self;
        text.clone()
    }
}

#[derive(Debug)]
struct Holder {
    name: Name,
    /// Its entries and the connections that it owns. It is removed with the last one.
    references: usize,
    usage: Usage,
    /// For a connection: the address or user for whom its lasting memory also counts.
    owner: Option<HolderId>,
    /// The lasting memory of the connections that it owns.
    owned: Lasting,
    /// Where it stands in each line.
    places: BySize<Option<Place>>,
}

impl Holder {
    fn new(name: Name) -> Self {
        let (usage, owned, places) = Default::default();
        Self { name, references: 0, usage, owner: None, owned, places }
    }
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

/// Why a claim was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refused {
    /// Calls take the room, and they will end.
    Busy,
    /// The holder has its share of lasting memory.
    Share,
    /// The anonymous callers have reached their cap.
    Anonymous,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    limit: usize,
    pub(super) usage: Usage,
    /// What occupies each reserve.
    lent: Loans,
    entries: Slab<Entry>,
    holders: Slab<Holder>,
    /// The holders that are users or addresses.
    named: BTreeMap<Name, HolderId>,
    waiters: BTreeMap<Ticket, Waiter>,
    lines: BySize<Line>,
    arrivals: usize,
    /// One small and one large call that may grow whatever the total is, usually until they end.
    overdrafts: BySize<Option<Id>>,
    /// Since the last sweep: each holder's latest claim that had no room, and whether the anonymous cap refused any.
    refusals: BTreeMap<HolderId, Claim>,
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
        let holder = self.named.get(&Name::User(user.into()));
        holder.map(|holder| self.holders[*holder].usage).unwrap_or_default()
    }

    /// An address counts only if it holds twice as much as any of its connections, which would tell more.
    pub(super) fn largest_holder(&self) -> Option<(Arc<str>, usize)> {
        let held = |it: &Holder| it.usage.bytes_with_pins() + it.owned.sum();
        let rank = |it: &Holder| match it.name {
            Name::Address(_) => held(it) / 2,
            Name::Connection(_) | Name::User(_) => held(it),
        };
        let (_, holder) = self.holders.iter().max_by_key(|(_, it)| rank(it))?;
        Some((holder.name.text(), held(holder)))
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
        let holder =
            self.holders.insert(Holder { references: 1, ..Holder::new(Name::Connection(name)) });
        let connection = self.entries.vacant_key();
        self.entries.insert(Entry { holder, connection, ..Entry::default() })
    }

    pub(super) fn open_call(&mut self, connection: Id, payer: &Payer) -> Id {
        let holder = match payer {
            Payer::User(user) => self.join(Name::User(user.clone())),
            Payer::Connection | Payer::Anonymous(_) => {
                let holder = self.entries[connection].holder;
                self.holders[holder].references += 1;
                holder
            }
        };
        let is_anonymous = matches!(payer, Payer::Anonymous(_));
        self.entries.insert(Entry { holder, connection, is_anonymous, ..Entry::default() })
    }

    /// Adds a reference to a user or an address.
    fn join(&mut self, name: Name) -> HolderId {
        let insert = |name: &Name| self.holders.insert(Holder::new(name.clone()));
        let holder = *self.named.entry(name).or_insert_with_key(insert);
        self.holders[holder].references += 1;
        holder
    }

    /// Moves a call and all that it holds from its connection to a user. If it is waiting, it keeps its ticket.
    pub(super) fn identify(&mut self, id: Id, user: &Arc<str>) {
        let Entry { holder: former, usage, .. } = self.entries[id];
        let is_unknown = matches!(self.holders[former].name, Name::Connection(_));
        assert!(is_unknown, "a caller is identified once");
        let holder = self.join(Name::User(user.clone()));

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
        self.holders[holder].references -= 1;
        if self.holders[holder].references > 0 {
            return;
        }

        self.set_owner(holder, None);
        let Holder { name, usage, owned, .. } = self.holders.remove(holder);
        debug_assert_eq!((usage, owned), Default::default(), "it has only what refers to it");
        self.named.remove(&name);
    }

    /// Grants memory to a caller that cannot wait.
    pub(super) fn try_add(&mut self, id: Id, kind: Kind, bytes: usize) -> Result<(), Refused> {
        self.check_anonymous(id, kind, bytes)?;
        let claim = self.claim(id, kind, bytes);
        if !self.is_within_share(claim.holder, kind, bytes) {
            return Err(Refused::Share);
        }
        if self.grant(id, &claim) || kind == Kind::Oversized && self.oversize(id, bytes) {
            return Ok(());
        }

        // Oversized events were refused as pins just before.
        if kind != Kind::Oversized && !self.is_held_up_by_client(id, kind) {
            self.refusals.insert(claim.holder, claim);
        }
        self.is_short = true;
        Err(Refused::Busy)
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
        let is_stream = lasting.sum() > 0;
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
        if old.lasting != entry.usage.lasting
            && let Some(owner) = self.holders[holder].owner
        {
            self.holders[owner].owned.replace(&old.lasting, &entry.usage.lasting);
        }
        if self.is_short {
            self.rank(holder);
        }
    }

    fn check_anonymous(&mut self, id: Id, kind: Kind, bytes: usize) -> Result<(), Refused> {
        let entry = &self.entries[id];
        let is_refused = entry.is_anonymous
            && self.usage.anonymous + bytes > ANONYMOUS_BYTES_MAX.min(self.limit / 16)
            && self.holders[entry.holder].usage.anonymous + bytes > LOGIN_BYTES;
        self.has_refused_anonymous |= is_refused && !self.is_held_up_by_client(id, kind);
        if is_refused { Err(Refused::Anonymous) } else { Ok(()) }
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
        let mut by_owner = BTreeMap::<Option<HolderId>, Lasting>::new();
        for (_, holder) in &self.holders {
            by_owner
                .entry(holder.owner)
                .or_default()
                .replace(&Lasting::default(), &holder.usage.lasting);
        }
        for (id, holder) in &self.holders {
            assert_eq!(holder.usage, by_holder.remove(&id).unwrap_or_default());
            assert_eq!(holder.owned, by_owner.remove(&Some(id)).unwrap_or_default());
        }
        for reserve in Reserve::ALL {
            assert!(self.lent[reserve] <= total.loans[reserve], "{reserve:?} lent to nobody");
        }
    }
}

#[cfg(test)]
mod tests;
