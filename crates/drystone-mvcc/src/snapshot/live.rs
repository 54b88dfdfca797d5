//! The revisions and leases of a range's live keys, from the index alone.

use super::Snapshot;
use crate::index::Span;
use drystone_types::{KeyRange, Revision};
use std::collections::{BTreeSet, BinaryHeap};
use std::ops::ControlFlow;

impl Snapshot {
    /// [`Snapshot::keys`] that are live, without the empty key of a raised revision.
    #[doc(hidden)]
    #[must_use]
    pub fn client_keys(&self) -> usize {
        self.state.tree.count(Span { start: &[0], end: None })
    }

    /// The lowest `count_max` revisions above `after` that hold a live key of `range`, in ascending order.
    /// Every call visits the whole range.
    #[must_use]
    pub fn live_revisions(
        &self,
        range: &KeyRange,
        after: Revision,
        count_max: usize,
    ) -> Vec<Revision> {
        let mut lowest = BinaryHeap::new();
        let _ = self.state.tree.visit(Span::of(range), true, &mut |_, entry| {
            let live = entry.live_at(self.revision()).map(|version| version.revision());
            if let Some(revision) = live.filter(|revision| *revision > after) {
                if lowest.len() < count_max {
                    lowest.push(revision);
                } else if let Some(mut highest) = lowest.peek_mut() {
                    *highest = revision.min(*highest);
                }
            }
            ControlFlow::Continue(())
        });
        lowest.into_sorted_vec()
    }

    /// Visits the keys that have a lease or were modified after `revision`, with their leases and sizes.
    #[doc(hidden)]
    pub fn for_each_leased_or_newer(&self, revision: i64, mut visit: impl FnMut(&[u8], i64, u64)) {
        self.state.tree.for_each(Span::ALL, true, |key, entry| {
            let (lease, (newest, length)) = (entry.numbers().lease, entry.newest_pair());
            if lease != 0 || newest.main > revision {
                visit(key, lease, length as u64);
            }
        });
    }

    /// The IDs of the leases that keys of `range` are attached to.
    #[must_use]
    pub fn leases_in(&self, range: &KeyRange) -> BTreeSet<i64> {
        let mut leases = BTreeSet::new();
        self.state.tree.for_each(Span::of(range), true, |_, entry| {
            leases.insert(entry.numbers().lease);
        });
        leases.remove(&0);
        leases
    }
}

#[cfg(test)]
mod tests {
    use crate::{Config, NoLeases, Put, Store};
    use drystone_backend::{Backend as _, Batch, MemBackend};
    use drystone_types::{KeyRange, Revision};
    use std::sync::Arc;

    #[test]
    fn live_revisions_are_paged_in_revision_order() {
        let backend = Arc::new(MemBackend::new());
        let mut store = Store::open(backend.clone(), Config::default()).unwrap();
        let mut batch = Batch::new();
        for key in ["a/1", "a/3", "b", "a/2", "a/1"] {
            store.put(&mut batch, &Put::new(key, ""), &NoLeases).unwrap();
        }
        backend.write(&batch).unwrap();
        store.publish();

        let (snapshot, range) = (store.reader().snapshot(), KeyRange::prefix(b"a/"));
        let after = |main| snapshot.live_revisions(&range, Revision::first(main), 2);
        assert_eq!(after(0), [3, 5].map(Revision::first));
        assert_eq!(after(5), [Revision::first(6)]);
    }
}
