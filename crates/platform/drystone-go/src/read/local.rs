//! This machine's time zone. If `TZ` cannot be loaded, times that depend on it are refused: with UTC in its
//! place, a restore to a local time would be off by hours.

use super::time::{in_zone, time_at, time_in};
use chrono::{DateTime, FixedOffset, Utc};
use jiff::tz::TimeZone;
use std::path::Path;
use std::sync::LazyLock;

const MACHINE_ZONE_FILE: &str = "/etc/localtime";

/// These mean UTC on a machine without zone files.
const UTC_NAMES: [&str; 7] =
    ["", "UTC", "Etc/UTC", "GMT", "Etc/GMT", "localtime", MACHINE_ZONE_FILE];

/// [`time_at`] now, in this machine's zone.
///
/// # Errors
/// The time depends on the zone, which cannot be loaded. The reason and the remedy follow the time in a message.
pub fn time(text: &str) -> Result<Option<u64>, String> {
    time_with_tz(text, tz_variable().as_deref())
}

/// A time with the offset of this machine's zone, or in UTC if the zone cannot be loaded.
#[must_use]
pub fn in_local_zone(time: DateTime<Utc>) -> DateTime<FixedOffset> {
    static ZONE: LazyLock<Option<TimeZone>> = LazyLock::new(|| load(tz_variable().as_deref()));

    let local = ZONE.as_ref().and_then(|zone| in_zone(time, zone));
    local.unwrap_or(time.fixed_offset())
}

fn tz_variable() -> Option<String> {
    std::env::var_os("TZ").map(|value| value.to_string_lossy().into_owned())
}

fn time_with_tz(text: &str, tz: Option<&str>) -> Result<Option<u64>, String> {
    let now = Utc::now();
    if let Some(zone) = load(tz) {
        return Ok(time_in(text, now, &zone));
    }

    let [west, east] = [-12, 14]
        .map(|hours| time_at(text, &now.with_timezone(&FixedOffset::east_opt(hours * 3600)?)));
    if west == east {
        return Ok(west);
    }
    Err(format!(
        "depends on the local time zone, but TZ={} cannot be loaded: fix TZ, install tzdata, \
         or specify a date and a UTC offset, such as 2026-01-31T14:30+01:00",
        tz.unwrap_or_default()
    ))
}

/// The zone that this value of `TZ` selects.
fn load(tz: Option<&str>) -> Option<TimeZone> {
    let name = tz.unwrap_or_default().trim_start_matches(':');
    let loaded = if tz.is_none() || ["localtime", MACHINE_ZONE_FILE].contains(&name) {
        from_file(MACHINE_ZONE_FILE.as_ref())
    } else {
        // jiff does not search for these names, which tzdata provides as aliases.
        let alias = name.strip_prefix("posix/").or(name.strip_prefix("right/"));
        TimeZone::try_system_with_tz_env(alias.or(tz).map(str::as_bytes)).ok()
    };

    loaded.or(UTC_NAMES.contains(&name).then_some(TimeZone::UTC))
}

/// Goes by the file's contents, as libc does. jiff would go by the name that it links to, which is wrong in a
/// container that mounts the host's zone over `zoneinfo/UTC`.
fn from_file(path: &Path) -> Option<TimeZone> {
    TimeZone::tzif("localtime", &std::fs::read(path).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_times_that_need_a_missing_zone_are_refused() {
        for zone in ["No/Where", ":No/Where", "/dev/null", "America"] {
            for text in ["06:24:08", "yesterday", "2026-01-31 14:30", "12:00 UTC"] {
                assert!(time_with_tz(text, Some(zone)).unwrap_err().contains(zone), "{text}");
            }
            for text in ["10m", "2026-01-31T14:30Z", "2026-01-31 14:30 +0100", "@17", "42", "x"] {
                assert!(time_with_tz(text, Some(zone)).is_ok(), "{text}");
            }
        }
        for zone in ["", "UTC", ":/etc/localtime", "JST-9", "CET-1CEST,M3.5.0,M10.5.0/3"] {
            assert!(time_with_tz("2026-01-31 06:24:08", Some(zone)).unwrap().is_some(), "{zone}");
        }
    }

    #[test]
    fn a_local_time_has_the_offset_of_its_date() {
        let read = |text| time_with_tz(text, Some("CET-1CEST,M3.5.0,M10.5.0/3")).unwrap();
        assert_eq!(read("2026-01-31 13:00"), Some(1_769_860_800_000));
        assert_eq!(read("2026-07-31 14:00"), read("2026-07-31T12:00Z"));
        assert_eq!(read("2026-03-29 02:30"), None, "the clocks skipped it");
        assert_eq!(read("2026-10-25 02:30"), None, "the clocks showed it twice");
    }

    #[test]
    fn aliases_select_the_same_zone() {
        for alias in [":Asia/Tokyo", "posix/Asia/Tokyo", ":right/Asia/Tokyo"] {
            assert_eq!(load(Some(alias)), load(Some("Asia/Tokyo")), "{alias}");
        }
        assert_eq!(load(Some("localtime")), load(None));
    }
}
