//! Configures RocksDB.

use crate::Config;
use crate::pace::CompactionThrottle;
use crate::read::SUMMARIES;
use drystone_backend::{BackendError, Table};
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, Env, LogLevel, Options,
};
use std::fs;
use std::io;
use std::path::Path;

/// The most memory tables of a column family, including the one being filled. Only from four on
/// does RocksDB slow writers down before it stops them.
const MEMORY_TABLES: usize = 4;

/// Open files per shard of RocksDB's table cache.
const FILES_PER_SHARD: u16 = 16;

/// A read of one value reads and decompresses its whole block. Larger blocks would compress better.
const BLOCK_BYTES: usize = 4 << 10;

/// Whenever a view is dropped, RocksDB rewrites the new files of the last level, only to clear their
/// sequence numbers. This makes it wait 15 minutes, by when most revisions are compacted anyway.
const REWRITE_DELAY: (&str, &str) = ("bottommost_file_compaction_delay", "900");

/// Without deltas, each file of revisions is compressed with a dictionary of 32 KiB, which is sampled from its first MiB.
/// Kubernetes' objects resemble each other, but each is a block of its own. The dictionary is loaded again
/// for each block that is written, so a larger one costs more time than it saves space. zstd would halve
/// the files once more, but takes twice as long to read, and the previous release could not read it.
const DICTIONARY: (&str, &str) =
    ("compression_opts", "{max_dict_bytes=32768;max_dict_buffer_bytes=1048576}");

/// With deltas, the dictionary only has to cover small objects such as leases, so a quarter of it is enough. And the
/// files have next to no deletes, so rewriting them for their sequence numbers would free nothing.
pub(crate) const WITH_DELTAS: [(&str, &str); 2] = [
    (DICTIONARY.0, "{max_dict_bytes=8192;max_dict_buffer_bytes=262144}"),
    (REWRITE_DELAY.0, "31536000"),
];

/// Options that the binding has no setters for, as an options file in RocksDB's format.
///
/// `max_bgerror_resume_count=0`: after a failed flush it is unknown what is on the disk, so the
/// engine must not retry by itself. It does so all the same after "no space left on device", which
/// no option disables: `write_out` in `store.rs` ensures that no writer waits for that.
/// `avoid_flush_during_shutdown=true`: a flush on closing would be slow, and wrong for a poisoned
/// store.
/// `strict_bytes_per_sync=true`: `bytes_per_sync` then bounds the dirty pages of a file, which a sync
/// of the log might wait for.
/// `allow_fallocate=false`: preallocated space would count against the disk but not in the store's size.
const BASE: &str = "\
[Version]
  rocksdb_version=10.4.2
  options_file_version=1.1

[DBOptions]
  max_bgerror_resume_count=0
  avoid_flush_during_shutdown=true
  strict_bytes_per_sync=true
  allow_fallocate=false

