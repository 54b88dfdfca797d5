//! Times as people read them. They are milliseconds since 1970 elsewhere.

use chrono::{DateTime, FixedOffset, SecondsFormat, Utc};
use drystone_go::read::{in_local_zone, time_at};

/// The time of this machine.
#[must_use]
pub fn now_ms() -> u64 {
    Utc::now().timestamp_millis().unsigned_abs()
}

/// A time in RFC 3339, in this machine's time zone.
#[must_use]
pub fn format_time(time_ms: u64) -> String {
    let time = DateTime::from_timestamp_millis(time_ms.cast_signed()).unwrap_or_default();
    in_local_zone(time).to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// How long ago a time was, such as `5 min ago`.
#[must_use]
pub fn format_age(time_ms: u64) -> String {
    match now_ms().saturating_sub(time_ms) / 1_000 {
        seconds @ ..120 => format!("{seconds} s ago"),
        seconds @ ..7_200 => format!("{} min ago", seconds / 60),
        seconds @ ..172_800 => format!("{} h ago", seconds / 3_600),
        seconds => format!("{} days ago", seconds / 86_400),
    }
}

/// The time zone of another machine, such as a browser's: its offset from UTC, and the one before that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Zone {
    /// East of UTC.
    pub offset_minutes: i32,
    /// When that offset began.
    pub since_ms: u64,
    /// The offset before that.
    pub earlier_offset_minutes: i32,
}

impl Zone {
    /// `None` also if the clocks showed the time twice or never.
    pub(crate) fn parse(self, text: &str, now: DateTime<Utc>) -> Option<u64> {
        let read = |minutes: i32| {
            time_at(text, &now.with_timezone(&FixedOffset::east_opt(minutes.checked_mul(60)?)?))
        };
        let later = read(self.offset_minutes).filter(|time_ms| *time_ms >= self.since_ms);
        later.xor(read(self.earlier_offset_minutes).filter(|time_ms| *time_ms < self.since_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_time_is_read_with_the_offset_that_the_zone_had_then() {
        let at = |text| DateTime::parse_from_rfc3339(text).unwrap().to_utc();
        let ms = |text| u64::try_from(at(text).timestamp_millis()).ok();
        // New York, on the day after its clocks were set back.
        let since_ms = ms("2026-11-01T06:00:00Z").unwrap();
        let zone = Zone { offset_minutes: -300, since_ms, earlier_offset_minutes: -240 };
        let read = |text| zone.parse(text, at("2026-11-02T23:48:00Z"));
        assert_eq!(read("18:46"), ms("2026-11-02T23:46:00Z"));
        assert_eq!(read("2026-10-31 18:46"), ms("2026-10-31T22:46:00Z"));
        assert_eq!(read("3d"), ms("2026-10-30T23:48:00Z"));
        assert_eq!(read("2026-11-01 01:30"), None);
    }

    proptest! {
        #[test]
        fn a_printed_time_or_age_is_read_back(time_ms in 0..now_ms()) {
            prop_assert_eq!(drystone_go::read::time(&format_time(time_ms)), Ok(Some(time_ms)));
            let by_age = drystone_go::read::time(&format_age(time_ms)).unwrap().unwrap();
            prop_assert!(by_age.abs_diff(time_ms) <= 86_400_000 + 60_000);
        }
    }
}
