//! Settings of the hub.

use std::time::Duration;

/// Settings of a [`Hub`](crate::Hub).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Responses that may be queued on one stream before its watchers leave the live path.
    pub queue_responses_max: usize,
    /// Bytes that may be queued on one stream before its watchers leave the live path. One response
    /// may exceed it, because a revision is never split.
    pub queue_bytes_max: usize,
    /// Bytes that may be queued on all streams together; bytes that streams share count once per
    /// stream. Above it only streams with an empty queue accept events.
    pub queues_bytes_max: usize,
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
    /// How often idle watchers receive a progress notification, if they requested one. Each stream
    /// adds up to 10% of jitter. The minimum is 100 ms.
    pub progress_interval: Duration,
}

impl Config {
    /// The events that all watchers together may collect before any is queued. Their references, of 32 bytes each and
    /// in lists that may be half empty, take at most half of `queues_bytes_max`.
    pub(crate) fn pending_events_max(&self) -> usize {
        self.catch_up_deliveries_max.max(self.queues_bytes_max / 128)
    }
}

impl Default for Config {
    /// etcd's numbers where it has them.
    fn default() -> Self {
        Self {
            queue_responses_max: 1024,
            queue_bytes_max: 8 << 20,
            queues_bytes_max: 256 << 20,
            response_revisions_max: 1000,
            response_bytes_max: 8 << 20,
            fragment_bytes: 2 << 20,
            catch_up_watchers_max: 4096,
            catch_up_deliveries_max: 32_768,
            progress_interval: Duration::from_secs(600),
        }
    }
}