[CFOptions \"default\"]

[TableOptions/BlockBasedTable \"default\"]
";

fn base(dir: &Path, cache: &Cache) -> Result<Options, BackendError> {
    let place = dir.join("base-options");
    let write = || -> io::Result<()> {
        fs::create_dir_all(&place)?;
        // Renamed into place, because another process that tries to open the same directory, and
        // will be refused, may read it at this moment.
        let name = format!("new-{}-{:?}", std::process::id(), std::thread::current().id());
        let new = place.join(name);
        fs::write(&new, BASE)?;
        fs::rename(&new, place.join("OPTIONS-000001"))
    };
    write().map_err(|error| BackendError::file("open", &place, &error))?;
    let env = Env::new().map_err(|error| crate::error::from_engine("open", dir, &error))?;
    let (options, _) = Options::load_latest(&place, env, false, cache.clone())
        .map_err(|error| crate::error::from_engine("open", &place, &error))?;
    Ok(options)
}

/// Options of the whole database. Writes a small file below `dir`, which exists.
pub(crate) fn database(
    dir: &Path,
    config: &Config,
    cache: &Cache,
) -> Result<Options, BackendError> {
    let mut options = base(dir, cache)?;
    options.set_atomic_flush(true);
    options.set_paranoid_checks(true);
    options.set_db_write_buffer_size(write_buffer_bytes(config));
    options.set_max_background_jobs(i32::from(config.background_threads.max(2)));
    options.set_max_open_files(i32::from(config.open_files_max));
    // By default, opening starts 15 threads at once, and aborts the process if the system refuses one.
    options.set_max_file_opening_threads(1);
    // The limit is divided among the shards. With one file per shard, two busy files could evict each other.
    let shards = (config.open_files_max / FILES_PER_SHARD).clamp(1, 64);
    options.set_table_cache_num_shard_bits(shards.ilog2().cast_signed());
    options.set_bytes_per_sync(u64::from(config.writeback_bytes));
    // Otherwise the last reader of a replaced file deletes it, and that can be the apply thread.
    options.set_avoid_unnecessary_blocking_io(true);
    options.set_max_manifest_file_size(32 << 20);
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(4);
    options.set_max_log_file_size(config.engine_log_bytes_max);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    Ok(options)
}

fn write_buffer_bytes(config: &Config) -> usize {
    config.write_buffer_bytes.max(1 << 20)
}

/// Default options, except for some that the binding has no setters for. Setting them on the open store
/// would cost two syncs for each call.
fn with_named(named: &[(&str, &str)]) -> Options {
    let text = Vec::from_iter(named.iter().map(|(name, value)| format!("{name}={value}")));
    Options::default().get_options_from_string(text.join(";")).expect("RocksDB knows these options")
}

/// The column families with their options.
pub(crate) fn column_families(
    config: &Config,
    cache: &Cache,
    pace: &CompactionThrottle,
) -> Vec<ColumnFamilyDescriptor> {
    let summaries = by_revision(&[REWRITE_DELAY], config, cache, pace.keeping_all());
    let summaries = ColumnFamilyDescriptor::new(SUMMARIES, summaries);
    let tables = Table::ALL.into_iter().map(|table| {
        let options = match table {
            Table::Key => key_column_family(config, cache, pace),
            _ => column_family(Options::default(), config, cache),
        };
        ColumnFamilyDescriptor::new(table.name(), options)
    });
    std::iter::once(summaries).chain(tables).collect()
}

fn column_family(mut options: Options, config: &Config, cache: &Cache) -> Options {
    let memory_table_bytes = write_buffer_bytes(config) / MEMORY_TABLES;
    options.set_write_buffer_size(memory_table_bytes);
    options.set_max_write_buffer_number(i32::try_from(MEMORY_TABLES).unwrap_or(i32::MAX));
    // The memory of a nearly empty table; there are eleven.
    options.set_arena_block_size((memory_table_bytes / 16).clamp(16 << 10, 1 << 20));
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_level_compaction_dynamic_level_bytes(true);
    options.set_block_based_table_factory(&table_format(cache));
    options
}

/// Revisions are written in ascending order and read by exact key, or in order from some revision
/// on. Files hardly overlap, so compaction mostly moves them to lower levels without reading them,
/// until the sweep after a compaction of revisions leaves deletes.
fn by_revision(
    named: &[(&str, &str)],
    config: &Config,
    cache: &Cache,
    pace: CompactionThrottle,
) -> Options {
    let mut options = column_family(with_named(named), config, cache);
    // While a sweep deletes, each flushed file has deletes of the oldest revisions and puts of the
    // newest, so it overlaps the whole first level. That level is small, and its files are cut where
    // they would overlap much of the next. Otherwise each flush would rewrite up to 256 MiB.
    options.set_max_bytes_for_level_base(16 << 20);
    options.set_target_file_size_base(16 << 20);
    options.set_max_compaction_bytes(48 << 20);
    options.set_compaction_filter_factory(pace);
    options
}

fn key_column_family(config: &Config, cache: &Cache, pace: &CompactionThrottle) -> Options {
    let mut options = by_revision(&[REWRITE_DELAY, DICTIONARY], config, cache, pace.clone());
    // Readers of revisions have their own cache, and adding a block to RocksDB's costs as much as reading it.
    // So indexes and filters stay with the open files. They
    // take about 20 bytes a block and 10 bits a revision, and `open_files_max` bounds the total.
    let mut format = table_format(cache);
    format.set_cache_index_and_filter_blocks(false);
    format.set_pin_l0_filter_and_index_blocks_in_cache(false);
    format.disable_cache();
    options.set_block_based_table_factory(&format);
    // Reads only request keys that exist according to the key index: filters are useful above the
    // last level only, and those of the last level would be nine tenths of their memory.
    options.set_optimize_filters_for_hits(true);
    // A file in which half of some range are deletes is compacted early, so that the space of swept
    // revisions is freed and scans do not have to skip them.
    options.add_compact_on_deletion_collector_factory(8192, 4096, 0.5);
    options
}

fn table_format(cache: &Cache) -> BlockBasedOptions {
    let mut format = BlockBasedOptions::default();
    format.set_block_cache(cache);
    format.set_block_size(BLOCK_BYTES);
    // During an upgrade, members of the previous release get these files in snapshots.
    format.set_format_version(6);
    format.set_bloom_filter(10.0, false);
    // Indexes and filters count towards the cache, so that memory stays bounded as files grow.
    format.set_cache_index_and_filter_blocks(true);
    format.set_pin_l0_filter_and_index_blocks_in_cache(true);
    format
}
