//! Settings of the store.

/// Limits of the store's resources. The defaults suit a member on a small server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Memory for blocks of files. Indexes and filters of the open files with revisions come on top.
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
