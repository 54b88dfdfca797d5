//! `time.Duration`: reading `1m30s` and printing `4.428625ms`.

use std::time::Duration;

use crate::quote;

/// Why a text is not a duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// Go's message.
    #[error("time: {0}")]
    Syntax(String),
    /// The value is a duration, but the caller needs one of at least zero.
    #[error("the duration must not be negative")]
    Negative,
}

impl From<DurationError> for String {
    fn from(error: DurationError) -> Self {
        error.to_string()
    }
}

/// `time.Duration.String`.
pub fn format_duration(duration: Duration) -> String {
    format_nanoseconds(i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX))
}

const UNITS: &[(&str, u64)] = &[
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ns", 1),
];

/// Significant digits of a fraction: an hour has fewer than 10^18 nanoseconds.
const FRACTION_DIGITS_MAX: usize = 18;

/// Reads a duration such as `1h30m`, `-1.5s` or `0`, in nanoseconds.
///
/// # Errors
/// Go's error message.
pub fn parse_nanoseconds(text: &str) -> Result<i64, DurationError> {
    let shown = quote(text.as_bytes());
    let invalid = || DurationError::Syntax(format!("invalid duration {shown}"));
    let (negative, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Ok(0);
    }
    if rest.is_empty() {
        return Err(invalid());
    }
    let mut total: u128 = 0;
    while !rest.is_empty() {
        let (whole, after) = leading_digits(rest);
        let (fraction, after) = after.strip_prefix('.').map_or(("", after), leading_digits);
        if whole.is_empty() && fraction.is_empty() {
            return Err(invalid());
        }
        let unit_bytes =
            after.find(|c: char| c == '.' || c.is_ascii_digit()).unwrap_or(after.len());
        let (unit, after) = after.split_at(unit_bytes);
        if unit.is_empty() {
            return Err(DurationError::Syntax(format!("missing unit in duration {shown}")));
        }
        let (_, nanoseconds) = UNITS.iter().find(|(name, _)| *name == unit).ok_or_else(|| {
            DurationError::Syntax(format!(
                "unknown unit {} in duration {shown}",
                quote(unit.as_bytes())
            ))
        })?;
        let nanoseconds = u128::from(*nanoseconds);
        let number: u64 =
            if whole.is_empty() { Ok(0) } else { whole.parse() }.map_err(|_| invalid())?;
        total += u128::from(number) * nanoseconds;
        let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS_MAX)];
        if let Ok(parts) = fraction.parse::<u128>() {
            let scale = (0..fraction.len()).fold(1_u128, |scale, _| scale * 10);
            total += parts * nanoseconds / scale;
        }
        if total > u128::from(i64::MAX.unsigned_abs()) {
            return Err(invalid());
        }
        rest = after;
    }
    let total = i64::try_from(total).map_err(|_| invalid())?;
    Ok(if negative { -total } else { total })
}

fn leading_digits(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    text.split_at(end)
}

/// Writes a duration as Go does: `1h0m0s`, `1.5s`, `100ms`, `0s`.
pub fn format_nanoseconds(nanoseconds: i64) -> String {
    let sign = if nanoseconds < 0 { "-" } else { "" };
    let total = nanoseconds.unsigned_abs();
    let (unit, scale) = match total {
        0 => return "0s".to_owned(),
        1..=999 => ("ns", 1),
        1_000..=999_999 => ("µs", 1_000),
        1_000_000..=999_999_999 => ("ms", 1_000_000),
        _ => ("s", 1_000_000_000),
    };
    let hours = total / 3_600_000_000_000;
    let minutes = total / 60_000_000_000 % 60;
    let small = if unit == "s" { total % 60_000_000_000 } else { total };
    let mut number = (small / scale).to_string();
    let fraction = format!("{:0width$}", small % scale, width = scale.ilog10() as usize);
    let fraction = fraction.trim_end_matches('0');
    if !fraction.is_empty() {
        number = format!("{number}.{fraction}");
    }
    match (hours, minutes) {
        (0, 0) => format!("{sign}{number}{unit}"),
        (0, minutes) => format!("{sign}{minutes}m{number}{unit}"),
        (hours, minutes) => format!("{sign}{hours}h{minutes}m{number}{unit}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_go_reads() {
        let ok = |text| Duration::from_nanos(parse_nanoseconds(text).unwrap().try_into().unwrap());
        assert_eq!(ok("5s"), Duration::from_secs(5));
        assert_eq!(ok("300ms"), Duration::from_millis(300));
        assert_eq!(ok("1m30s"), Duration::from_secs(90));
        assert_eq!(ok("1.5h"), Duration::from_secs(5400));
        assert_eq!(ok("0"), Duration::ZERO);
        assert_eq!(parse_nanoseconds("-3s"), Ok(-3_000_000_000));
        assert_eq!(
            parse_nanoseconds("1").unwrap_err().to_string(),
            r#"time: missing unit in duration "1""#
        );
        assert_eq!(
            parse_nanoseconds("abc").unwrap_err().to_string(),
            r#"time: invalid duration "abc""#
        );
        assert_eq!(
            parse_nanoseconds("1x").unwrap_err().to_string(),
            r#"time: unknown unit "x" in duration "1x""#
        );
        for text in ["", "-", ".s", "1..2s", "999999999999h"] {
            assert!(parse_nanoseconds(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_are_read_and_written_as_go_does() {
        for (text, nanoseconds, written) in [
            ("1h30m", 5_400_000_000_000, "1h30m0s"),
            ("100ms", 100_000_000, "100ms"),
            ("1.5s", 1_500_000_000, "1.5s"),
            ("-1s", -1_000_000_000, "-1s"),
            (".5m", 30_000_000_000, "30s"),
            ("61s", 61_000_000_000, "1m1s"),
            ("0", 0, "0s"),
            ("1us", 1_000, "1µs"),
            ("7ns", 7, "7ns"),
        ] {
            assert_eq!(parse_nanoseconds(text), Ok(nanoseconds), "{text}");
            assert_eq!(format_nanoseconds(nanoseconds), written);
        }
        for (text, reason) in [
            ("", r#"time: invalid duration """#),
            ("x", r#"time: invalid duration "x""#),
            ("10", r#"time: missing unit in duration "10""#),
            ("5x", r#"time: unknown unit "x" in duration "5x""#),
            ("1h-", r#"time: unknown unit "h-" in duration "1h-""#),
            ("9999999999h", r#"time: invalid duration "9999999999h""#),
        ] {
            assert_eq!(parse_nanoseconds(text).unwrap_err().to_string(), reason);
        }
    }

    #[test]
    fn prints_what_go_prints() {
        for (nanos, text) in [
            (0, "0s"),
            (999, "999ns"),
            (906_222, "906.222µs"),
            (4_428_625, "4.428625ms"),
            (5_000_503_148, "5.000503148s"),
            (60_000_000_000, "1m0s"),
            (3_661_500_000_000, "1h1m1.5s"),
        ] {
            assert_eq!(format_duration(Duration::from_nanos(nanos)), text);
        }
    }
}
