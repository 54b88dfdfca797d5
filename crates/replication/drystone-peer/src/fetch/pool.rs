//! What the requests for leases and digests to one member share: idle connections, and the turns to send.

use super::batches::Batches;
use crate::PeerUrl;
use crate::call::Connection;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

/// Requests for one lease that are sent at the same time. Each takes a connection, and the leader
/// accepts 1,024 from all members, raft's streams included.
const SINGLES_MAX: usize = 48;
/// A connection is closed after once to twice this time without a request, long before the
/// listener's idle timeout.
const IDLE_MAX: Duration = Duration::from_secs(15);

/// The members that were asked recently.
#[derive(Default)]
pub(super) struct Pools(Mutex<BTreeMap<PeerUrl, Arc<Pool>>>);

/// One member. A silent former leader takes no turns from the next one.
pub(super) struct Pool {
    pub(super) url: PeerUrl,
    pub(super) singles: Semaphore,
    pub(super) batches: Mutex<Batches>,
    /// Each with the time of its last answer. A connection is opened only when there is none here,
    /// so the turns bound their number.
    idle: Mutex<Vec<(Connection, Instant)>>,
}

impl Pools {
    pub(super) fn of(self: &Arc<Self>, url: &PeerUrl) -> Arc<Pool> {
        let mut pools = self.0.lock();
        if let Some(pool) = pools.get(url) {
            return pool.clone();
        }
        let pool = Arc::new(Pool {
            url: url.clone(),
            singles: Semaphore::new(SINGLES_MAX),
            batches: Mutex::default(),
            idle: Mutex::default(),
        });
        pools.insert(url.clone(), pool.clone());
        tokio::spawn(close_idle(Arc::downgrade(self), url.clone()));
        pool
    }
}

/// Ends when the pool is empty and unused, and removes it.
async fn close_idle(pools: Weak<Pools>, url: PeerUrl) {
    loop {
        sleep(IDLE_MAX).await;
        let Some(pools) = pools.upgrade() else { return };
        let mut pools = pools.0.lock();
        let Some(pool) = pools.get(&url) else { return };
        pool.idle.lock().retain(|(_, since)| since.elapsed() < IDLE_MAX);
        if Arc::strong_count(pool) == 1 && pool.idle.lock().is_empty() {
            pools.remove(&url);
            return;
        }
    }
}

impl Pool {
    /// The connection that was used last, so that the others expire when the load falls.
    pub(super) fn take(&self) -> Option<Connection> {
        self.idle.lock().pop().map(|(connection, _)| connection)
    }

    pub(super) fn put(&self, connection: Connection) {
        self.idle.lock().push((connection, Instant::now()));
    }

    pub(super) fn clear(&self) {
        self.idle.lock().clear();
    }
}
