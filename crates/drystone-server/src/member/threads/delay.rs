//! Delays a sync of the log under high load, until it has enough entries.
//!
//! On a fast disk few entries arrive during one sync. Each sync wakes four threads and writes the
//! log's last page again.

use super::load::receive;
use crossbeam_channel::Receiver;
use drystone_member::drive::LogInput;
use std::time::{Duration, Instant};

/// A batch with so many entries does not wait.
const ENTRIES_ENOUGH: usize = 64;
/// The most that a delay adds to the latency of a write.
const DELAY_MAX: Duration = Duration::from_millis(3);
/// Too few clients cannot fill a batch. So a pause without delays follows a delay that ends with too
/// few entries. It doubles each time, up to this.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Decides whether a batch waits.
#[derive(Debug)]
pub(super) struct SyncDelay {
    pause: Duration,
    paused_until: Instant,
}

impl SyncDelay {
    pub(super) fn new() -> Self {
        Self { pause: Duration::ZERO, paused_until: Instant::now() }
    }

    /// The inputs of one batch: `first`, all that are queued, and maybe some that come soon.
    pub(super) fn batch(
        &mut self,
        first: LogInput,
        inputs: &Receiver<LogInput>,
        is_load_high: bool,
    ) -> impl Iterator<Item = LogInput> {
        let now = Instant::now();
        let has_entries = matches!(&first, LogInput::Append(append) if !append.entries.is_empty());
        let may_wait = is_load_high && has_entries && now >= self.paused_until;
        let mut deadline = may_wait.then(|| now + DELAY_MAX);
        let (mut first, mut entries) = (Some(first), 0);
        std::iter::from_fn(move || {
            let input = first.take().or_else(|| match deadline {
                Some(at) => receive(inputs, at.saturating_duration_since(Instant::now())).ok(),
                None => inputs.try_recv().ok(),
            });
            if let Some(LogInput::Append(append)) = &input {
                entries += append.entries.len();
            }
            if (input.is_none() || entries >= ENTRIES_ENOUGH) && deadline.take().is_some() {
                self.ended(input.is_some(), Instant::now());
            }
            input
        })
    }

    fn ended(&mut self, is_enough: bool, now: Instant) {
        if is_enough {
            self.pause = Duration::ZERO;
        } else {
            self.pause = (2 * self.pause).clamp(DELAY_MAX, PAUSE_MAX);
            self.paused_until = now + self.pause;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_member::Append;
    use drystone_types::{Entry, EntryKind, LogIndex, Term};

    fn append(entries: usize) -> LogInput {
        let (index, term, data) = (LogIndex(1), Term(1), bytes::Bytes::new());
        LogInput::Append(Append {
            number: 1,
            snapshot: None,
            entries: vec![Entry { index, term, kind: EntryKind::Normal, data }; entries],
            hard_state: None,
            must_sync: true,
            then_send: Vec::new(),
        })
    }

    #[test]
    fn a_batch_has_all_queued_inputs_and_waits_only_under_high_load_for_too_few_entries() {
        let (sender, inputs) = crossbeam_channel::unbounded();
        for (is_load_high, entries, waits) in
            [(false, 1, false), (true, 40, false), (true, 1, true)]
        {
            let mut delay = SyncDelay::new();
            (0..3).for_each(|_| sender.send(append(entries)).unwrap());
            assert_eq!(delay.batch(append(entries), &inputs, is_load_high).count(), 4);
            assert_eq!(delay.pause == DELAY_MAX, waits);
        }
    }

    #[test]
    fn delays_that_do_not_fill_a_batch_become_rare() {
        let (mut delay, now) = (SyncDelay::new(), Instant::now());
        (0..9).for_each(|_| delay.ended(false, now));
        assert_eq!(delay.paused_until, now + PAUSE_MAX);
        delay.ended(true, now);
        delay.ended(false, now);
        assert_eq!(delay.paused_until, now + DELAY_MAX);
    }
}
