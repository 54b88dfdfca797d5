//! Settings of the hub.

use std::time::Duration;

/// Settings of a [`Hub`](crate::Hub).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Responses that may be queued on one stream before its watchers leave the live path. It is also how
    /// many watchers of one stream read history at a time.
    pub queue_responses_max: usize,
    /// Bytes that may be queued on one stream before its watchers leave the live path. One response
    /// may exceed it, because a revision is never split.
    pub queue_bytes_max: usize,
    /// The maximum number of distinct revisions in one response.
    pub response_revisions_max: usize,
    /// The size limit, in bytes, for chunks of history and merged responses. A single revision may
    /// exceed it.
    pub response_bytes_max: usize,
    /// The size at which a response is split, for watchers that accept fragments.
    pub fragment_bytes: usize,
    /// The maximum number of watchers that receive one chunk of history.
    pub catch_up_watchers_max: usize,
    /// The approximate limit on revisions times watchers in one chunk of history. When many
    /// watchers are at the same revision, chunks are short, so that old events do not delay new
    /// ones. It also limits the new events that are queued in one step.
    pub catch_up_deliveries_max: usize,
    /// The events that all watchers together may collect before any is queued. Each takes a reference of 32 bytes.
    /// Beyond that, watchers read them from history, one group after another.
    pub pending_events_max: usize,
    /// How often idle watchers receive a progress notification, if they requested one. Each stream
    /// adds up to 10% of jitter. The minimum is 100 ms.
    pub progress_interval: Duration,
}

impl Default for Config {
    /// etcd's numbers where it has them.
    fn default() -> Self {
        Self {
            queue_responses_max: 1024,
            queue_bytes_max: 8 << 20,
            response_revisions_max: 1000,
            response_bytes_max: 8 << 20,
            fragment_bytes: 2 << 20,
            catch_up_watchers_max: 4096,
            catch_up_deliveries_max: 32_768,
            pending_events_max: 2 << 20,
            progress_interval: Duration::from_secs(600),
        }
    }
}
