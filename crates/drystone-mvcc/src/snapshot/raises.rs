//! The revisions that [`Store::raise_revision`](crate::Store::raise_revision) has skipped.

use super::Snapshot;
use crate::error::Error;
use drystone_backend::Table;
use drystone_types::Revision;
use std::ops::{Bound, ControlFlow};

impl Snapshot {
    /// How many revisions were skipped during the last `writes` writes. Writes just before a raise count as
    /// skipped if their prefix was compacted and swept, so members may differ.
    ///
    /// # Errors
    /// When the backend fails.
    #[doc(hidden)]
    pub fn skipped_revisions(&self, writes: i64) -> Result<i64, Error> {
        // Each raise leaves a version of the empty key.
        let raises: Vec<i64> = match self.state.tree.get(b"") {
            Some(entry) => entry.versions().map(|version| version.main).collect(),
            None => return Ok(0),
        };

        let mut skipped = 0;
        for raise in raises.into_iter().rev() {
            let oldest = (self.revision() - skipped).saturating_sub(writes);
            if raise <= oldest.max(self.compacted()).max(1) {
                break;
            }
            skipped += raise - 1 - self.last_write_before(raise)?;
        }
        Ok(skipped)
    }

    /// Bisects, because the backend only scans forwards.
    fn last_write_before(&self, raise: i64) -> Result<i64, Error> {
        let mut low = self.compacted().max(1);
        let mut high = raise;
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            let [start, end] = [middle, high].map(|main| Revision::first(main).to_key(false));
            let bounds = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
            let mut has_record = false;
            self.reads().scan(Table::Key, bounds, &mut |_, _| {
                has_record = true;
                ControlFlow::Break(())
            })?;
            if has_record {
                low = middle;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }
}
