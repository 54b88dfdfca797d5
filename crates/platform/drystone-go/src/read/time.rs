//! Times as people type them, and as `date`, `journalctl`, `kubectl`, Go and Helm print them.

use super::{is_digits, zone};
use chrono::{
    DateTime, Datelike as _, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeZone, Utc,
    Weekday,
};
use jiff::Timestamp;
use jiff::tz::{self, Offset};

/// None has day and month in an order that differs between countries.
const DATES: [&str; 5] = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d %B %Y", "%B %d %Y"];
const CLOCKS: [&str; 4] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S%.f%p", "%I:%M%p"];
/// The seconds since 1970 have so many digits from 2001 to 2286.
const SECONDS_DIGITS: usize = 10;

/// Milliseconds since 1970. An age counts back from `now`, and a time without a zone has the offset of `now`.
#[must_use]
pub fn time_at(text: &str, now: &DateTime<FixedOffset>) -> Option<u64> {
    let offset = Offset::from_seconds(now.offset().local_minus_utc()).ok()?;
    time_in(text, now.to_utc(), &offset.to_time_zone())
}

/// Like [`time_at`], in any zone. `None` also if the zone's clocks showed that time twice or never.
pub(super) fn time_in(text: &str, now: DateTime<Utc>, own_zone: &tz::TimeZone) -> Option<u64> {
    let text = Vec::from_iter(text.split_whitespace()).join(" ").to_lowercase();
    if let Some(seconds) = text.strip_prefix('@') {
        return since_1970(seconds);
    }
    if text.split('.').next().is_some_and(|whole| whole.len() == SECONDS_DIGITS && is_digits(whole))
    {
        return since_1970(&text);
    }
    let age = text.strip_prefix('-').or(text.strip_suffix(" ago")).unwrap_or(&text);
    if age.contains(char::is_alphabetic)
        && let Ok(age) = super::duration(age)
    {
        return milliseconds(&now)?.checked_sub(u64::try_from(age.as_millis()).ok()?);
    }
    let text = with_separators(&text);
    let Parts { date, clock, zone } = Parts::of(&text)?;
    let local = read_date(&date, in_zone(now, own_zone)?.date_naive())?.and_time(clock);
    if zone.is_empty() {
        let as_if_utc = Timestamp::from_millisecond(local.and_utc().timestamp_millis()).ok()?;
        let time = own_zone.to_ambiguous_timestamp(Offset::UTC.to_datetime(as_if_utc));
        return u64::try_from(time.unambiguous().ok()?.as_millisecond()).ok();
    }
    let at =
        |minutes: i32| FixedOffset::east_opt(minutes * 60)?.from_local_datetime(&local).single();
    if let Some(meanings) = zone::usual_meanings(&zone) {
        let is_own = |time: &DateTime<FixedOffset>| {
            in_zone(time.to_utc(), own_zone).is_some_and(|own| own.offset() == time.offset())
        };
        return milliseconds(&meanings.iter().copied().filter_map(at).find(is_own)?);
    }
    let [minutes] = zone::offsets(&zone)[..] else { return None };
    milliseconds(&at(minutes)?)
}

/// A time with the offset that `zone` had then.
pub(super) fn in_zone(time: DateTime<Utc>, zone: &tz::TimeZone) -> Option<DateTime<FixedOffset>> {
    let offset = zone.to_offset(Timestamp::from_second(time.timestamp()).ok()?);
    Some(time.with_timezone(&FixedOffset::east_opt(offset.seconds())?))
}

fn since_1970(seconds: &str) -> Option<u64> {
    milliseconds(&NaiveDateTime::parse_from_str(seconds, "%s%.f").ok()?.and_utc())
}

fn milliseconds(time: &DateTime<impl TimeZone>) -> Option<u64> {
    u64::try_from(time.timestamp_millis()).ok()
}

/// Makes words of the forms of ISO 8601: `2026-01-31t12:00z` and `20260131t120000z`.
fn with_separators(text: &str) -> String {
    let bytes = text.as_bytes();
    let is_between_digits =
        |at: &usize| matches!(bytes[at - 1..=at + 1], [b'0'..=b'9', b't', b'0'..=b'9']);
    let Some(at) = (1..bytes.len().saturating_sub(1)).find(is_between_digits) else {
        return text.to_owned();
    };
    let date = &text[..at];
    let rest = &text[at + 1..];
    match NaiveDateTime::parse_and_remainder(text, "%Y%m%dt%H%M%S") {
        Ok((time, rest)) if date.len() == 8 && is_digits(date) => format!("{time}{rest}"),
        _ => format!("{date} {rest}"),
    }
}

