//! The one reader for each kind of value: times, durations, sizes and ids.
//!
//! A text that etcd takes has etcd's meaning, and an error is etcd's. Beyond that, each reader takes what people
//! type and other programs print. It reads its whole input or refuses it.

mod local;
mod time;
mod zone;

pub use local::{in_local_zone, time};
pub use time::time_at;

use crate::{DurationError, NumberError};
use std::time::Duration;

/// Go's durations, and those with more units or with spaces, such as `30d` and `1 hour 30 minutes`.
///
/// # Errors
/// Go's message.
pub fn nanoseconds(text: &str) -> Result<i64, DurationError> {
    let with_more_units = || {
        let (is_negative, rest) = split_sign(text.trim());
        if has_space_in_a_number(rest) {
            return None;
        }
        let nanoseconds = i64::try_from(humantime::parse_duration(rest).ok()?.as_nanos()).ok()?;
        Some(if is_negative { -nanoseconds } else { nanoseconds })
    };
    crate::parse_nanoseconds(text).or_else(|error| with_more_units().ok_or(error))
}

/// [`nanoseconds`] that are not negative.
///
/// # Errors
/// The same.
pub fn duration(text: &str) -> Result<Duration, DurationError> {
    let nanoseconds = u64::try_from(nanoseconds(text)?).map_err(|_| DurationError::Negative)?;
    Ok(Duration::from_nanos(nanoseconds))
}

/// `humantime` would read `1 30m` as 130 minutes.
fn has_space_in_a_number(text: &str) -> bool {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let words = Vec::from_iter(text.split_whitespace());
    words.windows(2).any(|pair| pair[0].ends_with(is_numeric) && pair[1].starts_with(is_numeric))
}

fn split_sign(text: &str) -> (bool, &str) {
    (text.starts_with('-'), text.strip_prefix(['-', '+']).unwrap_or(text))
}

/// A whole number with an exponent, as Helm prints large ones: `8.589934592e+09`.
#[must_use]
pub fn with_exponent(text: &str) -> Option<u64> {
    let (number, exponent) = text.trim().split_once(['e', 'E'])?;
    let factor = 10_u128.checked_pow(exponent.parse().ok()?)?;
    let (numerator, denominator) = scaled(number, factor)?;
    numerator.is_multiple_of(denominator).then(|| u64::try_from(numerator / denominator).ok())?
}

/// A number of seconds, or a duration of whole seconds.
///
/// # Errors
/// Go's message for a number.
pub fn seconds(text: &str) -> Result<i64, NumberError> {
    let other = || {
        let whole = duration(text).ok().filter(|time| time.subsec_nanos() == 0);
        i64::try_from(whole.map(|time| time.as_secs()).or_else(|| with_exponent(text))?).ok()
    };
    crate::parse_i64(text).or_else(|error| other().ok_or(error))
}

/// A number of bytes. As in Kubernetes, `8G` and `8 GB` are powers of 1000, `8Gi` and `8GiB` of 1024, and a
/// fraction of a byte is rounded up.
///
/// # Errors
/// Go's message for a number.
pub fn size(text: &str) -> Result<u64, NumberError> {
    let with_unit = || {
        let text = text.trim().to_ascii_lowercase();
        let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic())?);
        let prefix = unit.strip_suffix('b').unwrap_or(unit);
        let (prefix, base) = match prefix.strip_suffix('i') {
            Some("") => return None,
            Some(prefix) => (prefix, 1_024_u128),
            None => (prefix, 1_000),
        };
        let (power, _) =
            (0..).zip(["", "k", "m", "g", "t", "p", "e"]).find(|(_, known)| *known == prefix)?;
        let (numerator, denominator) = scaled(number.trim_end(), base.pow(power))?;
        u64::try_from(numerator.div_ceil(denominator)).ok()
    };
    crate::parse_u64_any_base(text, u64::MAX)
        .or_else(|error| with_exponent(text).or_else(with_unit).ok_or(error))
}

/// A decimal number times `factor`, as a fraction.
fn scaled(number: &str, factor: u128) -> Option<(u128, u128)> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = [whole, fraction].concat();
    if !is_digits(&digits) {
        return None;
    }
    let denominator = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    Some((digits.parse::<u128>().ok()?.checked_mul(factor)?, denominator))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The id of a member, a cluster or a timeline: in hexadecimal digits, with or without `0x`. The decimal form of
/// `-w json` is taken where it is too long to be hexadecimal, as it is for all but 1 of 1,800 random ids.
///
/// # Errors
/// Go's message.
pub fn id(text: &str) -> Result<u64, NumberError> {
    crate::parse_hex_u64(text).or_else(|error| other_id(text.trim()).ok_or(error))
}

