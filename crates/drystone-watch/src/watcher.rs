//! One watcher.

use crate::WatchId;
use crate::index::{Index, Slot};
use crate::response::{events_bytes, own_bytes};
use bytes::Bytes;
use drystone_probe::mutant;
use drystone_types::{EventKind, KeyRange};

/// A client's create request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Create {
    /// The keys to watch. The caller replaces an empty key by `\0`.
    pub range: KeyRange,
    /// The first revision to receive; 0 means "from now on". May lie in the future.
    pub start_revision: i64,
    /// The requested id, or [`WatchId::AUTO`].
    pub watch_id: WatchId,
    /// Include the pair that a change replaced.
    pub prev_kv: bool,
    /// Send progress notifications while there are no events.
    pub progress_notify: bool,
    /// Split large responses.
    pub fragment: bool,
    /// Leave out puts.
    pub no_put: bool,
    /// Leave out deletes.
    pub no_delete: bool,
    /// A revision that counts as compacted for this watcher alone, or -1. The watcher cannot start below it, and
    /// events up to it have no previous pair. The hub raises it to its own compacted revision.
    pub floor: i64,
}

impl Create {
    /// A watcher of `range` from now on, with an automatic id and default options.
    #[must_use]
    pub fn new(range: KeyRange) -> Self {
        Self {
            range,
            start_revision: 0,
            watch_id: WatchId::AUTO,
            prev_kv: false,
            progress_notify: false,
            fragment: false,
            no_put: false,
            no_delete: false,
            floor: -1,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Receives events directly from each publish.
    Synced,
    /// Everything before `next` is queued; the rest comes from history.
    Unsynced { next: i64 },
    /// Its next revision was compacted. It keeps its id until the client cancels it, as in etcd.
    Compacted,
}

#[derive(Debug)]
pub(crate) struct Watcher {
    pub(crate) stream: Slot,
    pub(crate) id: WatchId,
    pub(crate) wants: Create,
    pub(crate) state: State,
    /// Events before this revision are not sent; above the hub's revision for a watcher that starts
    /// in the future.
    pub(crate) revision_min: i64,
    /// No events since the last tick, so a progress notification is due.
    pub(crate) quiet: bool,
    /// The number of its last response with events on its stream, while later events may still be
    /// merged into it.
    pub(crate) last_response: Option<u64>,
    /// Several events were queued together the last time, and probably will be again.
    pub(crate) is_busy: bool,
    /// Takes part in the current piece of history.
    pub(crate) catching_up: bool,
    pub(crate) pending: Pending,
    /// The share of its stream.
    pub(crate) share: Option<Slot>,
    /// The latest revision that it received without a charge to that share.
    pub(crate) free_revision: i64,
    /// It is in the index of synced watchers.
    pub(crate) is_indexed: bool,
    /// While it is unsynced, its place in its stream's backlog.
    pub(crate) ticket: u64,
}

/// Events that will become one response.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    pub(crate) events: Vec<Bytes>,
    pub(crate) revisions: usize,
    last_revision: i64,
    /// Where the events of the last revision begin.
    last_start: usize,
    /// An event could not be encoded, or exceeded the share or what all watchers may collect;
    /// the watcher must read it from history.
    pub(crate) failed: bool,
}

impl Pending {
    #[inline]
    pub(crate) fn push(&mut self, revision: i64, event: Bytes) {
        debug_assert!(self.last_revision <= revision, "a watcher gets its events in order");
        if self.events.is_empty() {
            // Most responses hold one event.
            self.events.reserve_exact(1);
        }
        if self.last_revision != revision {
            self.last_revision = revision;
            self.last_start = self.events.len();
            self.revisions += 1;
        }
        self.events.push(event);
    }

    /// What a response with these events would refer to, and what it would take itself.
    pub(crate) fn size(&self) -> [usize; 2] {
        [events_bytes(&self.events), own_bytes(self.events.len())]
    }

    /// Takes the events of all revisions but the last, and returns them with the number of those revisions.
    pub(crate) fn take_earlier(&mut self) -> (Vec<Bytes>, usize) {
        let last = self.events.split_off(std::mem::take(&mut self.last_start));
        (std::mem::replace(&mut self.events, last), std::mem::replace(&mut self.revisions, 1) - 1)
    }
}

impl Watcher {
    /// Adds this watcher, which is in `slot`, to the index, or removes it.
    pub(crate) fn set_indexed(&mut self, index: &mut Index, slot: Slot, is_indexed: bool) {
        match (std::mem::replace(&mut self.is_indexed, is_indexed), is_indexed) {
            (false, true) => index.insert(&self.wants.range, slot),
            (true, false) => index.remove(&self.wants.range, slot),
            _ => {}
        }
    }

    pub(crate) fn passes(&self, kind: EventKind) -> bool {
        match kind {
            EventKind::Put => !self.wants.no_put,
            EventKind::Delete => !self.wants.no_delete,
        }
    }

    /// True when a live event of `revision` matches this watcher.
    pub(crate) fn matches_live(&self, revision: i64, kind: EventKind) -> bool {
        let synced = match self.state {
            State::Unsynced { .. } => mutant!("watch.unsynced_watcher_hears_live"),
            State::Synced => true,
            State::Compacted => false,
        };
        let due = revision >= self.revision_min || mutant!("watch.future_watcher_gets_old_events");
        synced && due && self.passes(kind)
    }

    /// True when an event of `revision` in the current piece of history matches this watcher.
    pub(crate) fn matches_history(&self, revision: i64, kind: EventKind) -> bool {
        match self.state {
            State::Unsynced { next } => {
                let passes = self.passes(kind) || mutant!("watch.filter_ignored_in_history");
                self.catching_up && revision >= next && passes
            }
            State::Synced | State::Compacted => false,
        }
    }
}
