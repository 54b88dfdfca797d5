//! What is known about the times at which entries were applied.

use chrono::{DateTime, Datelike as _};

/// The wall clock has jumped if it differs from the steady clock by more than this.
const JUMP_MS: u64 = 1_000;

/// A reading of a member's clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Milliseconds since 1970.
    pub wall_ms: u64,
    /// Milliseconds of a monotonic clock.
    pub steady_ms: u64,
}

impl Now {
    /// This reading.
    #[must_use]
    pub fn new(wall_ms: u64, steady_ms: u64) -> Self {
        Self { wall_ms, steady_ms }
    }

    /// Whether the wall clock was set between two readings.
    pub(crate) fn has_jumped(self, other: Self) -> bool {
        (self.wall_ms + other.steady_ms).abs_diff(other.wall_ms + self.steady_ms) > JUMP_MS
    }
}

/// The time between two entries, in which one state was current. Its two ends may be measured by
/// different clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Idle {
    /// The state was current at least until then, by the clock of the earlier entry; 0 if unknown.
    pub(crate) until_ms: u64,
    /// And from then on, by the clock of the later entry; 0 if that is the same clock.
    pub(crate) since_ms: u64,
    /// The clock was set in between, so the times between these two never were.
    pub(crate) has_jumped: bool,
}

impl Idle {
    /// Adds that the state is still current `now`. `seen` is the previous reading of this member.
    pub(crate) fn extended(mut self, seen: Option<Now>, now: Now) -> Self {
        match seen {
            Some(seen) if seen.has_jumped(now) => {
                (self.since_ms, self.has_jumped) = (now.wall_ms, true);
            }
            Some(_) if self.since_ms == 0 => self.until_ms = now.wall_ms,
            Some(_) => {}
            None => self.since_ms = now.wall_ms,
        }
        self
    }

    pub(crate) fn numbers(self) -> [u64; 3] {
        [self.until_ms, self.since_ms, self.has_jumped.into()]
    }

    pub(crate) fn from_numbers([until_ms, since_ms, has_jumped]: [u64; 3]) -> Self {
        Self { until_ms, since_ms, has_jumped: has_jumped != 0 }
    }
}

/// A time in milliseconds since 1970 in the format of RFC 3339.
#[must_use]
pub fn format_time(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(DateTime::from_timestamp_millis);
    let Some(time) = time.filter(|time| time.year() <= 9999) else { return String::new() };
    let text = time.format("%Y-%m-%dT%H:%M:%S%.3f").to_string();
    format!("{}Z", text.trim_end_matches('0').trim_end_matches('.'))
}