/// The same for a lease, whose id may be negative.
///
/// # Errors
/// Go's message.
pub fn lease_id(text: &str) -> Result<i64, NumberError> {
    let other = || {
        let (is_negative, digits) = split_sign(text.trim());
        let size = i128::from(other_id(digits)?);
        i64::try_from(if is_negative { -size } else { size }).ok()
    };
    crate::parse_hex_i64(text).or_else(|error| other().ok_or(error))
}

fn other_id(text: &str) -> Option<u64> {
    let hex = crate::parse_hex_u64(text.strip_prefix("0x").unwrap_or(text)).ok();
    if hex.is_none() && is_digits(text) { text.parse().ok() } else { hex }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{format_bytes, format_nanoseconds, parse_nanoseconds};
    use proptest::prelude::*;

    #[test]
    fn durations() {
        for (text, in_go) in [
            ("30d", "720h"),
            ("1.5d", "36h"),
            ("1d2h3m", "26h3m"),
            ("-1d1h", "-25h"),
            ("2w", "336h"),
            (" 1 hour 30 min\n", "90m"),
        ] {
            assert_eq!(nanoseconds(text), parse_nanoseconds(in_go), "{text}");
        }
        for text in [
            "", "5", "d", "1dd", "1d5", "1d-1h", "--1d", "999999d", "1d ago", "1,5h", "1 30m",
            "1h 3 0m", "1. 5h", "1 .5h",
        ] {
            assert_eq!(nanoseconds(text), Err(parse_nanoseconds(text).unwrap_err()), "{text}");
        }
        assert!(duration("-1s").is_err());
    }

    #[test]
    fn seconds_are_whole() {
        for text in ["3600", "1h", "3.6e+03"] {
            assert_eq!(seconds(text), Ok(3_600), "{text}");
        }
        assert!(seconds("1.5s").is_err() && seconds("1.5").is_err());
    }

    #[test]
    fn sizes() {
        for text in [
            "8589934592",
            "0x200000000",
            "8Gi",
            "8GiB",
            "8 gib",
            "8192Mi",
            "8.589934592e+09",
            "8.589934592GB",
        ] {
            assert_eq!(size(text), Ok(8 << 30), "{text}");
        }
        for (text, bytes) in [
            ("8G", 8_000_000_000),
            ("0.1Ki", 103),
            ("5B", 5),
            ("1E", 10_u64.pow(18)),
            ("1E3", 1_000),
            ("010", 8),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in [
            "", "G", "1.5", "09", "-1G", "1iB", "1GG", "8 G B", "1,5G", "1.55e1", "1e-3", "16Ei",
            "1e99", "8Gi 2Mi",
        ] {
            assert!(size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_id_is_hexadecimal_wherever_it_can_be() {
        assert_eq!(
            (id("20"), id("0x20"), id(" 20\n"), lease_id("-20")),
            (Ok(32), Ok(32), Ok(32), Ok(-32))
        );
        assert_eq!(id("10276657743932975437"), id("8e9e05c52164694d"));
        for text in ["", "0x", "g", "-1", "+1", "1 2", "99999999999999999999"] {
            assert!(id(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn what_is_printed_is_read_back(number: i64, shift in 0..63_u32) {
            let signed = number >> shift;
            let unsigned = (number >> shift).unsigned_abs();
            prop_assume!(signed != i64::MIN);
            prop_assert_eq!(nanoseconds(&format_nanoseconds(signed)), Ok(signed));
            let span = Duration::from_secs(unsigned >> 30);
            prop_assert_eq!(duration(&humantime::format_duration(span).to_string()), Ok(span));
            // A size is printed with two digits or three.
            prop_assert!(size(&format_bytes(unsigned)).unwrap().abs_diff(unsigned) <= unsigned / 19);
            prop_assert_eq!(size(&unsigned.to_string()), Ok(unsigned));
            prop_assert_eq!(id(&format!("{unsigned:x}")), Ok(unsigned));
            prop_assert_eq!(lease_id(&format!("{unsigned:016x}")), Ok(unsigned.cast_signed()));
            if unsigned >= 10_u64.pow(16) {
                prop_assert_eq!((id(&unsigned.to_string()), lease_id(&signed.to_string())), (Ok(unsigned), Ok(signed)));
            }
        }

        #[test]
        fn no_text_causes_a_panic(text in "[-+0-9a-fxeEiKGB. dhé]{0,24}") {
            let _ = (nanoseconds(&text), size(&text), id(&text), lease_id(&text));
        }
    }
}
