//! What the clients of a run share with the faults: which members there are, how far the store is,
//! and whether writes are acknowledged.

use crate::members::{config, with_timeout};
use drystone_client::{Client, TlsSettings};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Limit on one call of a client.
const CALL_MAX: Duration = Duration::from_secs(5);
/// How often tasks that wait check whether the load has been stopped.
const STOP_POLL: Duration = Duration::from_millis(50);

/// The state of a run.
#[derive(Debug)]
pub(crate) struct RunState {
    pub(crate) endpoints: Vec<String>,
    pub(crate) tls: Option<TlsSettings>,
    /// When the run began; all recorded times count from here.
    pub(crate) epoch: Instant,
    /// The highest revision of all linearizable answers so far.
    revision: AtomicI64,
    /// How often each member's process was started again.
    pub(crate) restarts: Vec<Arc<AtomicU64>>,
    /// Writes that were acknowledged.
    acknowledged: AtomicU64,
    gap: Mutex<Gap>,
    stopped: AtomicBool,
}

/// The longest time between two acknowledged writes.
#[derive(Clone, Copy, Debug)]
struct Gap {
    last_write: Instant,
    longest: Duration,
}

impl RunState {
    pub(crate) fn new(endpoints: Vec<String>, restarts: Vec<Arc<AtomicU64>>) -> RunState {
        let now = Instant::now();
        RunState {
            restarts,
            endpoints,
            tls: None,
            epoch: now,
            revision: AtomicI64::new(1),
            acknowledged: AtomicU64::new(0),
            gap: Mutex::new(Gap { last_write: now, longest: Duration::ZERO }),
            stopped: AtomicBool::new(false),
        }
    }

    /// A client of one member, or of all, that tries every call once.
    pub(crate) fn client(&self, member: Option<usize>) -> Client {
        let endpoints = match member {
            Some(member) => &self.endpoints[member..=member],
            None => &self.endpoints[..],
        };
        let mut config = config(endpoints);
        config.tls.clone_from(&self.tls);
        with_timeout(config, CALL_MAX)
    }

    /// Asks the tasks of the load to end after their current call.
    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    /// Returns once the load has been stopped.
    pub(crate) async fn stopped(&self) {
        while !self.is_stopped() {
            tokio::time::sleep(STOP_POLL).await;
        }
    }

    /// Counts an acknowledged write.
    pub(crate) fn count_write(&self) {
        self.acknowledged.fetch_add(1, Ordering::Relaxed);
        let now = Instant::now();
        let mut gap = self.gap.lock();
        gap.longest = gap.longest.max(now - gap.last_write);
        gap.last_write = now;
    }

    /// How many writes were acknowledged.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// The longest time without an acknowledged write since the last call of this.
    pub(crate) fn take_gap(&self) -> Duration {
        let mut gap = self.gap.lock();
        let longest = gap.longest.max(gap.last_write.elapsed());
        gap.longest = Duration::ZERO;
        longest
    }

    /// Notes the revision of a linearizable answer.
    pub(crate) fn saw_revision(&self, revision: i64) {
        self.revision.fetch_max(revision, Ordering::AcqRel);
    }

    /// The highest revision of all linearizable answers so far.
    pub(crate) fn revision(&self) -> i64 {
        self.revision.load(Ordering::Acquire)
    }
}
