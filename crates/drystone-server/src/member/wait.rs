//! How the member's threads wait for input.

use crossbeam_channel::{Receiver, RecvTimeoutError, Select};
use drystone_member::drive::{LogInput, SyncDelay};
use std::time::{Duration, Instant};

/// The inputs of one batch of the log: `first`, all that are queued, and those that `delay` waits for.
pub(super) fn log_batch(
    first: LogInput,
    inputs: &Receiver<LogInput>,
    (delay, origin): (&mut SyncDelay, Instant),
    is_load_high: bool,
) -> impl Iterator<Item = LogInput> {
    delay.begin(first.entries(), is_load_high, origin.elapsed());
    let rest = std::iter::from_fn(move || {
        let Some(deadline) = delay.deadline() else { return inputs.try_recv().ok() };
        let input = receive(inputs, deadline.saturating_sub(origin.elapsed())).ok();
        match &input {
            Some(input) => delay.add(input.entries()),
            None => delay.expired(origin.elapsed()),
        }
        input
    });
    std::iter::once(first).chain(rest)
}

/// [`Receiver::recv_timeout`] without the yields that it makes before it sleeps. A message does not
/// wake a thread that has yielded: it may wait milliseconds for the end of another program's time slice.
pub(super) fn receive<T>(inputs: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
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
    use drystone_types::{Entry, EntryKind, LogIndex, Term};

    fn append(entries: usize) -> LogInput {
        let (index, term, data) = (LogIndex(1), Term(1), bytes::Bytes::new());
        LogInput::Append(drystone_member::Append {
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
            let mut delay = SyncDelay::default();
            (0..3).for_each(|_| sender.send(append(entries)).unwrap());
            let batch =
                log_batch(append(entries), &inputs, (&mut delay, Instant::now()), is_load_high);
            assert_eq!(batch.count(), 4);
            // A wait in vain turns delays off for a while.
            delay.begin(1, true, Duration::ZERO);
            assert_eq!(delay.deadline().is_none(), waits);
        }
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
