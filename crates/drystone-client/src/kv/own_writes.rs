//! Tells the caches of a client about its writes.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};

use drystone_types::KeyRange;
use parking_lot::RwLock;

/// The last write of a client to a range.
#[derive(Debug)]
pub(crate) struct LastWrite {
    keys: KeyRange,
    revision: AtomicI64,
}

impl LastWrite {
    pub(crate) fn revision(&self) -> i64 {
        self.revision.load(Ordering::Acquire)
    }

    pub(crate) fn forget(&self) {
        self.revision.store(0, Ordering::Release);
    }
}

#[derive(Debug, Default)]
pub(crate) struct OwnWrites(RwLock<Vec<Weak<LastWrite>>>);

impl OwnWrites {
    /// Follows the writes to `keys` until the result is dropped.
    pub(crate) fn follow(&self, keys: KeyRange) -> Arc<LastWrite> {
        let last = Arc::new(LastWrite { keys, revision: AtomicI64::new(0) });
        let mut all = self.0.write();
        all.retain(|last| last.strong_count() > 0);
        all.push(Arc::downgrade(&last));
        last
    }

    /// Records a write whose keys are unknown, such as the revocation of a lease.
    pub(crate) fn record_anywhere(&self, revision: i64) {
        for last in self.0.read().iter().filter_map(Weak::upgrade) {
            last.revision.fetch_max(revision, Ordering::AcqRel);
        }
    }

    pub(super) fn record(&self, keys: &KeyRange, revision: i64) {
        for last in self.0.read().iter().filter_map(Weak::upgrade) {
            if last.keys.contains(&keys.start) || keys.contains(&last.keys.start) {
                last.revision.fetch_max(revision, Ordering::AcqRel);
            }
        }
    }
}
