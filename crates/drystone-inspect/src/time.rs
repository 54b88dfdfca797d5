//! Times as people type and read them. They are milliseconds since 1970 elsewhere.

use chrono::{DateTime, FixedOffset, Local, NaiveDateTime, SecondsFormat, TimeZone, Utc};

const DATES: [&str; 6] = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d %B %Y", "%B %d %Y", "%B %d, %Y"];
const CLOCKS: [&str; 4] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"];
/// What `date` prints.
const OF_DATE: [&str; 3] = ["%a %b %e %T %z %Y", "%a %b %e %r %z %Y", "%a, %d %b %Y %T %z"];

/// The time of this machine.
#[must_use]
pub fn now_ms() -> u64 {
    Utc::now().timestamp_millis().unsigned_abs()
}

/// A time in RFC 3339, in this machine's time zone.
#[must_use]
pub fn format_time(time_ms: u64) -> String {
    let time = DateTime::from_timestamp_millis(time_ms.cast_signed()).unwrap_or_default();
    time.with_timezone(&Local).to_rfc3339_opts(SecondsFormat::Millis, true)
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
            parse(text, &now.with_timezone(&FixedOffset::east_opt(minutes.checked_mul(60)?)?))
        };
        let later = read(self.offset_minutes).filter(|time_ms| *time_ms >= self.since_ms);
        later.xor(read(self.earlier_offset_minutes).filter(|time_ms| *time_ms < self.since_ms))
    }
}

/// A time without a zone is in that of `now`. `None` also if the clocks showed it twice or never.
pub(crate) fn parse<Zone: TimeZone>(text: &str, now: &DateTime<Zone>) -> Option<u64> {
    let text = Vec::from_iter(text.split_whitespace()).join(" ").to_lowercase();
    if let Some(seconds) = text.strip_prefix('@') {
        return milliseconds(&NaiveDateTime::parse_from_str(seconds, "%s%.f").ok()?.and_utc());
    }
    if let Ok(age) =
        humantime::parse_duration(text.trim_start_matches('-').trim_end_matches(" ago"))
    {
        return milliseconds(now)?.checked_sub(u64::try_from(age.as_millis()).ok()?);
    }
    let (today, yesterday) =
        (now.date_naive().to_string(), now.date_naive().pred_opt()?.to_string());
    // Go prints the name of the zone after its offset.
    let text = [
        ("today", &*today),
        ("yesterday", &yesterday),
        ("+0000 utc", "+0000"),
        ("utc", "+0000"),
        ("gmt", "+0000"),
    ]
    .iter()
    .fold(text, |text, (word, meaning)| text.replace(word, meaning));
    let texts = [format!("{today} {text}"), format!("{text} 00:00"), text];
    texts.iter().rev().find_map(|text| date_and_clock(text, &now.timezone()))
}

fn date_and_clock(text: &str, zone: &impl TimeZone) -> Option<u64> {
    let zoned = |format: &str| milliseconds(&DateTime::parse_from_str(text, format).ok()?);
    let local = |format: &str| {
        let time = NaiveDateTime::parse_from_str(text, format).ok()?;
        milliseconds(&zone.from_local_datetime(&time).single()?)
    };
    let dates = DATES.iter().flat_map(|date| [format!("{date} "), format!("{date}t")]);
    let mut formats = dates.flat_map(|date| CLOCKS.map(|clock| format!("{date}{clock}")));
    formats
        .find_map(|format| local(&format).or_else(|| zoned(&format!("{format} %#z"))))
        .or_else(|| OF_DATE.into_iter().find_map(zoned))
}

fn milliseconds(time: &DateTime<impl TimeZone>) -> Option<u64> {
    u64::try_from(time.timestamp_millis()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn read(text: &str) -> Option<u64> {
        parse(text, &DateTime::parse_from_rfc3339("2026-01-31T14:30:00+01:00").unwrap())
    }

    #[test]
    fn one_time_as_people_type_it() {
        let noon = 1_769_860_800_000;
        for text in [
            "90m",
            "-1h30m",
            "1 hour 30 minutes ago",
            "1.5h",
            "@1769860800",
            "13:00",
            "1:00 PM",
            "12:00 UTC",
            "today 13:00:00",
            " 2026-01-31\u{a0}13:00\n",
            "2026-01-31T12:00:00Z",
            "2026-01-31T07:00-05:00",
            "2026-01-31 12:00:00.000 +0000 UTC",
            "2026/01/31 13:00",
            "31.01.2026 13:00",
            "31 Jan 2026 13:00",
            "January 31, 2026 1:00 pm",
            "Sat Jan 31 12:00:00 UTC 2026",
            "Sat, 31 Jan 2026 12:00:00 GMT",
            &format_time(noon),
        ] {
            assert_eq!(read(text), Some(noon), "{text}");
        }
        assert_eq!(read("yesterday 13:00"), Some(noon - 86_400_000));
        assert_eq!(read("2026-01-31"), Some(noon - 13 * 3_600_000));
        assert_eq!(read("@1769860800.123456789"), Some(noon + 123));
        for text in ["01/02/2026 13:00", "13:00 CET", "25:00", "100y", "backup.db"] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn a_time_is_read_with_the_offset_that_the_zone_had_then() {
        let at = |text| DateTime::parse_from_rfc3339(text).unwrap().to_utc();
        let ms = |text| milliseconds(&at(text));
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
        fn what_is_read_is_printed_as_the_same_time(text in "[-@0-9:. mhyTZ+é]{0,12}") {
            if let Some(time_ms) = read(&text) {
                prop_assert_eq!(read(&format_time(time_ms)), Some(time_ms));
            }
        }
    }
}
