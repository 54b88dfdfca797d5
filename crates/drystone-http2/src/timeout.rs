//! The header `grpc-timeout`, in gRPC's grammar. `drystone-gateway` has laxer rules for JSON.

use std::fmt;
use std::time::Duration;

/// Maximum number of digits (gRPC over HTTP/2, "Timeout").
const DIGITS_MAX: usize = 8;

/// A value of `grpc-timeout`. It is displayed in the header's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeout {
    count: u32,
    unit: u8,
}

impl Timeout {
    /// The header's name.
    pub const NAME: &'static str = "grpc-timeout";

    /// Reads the header's value; `None` if it is invalid.
    #[must_use]
    pub fn parse(value: &[u8]) -> Option<Self> {
        let (&unit, digits) = value.split_last()?;
        let is_valid = (1..=DIGITS_MAX).contains(&digits.len())
            && digits.iter().all(u8::is_ascii_digit)
            && b"HMSmun".contains(&unit);
        let count = || digits.iter().fold(0, |count, digit| count * 10 + u32::from(digit - b'0'));
        is_valid.then(|| Self { count: count(), unit })
    }

    /// How long the call may take.
    #[must_use]
    pub fn duration(self) -> Duration {
        let count = u64::from(self.count);
        match self.unit {
            b'H' => Duration::from_secs(count * 3600),
            b'M' => Duration::from_secs(count * 60),
            b'S' => Duration::from_secs(count),
            b'm' => Duration::from_millis(count),
            b'u' => Duration::from_micros(count),
            _ => Duration::from_nanos(count),
        }
    }
}

impl fmt::Display for Timeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.count, char::from(self.unit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_are_read_as_grpc_writes_them() {
        let read = |text: &str| Timeout::parse(text.as_bytes()).map(Timeout::duration);
        assert_eq!(read("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(read("2M"), Some(Duration::from_secs(120)));
        assert_eq!(read("3S"), Some(Duration::from_secs(3)));
        assert_eq!(read("4m"), Some(Duration::from_millis(4)));
        assert_eq!(read("5u"), Some(Duration::from_micros(5)));
        assert_eq!(read("0n"), Some(Duration::ZERO));
        for text in ["", "S", "123456789S", "1", "1s", "-1S", "+1S", "1.5S", " 1S", "1 S"] {
            assert_eq!(read(text), None, "{text:?}");
        }
    }
}
