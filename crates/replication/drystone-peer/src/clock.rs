//! The wall clock in Go's RFC 3339 format, for probes.

use chrono::{DateTime, Utc};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Nanoseconds since 1970 as `2026-01-02T03:04:05.678Z`, without trailing zeros.
pub(crate) fn to_rfc3339(time: SystemTime) -> String {
    let text = DateTime::<Utc>::from(time).format("%Y-%m-%dT%H:%M:%S%.9f").to_string();
    format!("{}Z", text.trim_end_matches('0').trim_end_matches('.'))
}

/// Nanoseconds since 1970 of an RFC 3339 text with any zone offset; `None` if it is not one.
pub(crate) fn from_rfc3339(text: &str) -> Option<i128> {
    let nanos = DateTime::parse_from_rfc3339(text).ok()?.timestamp_nanos_opt()?;
    // chrono also accepts a space before the time, which Go does not.
    text.contains('T').then_some(i128::from(nanos))
}

/// Nanoseconds since 1970.
pub(crate) fn nanos_of(time: SystemTime) -> i128 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i128::try_from(since.as_nanos()).unwrap_or(i128::MAX)
}

#[cfg(test)]
mod tests;
