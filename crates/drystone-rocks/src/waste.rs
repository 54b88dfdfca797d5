//! Measures the space that deleted records take.
//!
//! The sizes of files do not show it, because they are compressed. But each file knows the bytes of its
//! keys and values, and the caller knows how many of these are live.

use crate::read;
use drystone_backend::Table;
use rocksdb::{ColumnFamily, DB, properties};

/// RocksDB appends a sequence number to each key.
const KEY_SUFFIX_BYTES: u64 = 8;

/// Deleted records in one column family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Waste {
    pub(crate) family: &'static str,
    /// Before compression.
    pub(crate) bytes: u64,
}

/// What a store holds, before compression.
pub(crate) struct Stored {
    /// Of all records of [`Table::Key`], also the deleted ones.
    record_bytes: u64,
    has_deleted_records: bool,
    deleted_summary_bytes: u64,
}

impl Stored {
    /// May read the end of each file.
    pub(crate) fn measure(db: &DB) -> Self {
        let keys = read::column_family(db, Table::Key);
        let in_memory = db.property_int_value_cf(keys, properties::CUR_SIZE_ALL_MEM_TABLES);
        let in_memory = in_memory.ok().flatten().unwrap_or(0);
        // Nobody counts the live summaries. Blocks are of similar size, and each delete hides one.
        let summaries = Files::of(db, read::summaries(db));
        let blocks = summaries.entries.saturating_sub(summaries.deletes);
        let block_bytes = summaries.bytes / blocks.max(1);
        let records = Files::of(db, keys);
        Self {
            record_bytes: records.bytes + in_memory,
            has_deleted_records: records.deletes > 0,
            deleted_summary_bytes: summaries.deletes.min(blocks) * block_bytes,
        }
    }

    /// The column families with at least `bytes_min` of waste. `accounted_bytes` of the records are live,
    /// or will be removed anyway.
    pub(crate) fn above(&self, accounted_bytes: u64, bytes_min: u64) -> Vec<Waste> {
        let records = self.record_bytes.saturating_sub(accounted_bytes);
        let mut found = vec![
            Waste { family: Table::Key.name(), bytes: records },
            Waste { family: read::SUMMARIES, bytes: self.deleted_summary_bytes },
        ];
        found.retain(|waste| waste.bytes >= bytes_min);
        found
    }

    /// Adds the column families that may have anything of a deleted record. A summary has its key and its checksum.
    pub(crate) fn add_traces(&self, found: &mut Vec<Waste>, has_deferred_deletes: bool) {
        let has_summaries =
            self.has_deleted_records || has_deferred_deletes || self.deleted_summary_bytes > 0;
        for (family, has_traces) in
            [(Table::Key.name(), self.has_deleted_records), (read::SUMMARIES, has_summaries)]
        {
            if has_traces && found.iter().all(|waste| waste.family != family) {
                found.push(Waste { family, bytes: 0 });
            }
        }
    }
}

/// Sums over the files of a column family.
struct Files {
    bytes: u64,
    entries: u64,
    deletes: u64,
}

impl Files {
    fn of(db: &DB, family: &ColumnFamily) -> Self {
        let text = db.property_value_cf(family, properties::AGGREGATED_TABLE_PROPERTIES);
        let text = text.ok().flatten().unwrap_or_default();
        let number = |name: &str| -> u64 {
            let value = |field| str::strip_prefix(field, name)?.strip_prefix('=')?.parse().ok();
            text.split("; ").find_map(value).unwrap_or(0)
        };
        let entries = number("# entries");
        let key_bytes = number("raw key size").saturating_sub(entries * KEY_SUFFIX_BYTES);
        Self {
            bytes: key_bytes + number("raw value size"),
            entries,
            deletes: number("# deletions"),
        }
    }
}
