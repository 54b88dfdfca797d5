//! What memory is used for, and the sums that the ledger keeps of it.

use std::array::from_fn;
use std::ops::{Index, IndexMut};

/// A call that holds more than this is large. It is HTTP/2's default window, so a small request arrives unasked.
pub(crate) const SMALL_BYTES_MAX: usize = 64 << 10;

/// What memory is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A call and its request, which are released when the call ends.
    Call,
    /// What an upload cannot wait for, such as data that was already sent. It counts as small, whatever its call holds.
    InFlight,
    /// A response, or a stream's own copy of events.
    Response,
    /// What a write's response needs beyond its estimate. It cannot wait, so it goes before large calls.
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
    /// The requests that a watch stream or a WebSocket has yet to handle. A refusal would end the stream.
    Input,
    /// What a connection could not write or decode yet, and a stream's references to its events.
    Buffer,
}

impl Kind {
    pub(super) fn is_lasting(self) -> bool {
        matches!(self, Self::State | Self::Renewal | Self::Connection | Self::Input)
    }

    /// Where a small amount of it is borrowed.
    pub(super) fn reserve(self) -> Option<Reserve> {
        match self {
            Self::Call | Self::InFlight => Some(Reserve::Requests),
            Self::Response | Self::Applied => Some(Reserve::Responses),
            Self::Pinned => Some(Reserve::Events),
            Self::State | Self::Connection | Self::Input => Some(Reserve::State),
            Self::Renewal => Some(Reserve::Renewals),
            Self::Buffer | Self::Oversized => None,
        }
    }
}

/// Small and large calls have different rooms above the limit, and so a line and an overdraft each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Size {
    Small,
    Large,
}

impl Size {
    pub(super) const ALL: [Self; 2] = [Self::Small, Self::Large];

    pub(super) fn of(bytes: usize) -> Self {
        if bytes > SMALL_BYTES_MAX { Self::Large } else { Self::Small }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BySize<T> {
    pub(super) small: T,
    pub(super) large: T,
}

impl<T> Index<Size> for BySize<T> {
    type Output = T;

    fn index(&self, size: Size) -> &T {
        match size {
            Size::Small => &self.small,
            Size::Large => &self.large,
        }
    }
}

impl<T> IndexMut<Size> for BySize<T> {
    fn index_mut(&mut self, size: Size) -> &mut T {
        match size {
            Size::Small => &mut self.small,
            Size::Large => &mut self.large,
        }
    }
}

/// An account for memory above the limit. They are separate, so that no amount of one kind can stop the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reserve {
    Requests,
    Responses,
    Events,
    State,
    Renewals,
    /// It has no room of its own. It notes what oversized revisions take, so that others lose no room to them.
    Oversized,
}

impl Reserve {
    pub(super) const ALL: [Self; 6] = [
        Self::Requests,
        Self::Responses,
        Self::Events,
        Self::State,
        Self::Renewals,
        Self::Oversized,
    ];
}

/// The bytes that were taken from each reserve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Loans([usize; Reserve::ALL.len()]);

impl Loans {
    pub(super) fn from_fn(mut bytes: impl FnMut(Reserve) -> usize) -> Self {
        Self(from_fn(|index| bytes(Reserve::ALL[index])))
    }

    pub(super) fn sum(&self) -> usize {
        self.0.iter().sum()
    }
}

impl Index<Reserve> for Loans {
    type Output = usize;

    fn index(&self, reserve: Reserve) -> &usize {
        &self.0[reserve as usize]
    }
}

impl IndexMut<Reserve> for Loans {
    fn index_mut(&mut self, reserve: Reserve) -> &mut usize {
        &mut self.0[reserve as usize]
    }
}

/// Connections, watchers, waiting locks and open streams, by [`Kind`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Lasting {
    state: usize,
    renewals: usize,
    connections: usize,
    input: usize,
}

impl Lasting {
    pub(super) fn sum(&self) -> usize {
        self.state + self.renewals + self.connections + self.input
    }

    pub(super) fn of(&mut self, kind: Kind) -> &mut usize {
        match kind {
            Kind::State => &mut self.state,
            Kind::Renewal => &mut self.renewals,
            Kind::Connection => &mut self.connections,
            Kind::Input => &mut self.input,
            _ => unreachable!("{kind:?} does not last"),
        }
    }

    /// Replaces one of the parts of this sum.
    pub(super) fn replace(&mut self, old: &Self, new: &Self) {
        self.state = replaced(self.state, old.state, new.state);
        self.renewals = replaced(self.renewals, old.renewals, new.renewals);
        self.connections = replaced(self.connections, old.connections, new.connections);
        self.input = replaced(self.input, old.input, new.input);
    }
}

/// Every call comes through here many times, so release builds do not check for overflow.
fn replaced(sum: usize, old: usize, new: usize) -> usize {
    debug_assert!(old <= sum, "a sum includes its parts");
    sum.wrapping_sub(old).wrapping_add(new)
}

/// The bytes of an entry, of a holder, or of everyone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Requests, responses and encoded events.
    pub calls: usize,
    pub(super) lasting: Lasting,
    pub(super) buffers: usize,
    pub(super) pinned: usize,
    /// The part of `pinned` that is on the overdraft.
    pub(super) oversized: usize,
    /// What anonymous calls hold and wait for.
    pub(super) anonymous: usize,
    /// What small and large calls have, unless they are waiting. A call that waits cannot release anything.
    pub(super) busy: BySize<usize>,
    /// Only the entry that took a loan repays it, or a holder could keep its small calls and borrow again whenever a
    /// large one ends.
    pub(super) loans: Loans,
}

impl Usage {
    /// The memory that is really held.
    pub fn bytes(&self) -> usize {
        self.calls + self.lasting.sum() + self.buffers
    }

    /// The memory that is held or kept alive, by which holders are ranked.
    pub(super) fn bytes_with_pins(&self) -> usize {
        self.bytes() + self.pinned
    }

    /// What makes a call large. An oversized revision and its copy do not, so that the stream's other watchers go on.
    pub(super) fn weight(&self) -> usize {
        self.pinned.saturating_sub(self.oversized) + if self.oversized > 0 { 0 } else { self.calls }
    }

    pub(super) fn of(&mut self, kind: Kind) -> &mut usize {
        match kind {
            Kind::Call | Kind::InFlight | Kind::Response | Kind::Applied => &mut self.calls,
            Kind::Buffer => &mut self.buffers,
            Kind::Pinned => &mut self.pinned,
            Kind::Oversized => &mut self.oversized,
            Kind::State | Kind::Renewal | Kind::Connection | Kind::Input => self.lasting.of(kind),
        }
    }

    /// Replaces one of the parts of this sum.
    pub(super) fn replace(&mut self, old: &Self, new: &Self) {
        self.calls = replaced(self.calls, old.calls, new.calls);
        self.lasting.replace(&old.lasting, &new.lasting);
        self.buffers = replaced(self.buffers, old.buffers, new.buffers);
        self.pinned = replaced(self.pinned, old.pinned, new.pinned);
        self.oversized = replaced(self.oversized, old.oversized, new.oversized);
        self.anonymous = replaced(self.anonymous, old.anonymous, new.anonymous);
        self.busy.small = replaced(self.busy.small, old.busy.small, new.busy.small);
        self.busy.large = replaced(self.busy.large, old.busy.large, new.busy.large);
        self.loans = Loans::from_fn(|it| replaced(self.loans[it], old.loans[it], new.loans[it]));
    }

    pub(super) fn add(&mut self, part: &Self) {
        self.replace(&Self::default(), part);
    }
}
