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
    /// Distinct revisions in one response, at most.
    pub response_revisions_max: usize,
    /// The size at which pieces of history and merged responses end, in bytes; one revision may
    /// exceed it.
    pub response_bytes_max: usize,
    /// The size from which on a response is split for watchers that accept fragments.
    pub fragment_bytes: usize,
    /// The most watchers that receive one piece of history.
    pub catch_up_watchers_max: usize,
    /// The approximate number of revisions times watchers in one piece of history: where many
    /// watchers are at the same revision, pieces are short, so that new events are not delayed by
    /// old ones. It also limits the new events that are queued in one step.
    pub catch_up_deliveries_max: usize,
    /// How often idle watchers that requested it receive a progress notification. Up to a tenth is
    /// added, a different part for each stream; below 100 ms counts as 100 ms.
    pub progress_interval: Duration,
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
