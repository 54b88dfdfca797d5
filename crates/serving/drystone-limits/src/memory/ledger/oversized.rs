//! Lends the large overdraft to a watch stream whose events have no room.
//!
//! A revision is sent whole, and events have no place in a line. So nothing else could deliver a huge one.

use super::rooms::{HEADROOM_PARTS, LARGE_CALL_PARTS, PARTS, events_go_first};
use super::usage::{Kind, Reserve, Size, Usage};
use super::{Id, Ledger};

impl Ledger {
    /// Returns whether the stream got the overdraft for events of so many bytes.
    pub(super) fn oversize(&mut self, id: Id, bytes: usize) -> bool {
        // Others wait until the events are sent, so no long backlog may be ahead of them.
        let Usage { pinned, oversized, .. } = self.entries[id].usage;
        let is_small = self.claim(id, Kind::Pinned, bytes).size == Size::Small;
        if oversized > 0 || pinned > bytes || is_small {
            return false;
        }

        if self.may_take_overdraft(bytes) {
            self.overdrafts.large = None;
        } else if !self.waiters.is_empty() {
            return false;
        }
        if !self.overdraw(id, Kind::Oversized, bytes, Size::Large) {
            return false;
        }

        self.lend(id, Reserve::Oversized, bytes.min(self.excess()));
        self.serve_out_of_turn(id);
        self.serve_lines();
        true
    }

    /// Whether these events alone exceed the limit. Then others have needed the overdraft only since they were encoded.
    fn may_take_overdraft(&self, bytes: usize) -> bool {
        // Two huge revisions at once would take too much memory.
        if self.usage.oversized > self.limit / 4 {
            return false;
        }

        // What does not fit twice into the headroom that only events have would wait for as long as other calls keep
        // the headroom and the reserves full. So those do not count for it.
        let part = self.limit / PARTS;
        let is_too_large = 2 * bytes > (HEADROOM_PARTS - LARGE_CALL_PARTS) * part;
        let reserves = HEADROOM_PARTS * part + self.lent.sum() - self.lent[Reserve::Oversized];
        let excused = if is_too_large && events_go_first(&self.usage) { reserves } else { 0 };
        self.excess() <= bytes + excused
    }
}
