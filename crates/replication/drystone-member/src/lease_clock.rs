//! The time by which leases expire.

use drystone_probe::{mark, mutant};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A clock that runs only while the cluster can renew leases.
///
/// The leader winds it at each tick at which a quorum is responding, and it then runs for a few ticks. So it stops by
/// itself when the process is paused, whichever thread wakes up first afterward. It never runs faster than real time,
/// so a lease still lasts for at least its TTL. Clones share the clock, and all `now` arguments need the same origin.
#[derive(Clone, Debug, Default)]
pub struct LeaseClock(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    wound_at: Duration,
    runs_until: Duration,
    /// How long it had stood still in all when it was last wound.
    stopped_for: Duration,
    /// See [`LeaseClock::never_stop`].
    never_stops: bool,
}

impl LeaseClock {
    /// The time that the clock shows at `now`.
    #[must_use]
    pub fn read(&self, now: Duration) -> Duration {
        if mutant!("member.outage_counts_against_leases") {
            return now;
        }
        // The caller may have taken `now` before a pause, and must not get a time from before that.
        let state = self.state();
        if state.never_stops {
            return now.saturating_sub(state.stopped_for);
        }
        now.clamp(state.wound_at, state.runs_until) - state.stopped_for
    }

    /// Lets the clock follow its readers' time from now on. This is for tests that pause and advance that time, which
    /// then has nothing to do with the leader's ticks.
    pub fn never_stop(&self) {
        self.state().never_stops = true;
    }

    /// Lets the clock run for `span` from `now`.
    pub(crate) fn wind(&self, now: Duration, span: Duration) {
        let mut state = self.state();
        if state.never_stops {
            return;
        }
        let now = now.max(state.wound_at);
        if now > state.runs_until {
            mark!("member.lease_clock_had_stopped");
        }
        let stopped_for = state.stopped_for + now.saturating_sub(state.runs_until);
        *state = State { wound_at: now, runs_until: now + span, stopped_for, never_stops: false };
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_counts_only_the_time_for_which_it_was_wound() {
        let ms = Duration::from_millis;
        let clock = LeaseClock::default();
        assert_eq!(clock.read(ms(5_000)), ms(0));

        clock.wind(ms(5_000), ms(300));
        clock.wind(ms(5_100), ms(300));
        assert_eq!(clock.read(ms(5_150)), ms(150));

        // The process is paused for 15 s.
        assert_eq!(clock.read(ms(20_000)), ms(400));
        clock.wind(ms(20_000), ms(300));
        assert_eq!(clock.read(ms(5_150)), ms(400));
        assert_eq!(clock.read(ms(20_050)), ms(450));
    }
}
