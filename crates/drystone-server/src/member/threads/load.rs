//! How the member's threads wait for input: under high load they yield first, otherwise they sleep.
//!
//! A thread that yields lets others add to its next batch, and fewer batches cost less processor time
//! and fewer syncs. But a message does not wake it: if another program uses the processor, the thread
//! waits for the end of that program's time slice, which takes milliseconds.

use crossbeam_channel::{Receiver, RecvTimeoutError, Select};
use std::time::{Duration, Instant};

/// The load is high above one entry in this time, which is 10,000 a second. So yields cannot slow a
/// member down below that rate.
const PER_ENTRY: Duration = Duration::from_micros(100);
/// Each entry adds [`PER_ENTRY`] to the bucket, which drains in real time. The load is high above the
/// first level, and the bucket is full at the second.
const SURPLUS_MIN: Duration = Duration::from_millis(10);
const SURPLUS_MAX: Duration = Duration::from_millis(30);

/// A leaky bucket of committed entries.
#[derive(Debug)]
pub(super) struct Load {
    committed: u64,
    /// When the bucket is empty again.
    empty_at: Instant,
    is_high: bool,
}

impl Load {
    pub(super) fn new() -> Self {
        Self { committed: 0, empty_at: Instant::now(), is_high: false }
    }

    pub(super) fn is_high(&self) -> bool {
        self.is_high
    }

    pub(super) fn update(&mut self, committed: u64, now: Instant) {
        let entries = committed.saturating_sub(std::mem::replace(&mut self.committed, committed));
        let added = PER_ENTRY * u32::try_from(entries).unwrap_or(u32::MAX);
        self.empty_at = (self.empty_at.max(now) + added).min(now + SURPLUS_MAX);
        self.is_high = self.empty_at > now + SURPLUS_MIN;
    }

    /// Waits for an input. `committed` is the member's commit index.
    pub(super) fn receive<T>(
        &mut self,
        committed: u64,
        inputs: &Receiver<T>,
        timeout: Duration,
    ) -> Result<T, RecvTimeoutError> {
        self.update(committed, Instant::now());
        wait(inputs, timeout, self.is_high)
    }
}

/// Waits for an input. Under high load it yields before it sleeps.
pub(super) fn wait<T>(
    inputs: &Receiver<T>,
    timeout: Duration,
    is_load_high: bool,
) -> Result<T, RecvTimeoutError> {
    if is_load_high { inputs.recv_timeout(timeout) } else { receive(inputs, timeout) }
}

/// [`Receiver::recv_timeout`] without the yields that it makes before it sleeps.
pub(crate) fn receive<T>(inputs: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
    if let Ok(input) = inputs.try_recv() {
        return Ok(input);
    }
    let mut select = Select::new();
    select.recv(inputs);
    let ready = select.select_timeout(timeout).map_err(|_| RecvTimeoutError::Timeout)?;
    Ok(ready.recv(inputs)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_high_rate_is_high_load() {
        let (mut load, mut committed) = (Load::new(), 0);
        let mut now = load.empty_at;
        let mut run = |rounds, millis, entries| {
            let round = |_| {
                (now, committed) = (now + Duration::from_millis(millis), committed + entries);
                load.update(committed, now);
                load.is_high()
            };
            (0..rounds).map(round).filter(|is_high| *is_high).count()
        };
        assert_eq!(run(1_000, 1, 9), 0);
        assert_eq!(run(1_000, 8, 64), 0);
        assert_eq!(run(1_000, 1, 40), 999);
        assert_eq!(run(1_000, 1, 0), 19);
    }

    #[test]
    fn a_receiver_gets_inputs_timeouts_and_the_end() {
        let (sender, inputs) = crossbeam_channel::unbounded();
        assert_eq!(receive(&inputs, Duration::ZERO), Err(RecvTimeoutError::Timeout));
        let thread = std::thread::spawn(move || sender.send(7));
        assert_eq!(receive(&inputs, Duration::MAX), Ok(7));
        assert_eq!(receive(&inputs, Duration::MAX), Err(RecvTimeoutError::Disconnected));
        thread.join().unwrap().unwrap();
    }
}
