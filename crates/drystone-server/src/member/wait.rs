//! How the member's threads wait for input.

use crossbeam_channel::{Receiver, RecvTimeoutError, Select};
use std::time::Duration;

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
