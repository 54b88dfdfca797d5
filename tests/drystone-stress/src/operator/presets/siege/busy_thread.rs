//! A thread that is as busy as the attacker was, for the baseline.
//!
//! A busy thread slows client and server down on a machine that they share, even at the lowest
//! priority and without any attack. So that only the effect of the attack is measured, the baseline
//! has such a thread too.

use super::attacker::{lower_priority, processor_time};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// How often its processor time is checked.
const PERIOD: Duration = Duration::from_millis(10);

/// Uses this share of a processor, 0 to 1, for that `time`.
pub(super) fn spawn(share: f64, time: Duration) -> JoinHandle<()> {
    let begun = Instant::now();
    std::thread::spawn(move || {
        lower_priority();
        let used = processor_time();
        while begun.elapsed() < time {
            if processor_time() - used < begun.elapsed().mul_f64(share.clamp(0.0, 1.0)) {
                std::hint::spin_loop();
            } else {
                std::thread::sleep(PERIOD);
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_ends_whatever_its_share() {
        for share in [0.0, 0.5, 1.0, f64::INFINITY] {
            spawn(share, PERIOD).join().unwrap();
        }
    }
}
