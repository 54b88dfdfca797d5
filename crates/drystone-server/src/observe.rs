//! Reports what a running server holds for its clients, for tests and tools.

use crate::member::hub::Command;
use crate::member::inputs::{ApplyInput, Input};
use crate::services::Services;
use drystone_access::Authority;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long to wait for calls to end.
const WAITERS_MAX: Duration = Duration::from_secs(10);

/// Observes a server. See [`Observer::settle`].
#[derive(Clone, Debug)]
pub struct Observer {
    services: Arc<Services>,
}

/// What a server holds for its clients at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Calls that wait for their proposal to be applied.
    pub waiters: usize,
    /// Open watch streams.
    pub streams: usize,
    /// Watchers on them.
    pub watchers: usize,
    /// Watchers that read old events from the store.
    pub unsynced: usize,
    /// Bytes of events that wait in the hub for slow streams.
    pub queued_bytes: usize,
    /// The newest published revision.
    pub revision: i64,
}

impl Observer {
    pub(crate) fn new(services: Arc<Services>) -> Self {
        Self { services }
    }

    /// Waits until the member's threads have handled all earlier requests, then returns the load.
    /// `None` if the threads have ended.
    ///
    /// Proposals of cancelled calls may still be pending, and so may calls that take longer than
    /// ten seconds. This blocks: do not call it on an async worker.
    #[must_use]
    pub fn settle(&self) -> Option<Load> {
        let deadline = Instant::now() + WAITERS_MAX;
        loop {
            // All earlier inputs are proposed when this read is answered, and the waiter of a
            // proposal is removed when it is applied.
            let (token, confirmed) = oneshot::channel();
            self.services.proposer.consensus.send(Input::Read(token));
            let _ = confirmed.blocking_recv().ok()?;
            if self.services.proposer.consensus.waiters.is_empty() || Instant::now() > deadline {
                break;
            }
            std::thread::yield_now();
        }
        let (reply, leases) = oneshot::channel();
        let who = Authority::of_this_member().who().cloned();
        self.services.proposer.consensus.apply.send(ApplyInput::Leases(who, reply)).ok()?;
        let _ = leases.blocking_recv().ok()?;
        let (reply, stats) = oneshot::channel();
        self.services.hub.send_blocking(Command::WaitUntilIdle(reply));
        let stats = stats.blocking_recv().ok()?;
        Some(Load {
            waiters: self.services.proposer.consensus.waiters.len(),
            streams: stats.streams,
            watchers: stats.watchers,
            unsynced: stats.unsynced,
            queued_bytes: stats.queued_bytes,
            revision: self.services.cluster.revision(),
        })
    }
}
