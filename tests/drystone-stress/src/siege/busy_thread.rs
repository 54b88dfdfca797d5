//! A thread that is as busy as the attacker was, for the baseline.
//!
//! A busy thread slows client and server down on a machine that they share, even at the lowest
//! priority and without any attack. So that only the effect of the attack is measured, the baseline
//! has such a thread too.

use super::attacker::{lower_priority, processor_time};
use anyhow::Context as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How often its processor time is checked.
const PERIOD: Duration = Duration::from_millis(10);

/// A busy thread. It ends when this is dropped.
pub(super) struct BusyThread {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl BusyThread {
    /// Begins to use this share of a processor, 0 to 1.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(super) fn begin(share: f64) -> anyhow::Result<BusyThread> {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let thread = std::thread::Builder::new()
            .name("busy_thread".into())
            .spawn(move || run(share, &stopped))
            .context("cannot start the busy thread")?;
        Ok(BusyThread { stop, thread: Some(thread) })
    }
}

impl Drop for BusyThread {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(share: f64, stopped: &AtomicBool) {
    lower_priority();
    let begun = Instant::now();
    let used = processor_time();
    while !stopped.load(Ordering::Acquire) {
        let due = begun.elapsed().mul_f64(share.clamp(0.0, 1.0));
        if processor_time() - used < due {
            std::hint::spin_loop();
        } else {
            std::thread::sleep(PERIOD);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_ends_whatever_its_share() {
        for share in [0.0, 0.5, 1.0, f64::INFINITY] {
            drop(BusyThread::begin(share).unwrap());
        }
    }
}