/// The words of a time, sorted.
struct Parts<'a> {
    date: Vec<&'a str>,
    clock: NaiveTime,
    zone: Vec<&'a str>,
}

impl<'a> Parts<'a> {
    fn of(text: &'a str) -> Option<Self> {
        let mut words = Vec::from_iter(text.split(' ').map(|word| word.trim_end_matches(',')));
        // Go's monotonic clock.
        words.pop_if(|word| word.strip_prefix("m=").is_some_and(|it| it.parse::<f64>().is_ok()));
        let Some(at) = words.iter().position(|word| word.contains(':')) else {
            let is_date = words.iter().any(|word| !word.is_empty());
            return is_date.then_some(Self {
                date: words,
                clock: NaiveTime::MIN,
                zone: Vec::new(),
            });
        };
        let (clock, zone) =
            words[at].split_at(words[at].find(['z', '+', '-']).unwrap_or(words[at].len()));
        let mut date = words[..at].to_vec();
        let mut after = &words[at + 1..];
        let mut clock = clock.replace(',', ".");
        if let ([half @ ("am" | "pm"), rest @ ..], "") = (after, zone) {
            clock += half;
            after = rest;
        }
        // `date` and Helm print the year last.
        if let [rest @ .., year] = after
            && year.len() == 4
            && is_digits(year)
        {
            date.push(year);
            after = rest;
        }
        let clock = CLOCKS.iter().find_map(|form| NaiveTime::parse_from_str(&clock, form).ok())?;
        let zone =
            Some(zone).filter(|zone| !zone.is_empty()).into_iter().chain(after.iter().copied());
        Some(Self { date, clock, zone: zone.collect() })
    }
}

