//! Measures how long work waits for a member's log or apply side.

/// How many times faster than a stalled leader a follower must be. Members on equally slow disks differ by
/// a factor of two or three, because a write may queue behind other syncs.
const SPEEDUP_MIN: usize = 5;
/// How long a follower's past stall counts against it at most, in election timeouts.
const MEMORY_TIMEOUTS_MAX: usize = 10;

/// The work that one side was given and has completed, as increasing numbers.
#[derive(Debug, Default)]
pub(super) struct Progress {
    given: u64,
    done: u64,
    waiting_ticks: usize,
}

impl Progress {
    pub(super) fn given(&mut self, number: u64) {
        self.given = self.given.max(number);
    }

    pub(super) fn was_given(&self, number: u64) -> bool {
        number <= self.given
    }

    /// Completing any part of the work is progress: a slow disk is not a hung one.
    pub(super) fn done(&mut self, number: u64) {
        if number > self.done {
            self.done = number;
            self.waiting_ticks = 0;
        }
    }

    /// Progress that has not completed any work yet.
    pub(super) fn advanced(&mut self) {
        self.waiting_ticks = 0;
    }

    pub(super) fn tick(&mut self) {
        self.waiting_ticks = if self.given > self.done { self.waiting_ticks + 1 } else { 0 };
    }

    /// Ticks in which there was work and none of it was completed.
    pub(super) fn waiting_ticks(&self) -> usize {
        self.waiting_ticks
    }
}

/// How fast one side of a follower has recently been.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The follower's longest recent wait times [`SPEEDUP_MIN`]. It decays by one per tick.
    threshold_ticks: usize,
    /// Twice the follower's longest recent wait. It decays in the same way, but has no limit.
    repeat_ticks: usize,
    /// Counts down one election timeout after a stall that was too long to be remembered. A leader on an equally slow
    /// disk needs that time to finish too.
    grace_ticks: usize,
}

impl Pace {
    /// Call it after `work` has counted the tick.
    pub(super) fn follow(&mut self, work: &Progress, election_ticks: usize) {
        let remembered =
            self.threshold_ticks.saturating_sub(1).min(MEMORY_TIMEOUTS_MAX * election_ticks);
        // The work may have arrived just before the first tick.
        let waited = work.waiting_ticks.saturating_sub(1);
        self.threshold_ticks = remembered.max(SPEEDUP_MIN * waited);
        self.repeat_ticks = self.repeat_ticks.saturating_sub(1).max(2 * waited);
        self.grace_ticks = match waited > MEMORY_TIMEOUTS_MAX / 2 * election_ticks {
            true => election_ticks,
            false => self.grace_ticks.saturating_sub(1),
        };
    }

    /// Whether the follower is much faster than a leader that has been stalled for `stalled_ticks`.
    pub(super) fn beats(&self, stalled_ticks: usize) -> bool {
        stalled_ticks > self.threshold_ticks && self.grace_ticks == 0
    }

    /// [`Self::beats`] for the apply side. An entry can keep all members busy for longer than a stall is
    /// remembered, and finishing it first does not make a member faster.
    pub(super) fn applies_faster(&self, stalled_ticks: usize) -> bool {
        self.beats(stalled_ticks) && stalled_ticks > self.repeat_ticks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finishing_a_long_entry_first_does_not_make_a_follower_faster() {
        let (mut follower, mut work) = (Pace::default(), Progress::default());
        work.given(1);
        for _ in 0..200 {
            work.tick();
            follower.follow(&work, 10);
        }

        work.done(1);
        let outpaced_at = (201..).find(|leader_ticks| {
            follower.follow(&work, 10);
            follower.applies_faster(*leader_ticks)
        });
        assert_eq!(outpaced_at, Some(300));
    }
}
