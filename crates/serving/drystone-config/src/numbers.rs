//! Booleans, numbers and durations in the syntax of Go's `flag` package.

use drystone_go::{NumberError, NumberErrorKind, read};
use std::time::Duration;

/// Go's error for an invalid number.
pub(super) const PARSE_ERROR: &str = "parse error";
/// Go's error for a number that is too large.
pub(super) const OUT_OF_RANGE: &str = "value out of range";

/// Reads a boolean.
pub(super) fn parse_bool(text: &str) -> Option<bool> {
    drystone_go::parse_bool(text).ok()
}

/// Reads an unsigned number: with the prefixes `0x`, `0o`, `0b` and `0` (octal), and with single
/// underscores between digits. Or with an exponent, as Helm prints it.
///
/// # Errors
/// Go's error message.
pub(super) fn parse_uint(text: &str) -> Result<u64, &'static str> {
    drystone_go::parse_u64_any_base(text, u64::MAX)
        .or_else(|error| read::with_exponent(text).ok_or(shortened(&error)))
}

/// Reads a signed number in the syntax of [`parse_uint`].
///
/// # Errors
/// Go's error message.
pub(super) fn parse_int(text: &str) -> Result<i64, &'static str> {
    let with_exponent = || i64::try_from(read::with_exponent(text)?).ok();
    drystone_go::parse_i64_any_base(text).or_else(|error| with_exponent().ok_or(shortened(&error)))
}

/// What the package `flag` makes of an error of `strconv`.
fn shortened(error: &NumberError) -> &'static str {
    match error.kind {
        NumberErrorKind::Syntax => PARSE_ERROR,
        NumberErrorKind::OutOfRange => OUT_OF_RANGE,
    }
}

/// Reads a duration; `None` if it is invalid or negative.
pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    read::duration(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_negative_duration_is_none() {
        assert_eq!(parse_duration("-1s"), None);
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
