//! Settings of the store.

/// Limits of the store's resources. The defaults suit a member on a small server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Memory for delta bases and blocks of files. Indexes and filters of the open files with revisions come on top.
    pub block_cache_bytes: usize,
    /// Memory for batches that wait to be flushed. A quarter of it in one table, or most of it in
    /// all, starts a flush of all; when one table has used all of it, writers wait for the disk.
    /// The memory of the other tables at that moment comes on top. Raised to 1 MiB when below.
    pub write_buffer_bytes: usize,
    /// The most files that the engine keeps open.
    pub open_files_max: u16,
    /// The most concurrent flushes and compactions. At least 2, so that a compaction never delays a
    /// flush.
    pub background_threads: u8,
    /// Bytes that a compaction or flush writes between two syncs of its file; with 0 it syncs only at
    /// the end. Prevents large files from delaying the syncs of the log.
    pub writeback_bytes: u32,
    /// Size from which the engine's own log file is rotated; four are kept.
    pub engine_log_bytes_max: usize,
}

impl Config {
    /// RocksDB's part of the cache. It is small, because revisions are read past it.
    pub(crate) fn engine_cache_bytes(&self) -> usize {
        self.block_cache_bytes / 4
    }

    pub(crate) fn deltas(&self) -> drystone_delta::Config {
        drystone_delta::Config::within(self.block_cache_bytes - self.engine_cache_bytes())
    }

    /// The defaults under a memory limit. That includes fewer open files: each keeps its index and its
    /// dictionary outside the cache, so memory would otherwise grow with the store.
    #[doc(hidden)]
    #[must_use]
    pub fn scaled(scale: fn(usize) -> usize) -> Self {
        let full = Self::default();
        Self {
            block_cache_bytes: scale(full.block_cache_bytes),
            write_buffer_bytes: scale(full.write_buffer_bytes),
            open_files_max: scale(full.open_files_max.into()).try_into().unwrap_or(u16::MAX),
            ..full
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            block_cache_bytes: 64 << 20,
            write_buffer_bytes: 64 << 20,
            open_files_max: 1024,
            background_threads: 2,
            writeback_bytes: 1 << 20,
            engine_log_bytes_max: 4 << 20,
        }
    }
}
