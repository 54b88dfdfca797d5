//! The memory that clients make a member hold. `memory/ledger.rs` has the rules, and this file the handles to it.
//!
//! A transport opens one [`Reservation`] for each connection, and one for each call. The layers that serve a call
//! find its reservation among the request's extensions, and add to it. Dropping a handle releases its memory.

mod bodies;
mod demand;
mod ledger;
mod reservation;

pub use bodies::{Backlog, Transfer, counted_request, counted_response};
pub use demand::{Demand, is_json, is_lasting};
pub use ledger::{Direction, Kind, Payer, Usage};
pub use reservation::{Charge, Reservation, Upload};

use ledger::Ledger;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Waker;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// The limit is no higher than this, because members share machines. It is enough for three million watchers.
const BYTES_MAX: usize = 2 << 30;
/// A sweep visits every entry, so it is rare, but several fit into the time after which a stream has stalled.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The ledger that all listeners of a member share.
#[derive(Debug)]
pub struct Memory {
    limit: usize,
    ledger: Mutex<Ledger>,
    /// A copy that is read without the lock.
    write_bytes_max: AtomicUsize,
    needs_sweep: Notify,
}

impl Memory {
    /// For a member with this much memory. The limit is half of it. The rest is for the reserves, caches and the index.
    pub fn of_member(memory_bytes: Option<usize>) -> Arc<Self> {
        let share = memory_bytes.map_or(BYTES_MAX, |bytes| bytes / 2);
        let limit = share.min(BYTES_MAX);
        let ledger = Mutex::new(Ledger::new(limit));
        Arc::new(Self {
            limit,
            ledger,
            write_bytes_max: usize::MAX.into(),
            needs_sweep: Notify::new(),
        })
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    pub fn usage(&self) -> Usage {
        self.ledger.lock().usage
    }

    pub fn usage_of(&self, user: &str) -> Usage {
        self.ledger.lock().usage_of(user)
    }

    /// The user, address or connection that holds the most, and its bytes. `None` while everyone has room.
    pub fn largest_holder_at_limit(&self) -> Option<(Arc<str>, usize)> {
        let ledger = self.ledger.lock();
        let is_at_limit = ledger.is_short || ledger.is_lasting_room_scarce();
        is_at_limit.then(|| ledger.largest_holder()).flatten()
    }

    /// Whether the limit was reached in about the last second.
    pub fn is_short(&self) -> bool {
        self.write_bytes_max() < usize::MAX
    }

    /// How much a connection may put into a buffer. It is unlimited unless memory is short.
    pub fn write_bytes_max(&self) -> usize {
        self.write_bytes_max.load(Ordering::Relaxed)
    }

    /// Ends stalled transfers whose memory others need, and sleeps while memory is not short.
    pub async fn sweep_when_short(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let sweeping = async {
            loop {
                if !self.ledger.lock().needs_sweep() {
                    self.needs_sweep.notified().await;
                }
                if let Some(ended) = self.with(|ledger| ledger.sweep(Instant::now())) {
                    tracing::warn!(
                        streams = ended.transfers,
                        bytes = ended.bytes,
                        "largest-holder" = &*ended.largest_holder,
                        "ended stalled client streams to free memory for other clients"
                    );
                }
                tokio::time::sleep(SWEEP_INTERVAL).await;
            }
        };
        tokio::select! {
            () = sweeping => {}
            _ = stop.changed() => {}
        }
    }

    /// Changes the ledger, and then wakes the tasks that the change concerns.
    fn with<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = self.ledger.lock();
        let needed_sweep = ledger.needs_sweep();
        let outcome = change(&mut ledger);
        if !needed_sweep && !ledger.needs_sweep() {
            debug_assert!(ledger.woken.is_empty(), "nobody waits unless memory is short");
            return outcome;
        }

        self.write_bytes_max.store(ledger.write_bytes_max(), Ordering::Relaxed);
        let woken = std::mem::take(&mut ledger.woken);
        drop(ledger);
        woken.into_iter().for_each(Waker::wake);
        if !needed_sweep {
            self.needs_sweep.notify_one();
        }
        outcome
    }
}

#[cfg(test)]
mod tests;
