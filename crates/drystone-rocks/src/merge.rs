//! Merges small files.
//!
//! RocksDB merges only files that overlap. Revisions and the ids of leases ascend, so each flush would
//! add files for good, and a member with few writes flushes every few minutes.

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB};

/// A merge takes at least so many files. They are listed once in so many flushes.
pub(crate) const FILES_MIN: usize = 16;
/// The most bytes of one merge, which makes no pauses.
const BYTES_MAX: usize = 1 << 20;

/// Consecutive files of one column family.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Merge {
    family: String,
    first_key: Option<Vec<u8>>,
    last_key: Option<Vec<u8>>,
    files: usize,
    bytes: usize,
}

impl Merge {
    pub(crate) fn find(db: &DB) -> Vec<Self> {
        let files = db.live_files().unwrap_or_default().into_iter();
        let mut merges = Vec::from_iter(files.map(|file| Self {
            family: file.column_family_name,
            first_key: file.start_key,
            last_key: file.end_key,
            files: 1,
            bytes: file.size,
        }));
        merges.sort_unstable();
        // Files that overlap are rewritten together. A small one with deletes can span the whole store.
        merges.dedup_by(|next, merge| next.first_key <= merge.last_key && merge.join(next));
        merges.dedup_by(|next, merge| merge.bytes + next.bytes <= BYTES_MAX && merge.join(next));
        merges.retain(|merge| merge.files >= FILES_MIN && merge.bytes <= BYTES_MAX);
        merges
    }

    /// Adds the files of `next`. False if they are of another column family.
    fn join(&mut self, next: &mut Self) -> bool {
        if self.family != next.family {
            return false;
        }
        self.last_key = self.last_key.take().max(next.last_key.take());
        self.files += next.files;
        self.bytes += next.bytes;
        true
    }

    /// RocksDB counts a failure as a background error, which the next write finds.
    pub(crate) fn run(self, db: &DB) {
        let Some(family) = db.cf_handle(&self.family) else { return };
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        db.compact_range_cf_opt(family, self.first_key, self.last_key, &options);
    }
}
