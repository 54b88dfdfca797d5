//! Booleans, numbers and durations in the syntax of Go's `flag` package.

use std::time::Duration;

pub use drystone_go::{format_nanoseconds, parse_nanoseconds};

/// Go's error for an invalid number.
pub(super) const PARSE_ERROR: &str = "parse error";
/// Go's error for a number that is too large.
pub(super) const OUT_OF_RANGE: &str = "value out of range";

/// Reads a boolean.
pub fn parse_bool(text: &str) -> Option<bool> {
    drystone_go::parse_bool(text).ok()
}

/// Reads an unsigned number: with the prefixes `0x`, `0o`, `0b` and `0` (octal), and with single
/// underscores between digits.
///
/// # Errors
/// Go's error message.
pub(super) fn parse_uint(text: &str) -> Result<u64, &'static str> {
    drystone_go::parse_u64_any_base(text, u64::MAX).map_err(|error| shortened(&error))
}

/// Reads a signed number in the syntax of [`parse_uint`].
///
/// # Errors
/// Go's error message.
pub(super) fn parse_int(text: &str) -> Result<i64, &'static str> {
    drystone_go::parse_i64_any_base(text).map_err(|error| shortened(&error))
}

/// What the package `flag` makes of an error of `strconv`.
fn shortened(error: &str) -> &'static str {
    if error.ends_with(OUT_OF_RANGE) { OUT_OF_RANGE } else { PARSE_ERROR }
}

/// [`parse_nanoseconds`] for a duration that may begin with days of 24 hours: `30d`, `1d12h`.
///
/// # Errors
/// Go's error message.
pub(super) fn parse_with_days(text: &str) -> Result<i64, String> {
    let with_days = || {
        let (days, rest) = text.split_once('d')?;
        let is_number = days.chars().all(|c| c.is_ascii_digit() || "+-.".contains(c));
        let is_rest = rest.is_empty() || rest.starts_with(|c: char| c.is_ascii_digit());
        if !is_number || !is_rest {
            return None;
        }
        let hours = parse_nanoseconds(&format!("{days}h")).ok()?;
        // Read as hours, the days count once instead of 24 times.
        let whole = parse_nanoseconds(&format!("{days}h{rest}")).ok()?;
        hours.checked_mul(23)?.checked_add(whole)
    };
    with_days().map_or_else(|| parse_nanoseconds(text), Ok)
}

/// Reads a duration; `None` if it is invalid or negative.
pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    let nanoseconds = parse_with_days(text).ok()?;
    u64::try_from(nanoseconds).ok().map(Duration::from_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_negative_duration_is_none() {
        assert_eq!(parse_duration("-1s"), None);
    }

    #[test]
    fn a_duration_may_begin_with_days() {
        for (text, hours) in
            [("30d", "720h"), ("1.5d", "36h"), ("1d2h3m", "26h3m"), ("-1d1h", "-25h")]
        {
            assert_eq!(parse_with_days(text), parse_nanoseconds(hours), "{text}");
        }
        for text in ["d", "1dd", "1d1d", "1d5", "1h1d", "1d-1h", "1days", "1d.5h", "999999d"] {
            assert!(parse_with_days(text).is_err(), "{text}");
        }
    }

    #[test]
    fn numbers_have_gos_prefixes_and_bounds() {
        for (text, number) in
            [("10", 10), ("0x10", 16), ("010", 8), ("0b11", 3), ("0x1_0", 16), ("1_0", 10)]
        {
            assert_eq!(parse_uint(text), Ok(number), "{text}");
        }
        for text in ["", "-1", "+1", "1__0", "0x", "0x-1", "1.5", "09", "x"] {
            assert_eq!(parse_uint(text), Err(PARSE_ERROR), "{text}");
        }
        assert_eq!(parse_uint("99999999999999999999"), Err(OUT_OF_RANGE));
        assert_eq!(parse_int("-9223372036854775808"), Ok(i64::MIN));
        assert_eq!(parse_int("9223372036854775808"), Err(OUT_OF_RANGE));
        assert_eq!(parse_int("+5"), Ok(5));
    }
}
