//! Finds the watchers of a key.

mod intervals;

use crate::random::Random;
use bytes::Bytes;
use drystone_types::{KeyRange, RangeEnd};
use intervals::Intervals;
use std::collections::BTreeSet;

/// The key of a watcher or a stream in its slab.
pub(crate) type Slot = usize;

#[expect(clippy::disallowed_types, reason = "never iterated, so its order has no effect")]
type Keys = std::collections::HashMap<Bytes, BTreeSet<Slot>>;

/// Watchers by what they watch: single keys in a map, ranges in a tree. The cost of a look-up grows
/// with the watchers found (and the logarithm of the ranges), not with all watchers.
#[derive(Debug)]
pub(crate) struct Index {
    keys: Keys,
    ranges: Intervals,
}

impl Index {
    pub(crate) fn new(random: Random) -> Self {
        Self { keys: Keys::new(), ranges: Intervals::new(random) }
    }

    pub(crate) fn insert(&mut self, range: &KeyRange, slot: Slot) {
        match &range.end {
            RangeEnd::Single => {
                self.keys.entry(range.start.clone()).or_default().insert(slot);
            }
            RangeEnd::Unbounded => self.ranges.insert(&range.start, None, slot),
            RangeEnd::Before(end) => self.ranges.insert(&range.start, Some(end), slot),
        }
    }

    pub(crate) fn remove(&mut self, range: &KeyRange, slot: Slot) {
        match &range.end {
            RangeEnd::Single => {
                if let Some(members) = self.keys.get_mut(&range.start) {
                    members.remove(&slot);
                    if members.is_empty() {
                        self.keys.remove(&range.start);
                    }
                }
            }
            RangeEnd::Unbounded => self.ranges.remove(&range.start, None, slot),
            RangeEnd::Before(end) => self.ranges.remove(&range.start, Some(end), slot),
        }
    }

    /// Visits the watchers whose range contains `key`, each once, in an order that depends only on
    /// the sequence of insertions and removals.
    pub(crate) fn visit(&self, key: &[u8], mut visit: impl FnMut(Slot)) {
        for slot in self.keys.get(key).into_iter().flatten() {
            visit(*slot);
        }
        self.ranges.visit(key, &mut visit);
    }
}

#[cfg(test)]
mod tests;
