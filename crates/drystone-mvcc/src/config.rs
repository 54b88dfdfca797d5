//! Settings of a store.

use crate::deferred::Budget;

/// Memory limits for a store. They do not cover the key index, which grows with the number of keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// The maximum size of cached encoded pairs, including cache overhead. Other pairs are read
    /// from the backend. 0 disables the cache.
    pub value_cache_bytes: usize,
    /// The maximum size of the log of recent key creations and deletions, which is used to count
    /// keys at a past revision without a scan.
    pub count_log_bytes: usize,
    /// The size of a stored block of records without their values. Tests make it small.
    pub summary_block_bytes: usize,
    /// When the deletes since the last [`Store::publish`](crate::Store::publish) hold about so much memory,
    /// their records go to the backend ahead of their batch. No limit by default.
    pub delete_bytes_max: usize,
    /// If their events then have more than so many bytes, that `publish` returns none up to their revision.
    /// They are read with [`Snapshot::changes`](crate::Snapshot::changes).
    pub delete_event_bytes_max: usize,
    /// For the responses to all writes between two calls of `publish`. No limit by default.
    #[doc(hidden)]
    pub response_budget: Budget,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            value_cache_bytes: 128 << 20,
            count_log_bytes: 8 << 20,
            summary_block_bytes: 4 << 10,
            delete_bytes_max: usize::MAX,
            delete_event_bytes_max: 0,
            response_budget: Budget::UNLIMITED,
        }
    }
}

impl Config {
    /// Returns this config with a different value cache size.
    #[must_use]
    pub fn with_value_cache_bytes(mut self, bytes: usize) -> Self {
        self.value_cache_bytes = bytes;
        self
    }
}
