//! Limits the time that a thread spends on the work of another thread, to save waking it.

use std::time::Duration;

const STEP_MAX: Duration = Duration::from_micros(500);
/// A longer step is followed by so many times its duration without inline steps.
const BACKOFF: u32 = 50;

/// Nobody knows how long a step will take: it may have to read from the disk. So a slow step sends the next ones to
/// their own thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InlineBudget {
    next_step: Duration,
}

impl InlineBudget {
    pub(crate) fn allows(self, now: Duration) -> bool {
        now >= self.next_step
    }

    pub(crate) fn spend(&mut self, began: Duration, ended: Duration) {
        let took = ended.saturating_sub(began);
        if took > STEP_MAX {
            self.next_step = ended + took * BACKOFF;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_step_delays_the_next_one() {
        let ms = Duration::from_millis;
        let mut budget = InlineBudget::default();
        budget.spend(ms(1), ms(1) + STEP_MAX);
        assert!(budget.allows(ms(2)));
        budget.spend(ms(2), ms(4));
        assert!(!budget.allows(ms(103)) && budget.allows(ms(104)));
    }
}
