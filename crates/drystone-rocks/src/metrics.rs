//! The engine's statistics.

/// Figures for dashboards and alerts. All are estimates of one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metrics {
    /// Bytes of batches that wait in memory: being filled, being flushed, or held by views.
    pub memory_table_bytes: u64,
    /// Bytes of files, including those that only views still need.
    pub file_bytes: u64,
    /// Bytes that would remain if everything were compacted.
    pub live_bytes: u64,
    /// Bytes of blocks, indexes, filters and delta bases in the caches.
    pub block_cache_bytes: u64,
    /// Bytes that compaction still has to rewrite.
    pub compaction_backlog_bytes: u64,
    /// Running compactions.
    pub compactions_running: u64,
    /// Running flushes.
    pub flushes_running: u64,
    /// The write rate that the engine allows while it throttles writers; 0 when it does not.
    pub slowed_to_bytes_per_second: u64,
    /// True while writers are stopped.
    pub writes_stopped: bool,
    /// Background errors. Above zero the store is poisoned, or will be by the next call.
    pub background_errors: u64,
    /// Open views.
    pub views: u64,
}
