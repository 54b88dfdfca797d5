//! Merges small files.
//!
//! RocksDB merges only files that overlap. Revisions and the ids of leases ascend, so each flush would
//! add files for good, and a member with few writes flushes every few minutes.

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, LiveFile};

const SMALL_BYTES_MAX: usize = 256 << 10;
/// So many small files in a row are merged. The files are listed once in so many flushes.
pub(crate) const FILES_MIN: usize = 16;
/// One merge takes about so many bytes of them at most. It makes no pauses.
const MERGED_BYTES_MAX: usize = FILES_MIN * SMALL_BYTES_MAX;

/// Small files of one column family, by the first keys of the first and the last. No large file begins
/// between them, so at most one of each level is rewritten with them.
pub(crate) struct Merge {
    family: String,
    first: Option<Vec<u8>>,
    last: Option<Vec<u8>>,
}

impl Merge {
    pub(crate) fn find(db: &DB) -> Vec<Self> {
        let mut files = db.live_files().unwrap_or_default();
        files.sort_unstable_by(|a, b| {
            (&a.column_family_name, &a.start_key).cmp(&(&b.column_family_name, &b.start_key))
        });
        let mut bytes = 0;
        let joins = |file: &LiveFile, next: &LiveFile| {
            let joins = file.column_family_name == next.column_family_name
                && file.size.max(next.size) <= SMALL_BYTES_MAX
                && bytes + file.size < MERGED_BYTES_MAX;
            bytes = if joins { bytes + file.size } else { 0 };
            joins
        };
        let merge = |files: &[LiveFile]| Self {
            family: files[0].column_family_name.clone(),
            first: files[0].start_key.clone(),
            last: files[files.len() - 1].start_key.clone(),
        };
        files.chunk_by(joins).filter(|files| files.len() >= FILES_MIN).map(merge).collect()
    }

    /// RocksDB counts a failure as a background error, which the next write finds.
    pub(crate) fn run(self, db: &DB) {
        let Some(family) = db.cf_handle(&self.family) else { return };
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        db.compact_range_cf_opt(family, self.first, self.last, &options);
    }
}