fn read_date(words: &[&str], today: NaiveDate) -> Option<NaiveDate> {
    if let [first, rest @ ..] = words
        && let Ok(weekday) = first.parse::<Weekday>()
    {
        if rest.is_empty() {
            return None;
        }
        let date = read_date(rest, today)?;
        return (date.weekday() == weekday).then_some(date);
    }
    let text = words.join(" ");
    let read =
        |text: &str| DATES.iter().find_map(|form| NaiveDate::parse_from_str(text, form).ok());
    match words {
        [] | ["today"] => Some(today),
        ["yesterday"] => today.pred_opt(),
        // `journalctl` prints no year. Another zone may be a day ahead.
        [_, _] => (today.year() - 1..=today.year() + 1)
            .filter_map(|year| read(&format!("{text} {year}")))
            .rfind(|date| Some(*date) <= today.succ_opt()),
        _ => read(&text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const NOON: u64 = 1_769_860_800_000;

    fn read(text: &str) -> Option<u64> {
        time_at(text, &DateTime::parse_from_rfc3339("2026-01-31T14:30:00+01:00").unwrap())
    }

    #[test]
    fn one_time_as_people_type_it_and_programs_print_it() {
        for text in [
            "90m",
            "-1h30m",
            "1 hour 30 minutes ago",
            "1.5h",
            " @1769860800\n",
            "1769860800",
            "1769860800.000123",
            "13:00",
            "1:00 PM",
            "1:00pm",
            "12:00 UTC",
            "13:00 CET",
            "13:00 UTC+1",
            "today 13:00:00",
            " 2026-01-31\u{a0}13:00\n",
            "2026-01-31T12:00:00Z",
            "2026-01-31t12:00z",
            "2026-01-31T07:00-05:00",
            "2026-01-31T13:00:00+0100",
            "2026-01-31 12:00:00+00",
            "2026-01-31T12:00:00,000000000+00:00",
            "20260131T120000Z",
            "20260131T130000+0100",
            "2026-01-31 12:00:00.000 +0000 UTC",
            "2026-01-31 07:00:00.000 -0500 EST",
            "2026-01-31 12:00:00 +0000 UTC m=+0.000012",
            "2026-01-31 15:00:00 +0300 +03",
            "2026-01-31 20:00:00 +0800 CST",
            "2026-01-31 22:00:00 +1000 ChST",
            "2026-01-31 13:00:00 UTC +01:00",
            "2026-01-31 07:00:00 GMT -5",
            "2026-01-31 17:30 GMT+5:30",
            "2026/01/31 13:00",
            "31.01.2026 13:00",
            "31 Jan 2026 13:00",
            "January 31, 2026 1:00 pm",
            "Jan 31 13:00:00",
            "Jan 31 13:00:00.000123",
            "Sat Jan 31 12:00:00 UTC 2026",
            "Sat Jan 31 01:00:00 PM CET 2026",
            "Sat Jan 31 15:00:00 +03 2026",
            "Sat 31 Jan 2026 01:00:00 PM CET",
            "Sat Jan 31 13:00:00 2026",
            "Sat 2026-01-31 12:00:00 UTC",
            "Sat, 31 Jan 2026 12:00:00 GMT",
            "Sat, 31 Jan 2026 04:00:00 -0800",
        ] {
            assert_eq!(read(text), Some(NOON), "{text}");
        }
        assert_eq!(read("yesterday 13:00"), Some(NOON - 86_400_000));
        assert_eq!(read("Dec 31 13:00:00"), Some(NOON - 31 * 86_400_000));
        assert_eq!(read("2026-01-31"), Some(NOON - 13 * 3_600_000));
        assert_eq!(read("@1769860800.123456789"), Some(NOON + 123));
    }

    #[test]
    fn nothing_is_ignored_or_guessed() {
        for text in [
            "",
            "0",
            "5",
            "@",
            "@-1",
            "@1769860800.250 +1h",
            "@1769860800.250s",
            "@1769860800.+25",
            "01/02/2026 13:00",
            "31.01.26 13:00",
            "25:00",
            "100y",
            "backup.db",
            "Sat",
            "Sat 13:00",
            "Fri Jan 31 13:00:00 2026",
            "Jan 2026",
            "13:00 2026",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
        for rest in [
            "CST",
            "XYT",
            "Z +0100",
            "UTC CET",
            "UTC yesterday",
            "+0100 PM",
            "+0100 ago",
            "+0100 UTC",
            "+0100 +0200",
            "+0100 CET -1h",
            "+01 30",
            "+1:3",
            "+01:00:30",
            "+25",
            "2026",
        ] {
            assert_eq!(read(&format!("2026-01-31 11:00:00 {rest}")), None, "{rest}");
        }
    }

    #[test]
    fn a_name_of_several_zones_is_read_only_where_it_is_usual() {
        for (own_zone, text, expected) in [
            ("-06:00", "06:00 CST", Some(NOON)),
            ("+08:00", "20:00 CST", Some(NOON)),
            ("-08:00", "04:00 PST", Some(NOON)),
            ("+05:30", "17:30 IST", Some(NOON)),
            // New York has Havana's offsets, Berlin has Dublin's and Shanghai has Manila's.
            ("-05:00", "06:00 CST", None),
            ("-04:00", "07:00 CDT", None),
            ("+01:00", "17:30 IST", None),
            ("+02:00", "17:30 IST", None),
            ("+08:00", "04:00 PST", None),
        ] {
            let now = DateTime::parse_from_rfc3339(&format!("2026-01-31T23:00:00{own_zone}"));
            assert_eq!(time_at(text, &now.unwrap()), expected, "{text} at {own_zone}");
        }
    }

    proptest! {
        #[test]
        fn what_is_printed_is_read_back(seconds in 1_000_000_000..4_000_000_000_i64, quarters in -48..=56) {
            let zone = FixedOffset::east_opt(quarters * 900).unwrap();
            let time = zone.timestamp_opt(seconds, 0).unwrap();
            let forms = ["%+", "%FT%T%.3f%:z", "%F %T%.9f %z", "%a, %d %b %Y %T %z", "%a %b %e %T %z %Y", "@%s"];
            for text in forms.map(|form| time.format(form).to_string()) {
                prop_assert_eq!(read(&text), milliseconds(&time), "{}", text);
            }
        }

        #[test]
        fn no_text_causes_a_panic(text in "[-@0-9:., mhyTZ+é]{0,24}") {
            let _ = read(&text);
        }
    }
}
