//! Merges small files.
//!
//! RocksDB merges only files that overlap. Revisions and the ids of leases ascend, so each flush would
//! add files for good, and a member with few writes flushes every few minutes.

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB};

/// Files are listed once in so many flushes.
pub(crate) const FLUSHES_PER_SEARCH: usize = 16;

/// When consecutive files are merged.
struct Rule {
    /// It applies to a store with at least so many files.
    store_files_min: usize,
    files_min: usize,
    bytes_max: usize,
}

/// The first rule that finds something counts, so that a few tiny files do not have a larger one rewritten
/// each time. In the end a store has at most 256 files, or they have about 4 MiB or more on average.
/// The last rule rewrites what a busy member has just flushed, so it waits until the files are many.
const RULES: [Rule; 3] = [
    Rule { store_files_min: 0, files_min: 16, bytes_max: 1 << 20 },
    Rule { store_files_min: 64, files_min: 16, bytes_max: 16 << 20 },
    Rule { store_files_min: 256, files_min: 4, bytes_max: 16 << 20 },
];

/// Consecutive files of one column family.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Merge {
    family: String,
    first_key: Option<Vec<u8>>,
    last_key: Option<Vec<u8>>,
    files: usize,
    bytes: usize,
}

impl Merge {
    pub(crate) fn find(db: &DB) -> Option<Self> {
        let files = db.live_files().unwrap_or_default().into_iter();
        Self::among(Vec::from_iter(files.map(|file| Self {
            family: file.column_family_name,
            first_key: file.start_key,
            last_key: file.end_key,
            files: 1,
            bytes: file.size,
        })))
    }

    fn among(mut files: Vec<Self>) -> Option<Self> {
        let count = files.len();
        files.sort_unstable();
        // Files that overlap are rewritten together. A small one with deletes can span the whole store.
        files.dedup_by(|next, merge| next.first_key <= merge.last_key && merge.join(next));
        RULES.iter().filter(|rule| count >= rule.store_files_min).find_map(|rule| {
            let mut merges = files.clone();
            merges.dedup_by(|next, merge| {
                merge.bytes + next.bytes <= rule.bytes_max && merge.join(next)
            });
            merges.into_iter().find(|it| it.files >= rule.files_min && it.bytes <= rule.bytes_max)
        })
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

    /// Returns whether the store has fewer files afterwards. RocksDB counts a failure as a background
    /// error, which the next write finds.
    pub(crate) fn run(self, db: &DB) -> bool {
        let count = || db.live_files().map_or(0, |files| files.len());
        let before = count();
        let family = crate::read::named(db, &self.family);
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        db.compact_range_cf_opt(family, self.first_key, self.last_key, &options);
        count() < before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_flushes_of_any_size_stay_few_and_are_rewritten_a_few_times() {
        for flush_bytes in [1 << 10, 60 << 10, 70 << 10, 900 << 10, 1_100 << 10, 3 << 20, 5 << 20] {
            let mut files: Vec<Merge> = Vec::new();
            let mut rewritten_bytes = 0;
            for flush in 1..=3_200_usize {
                let key = Some(flush.to_be_bytes().to_vec());
                let family = "key".to_owned();
                let first_key = key.clone();
                let last_key = key;
                files.push(Merge { family, first_key, last_key, files: 1, bytes: flush_bytes });
                while flush.is_multiple_of(FLUSHES_PER_SEARCH)
                    && let Some(merge) = Merge::among(files.clone())
                {
                    files.retain(|it| {
                        it.last_key < merge.first_key || it.first_key > merge.last_key
                    });
                    rewritten_bytes += merge.bytes;
                    files.push(Merge { files: 1, ..merge });
                }
            }
            let bytes = 3_200 * flush_bytes;
            assert!(files.len() <= 256.max(bytes / (4 << 20)), "{flush_bytes}: {}", files.len());
            // Each search may rewrite one file of the first rule's size.
            let allowed = 8 * bytes + 200 * RULES[0].bytes_max;
            assert!(rewritten_bytes <= allowed, "{flush_bytes}: {rewritten_bytes} of {bytes}");
        }
    }
}
