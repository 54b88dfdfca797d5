//! Waits for something that another process does.

use std::time::{Duration, Instant};

/// How long a server may take for anything, on a busy machine.
pub const WAIT_MAX: Duration = Duration::from_secs(120);
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Repeats `look` until it returns a value. Its error says what is missing.
///
/// # Panics
/// With the last error, after [`WAIT_MAX`].
#[track_caller]
pub fn awaited<T>(mut look: impl FnMut() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        match look() {
            Ok(found) => return found,
            Err(missing) => assert!(began.elapsed() < WAIT_MAX, "waited in vain: {missing}"),
        }
        // A check may start a program, so a long wait checks less often.
        std::thread::sleep((began.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
