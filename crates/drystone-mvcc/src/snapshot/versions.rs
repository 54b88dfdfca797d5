//! What the index knows of keys and their versions. Nothing here reads a value.

use super::Snapshot;
use crate::error::OpError;
use crate::index::Span;
use crate::usage::{Usage, UsageCounter};
use bytes::Bytes;
use drystone_common::KeySelection;
use drystone_types::KeyRange;
use std::ops::ControlFlow;

impl Snapshot {
    /// The space of the selected keys, with the compacted versions that are not swept yet.
    #[must_use]
    pub fn usage(&self, selection: &KeySelection) -> Usage {
        let mut counter = UsageCounter::new(selection.prefix());
        self.state.tree.for_each(Span::of(&selection.range()), false, |key, entry| {
            if selection.contains(key) {
                for (version, bytes) in entry.lengths() {
                    counter.add(key, (!version.tombstone).then_some(bytes as u64));
                }
            }
        });
        counter.finish()
    }

    /// The last `limit` revisions up to `revision` that wrote or deleted a key, ascending. The first
    /// is below the compacted revision if that version was still the newest there.
    ///
    /// # Errors
    /// Any error from [`Snapshot::range`].
    pub fn versions(&self, key: &[u8], revision: i64, limit: usize) -> Result<Vec<i64>, OpError> {
        let range = KeyRange::key(Bytes::copy_from_slice(key));
        let mut at = self.view().resolve(&range, revision)?;
        let compacted = self.compacted_in(&range);
        let mut revisions = Vec::new();
        let Some(entry) = self.state.tree.get(key) else { return Ok(revisions) };
        while revisions.len() < limit
            && at >= compacted
            && let Some(version) = entry.at(at)
            && (!version.tombstone || version.main > compacted)
        {
            revisions.push(version.main);
            at = version.main - 1;
        }
        revisions.reverse();
        Ok(revisions)
    }

    /// The first key in a range whose version differs between two revisions.
    ///
    /// # Errors
    /// Any error from [`Snapshot::range`].
    pub fn next_change(
        &self,
        range: &KeyRange,
        from: i64,
        to: i64,
    ) -> Result<Option<Bytes>, OpError> {
        let from = self.view().resolve(range, from)?;
        let to = self.view().resolve(range, to)?;
        let mut found = None;
        let _ = self.state.tree.visit(Span::of(range), false, &mut |key, entry| {
            if entry.live_at(from) == entry.live_at(to) {
                return ControlFlow::Continue(());
            }
            found = Some(Bytes::from(key.to_vec()));
            ControlFlow::Break(())
        });
        Ok(found.filter(|key| range.contains(key)))
    }
}
