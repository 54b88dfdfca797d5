//! Detects a `TZ` that cannot be loaded. chrono would silently use UTC, and a restore to a local time
//! would be off by hours.

use super::time::time_at;
use chrono::{FixedOffset, Utc};

/// These mean UTC even on a machine without zone files.
const UTC_NAMES: [&str; 7] =
    ["", "UTC", "Etc/UTC", "GMT", "Etc/GMT", "localtime", "/etc/localtime"];

/// Refuses a time that depends on the local zone, if that zone cannot be loaded.
///
/// # Errors
/// The reason and the remedy, to follow the time in a message.
pub fn check_local_zone(text: &str) -> Result<(), String> {
    check(text, &std::env::var_os("TZ").unwrap_or_default().to_string_lossy())
}

fn check(text: &str, zone: &str) -> Result<(), String> {
    let now = Utc::now();
    let read_at =
        |hours: i32| time_at(text, &now.with_timezone(&FixedOffset::east_opt(hours * 3600)?));
    if UTC_NAMES.contains(&zone.strip_prefix(':').unwrap_or(zone))
        || read_at(-12) == read_at(14)
        || tz::TimeZone::from_posix_tz(zone).is_ok()
    {
        return Ok(());
    }
    Err(format!(
        "depends on the local time zone, but TZ={zone} cannot be loaded: fix TZ, install tzdata, \
         or specify a date and a UTC offset, such as 2026-01-31T14:30+01:00"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_times_that_need_a_missing_zone_are_refused() {
        for zone in ["No/Where", ":No/Where", "/dev/null", "America"] {
            for text in ["06:24:08", "yesterday", "2026-01-31 14:30", "12:00 UTC"] {
                assert!(check(text, zone).unwrap_err().contains(zone), "{text}");
            }
            for text in ["10m", "2026-01-31T14:30Z", "2026-01-31 14:30 +0100", "@17", "42", "x"] {
                assert_eq!(check(text, zone), Ok(()), "{text}");
            }
        }
        for zone in ["", "UTC", ":/etc/localtime", "JST-9", "CET-1CEST,M3.5.0,M10.5.0/3"] {
            assert_eq!(check("06:24:08", zone), Ok(()));
        }
    }
}
