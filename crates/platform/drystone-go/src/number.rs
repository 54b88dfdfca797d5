//! `strconv`: booleans and integers. Errors are its texts.

use crate::quote;

/// `strconv.NumError`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("strconv.{function:?}: parsing {}: {kind}", quote(text.as_bytes()))]
pub struct NumberError {
    function: Function,
    text: String,
    /// Why the text was rejected.
    pub kind: NumberErrorKind,
}

/// Why a text is not a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberErrorKind {
    /// It has other characters than the digits of its base.
    #[error("invalid syntax")]
    Syntax,
    /// Its value does not fit into the type.
    #[error("value out of range")]
    OutOfRange,
}

/// The function of `strconv` that an error names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::enum_variant_names, reason = "they are printed")]
enum Function {
    ParseBool,
    ParseInt,
    ParseUint,
}

impl NumberError {
    /// What the text should have been, for people who do not know Go.
    pub(crate) fn expected(&self) -> &'static str {
        match (self.kind, self.function) {
            (NumberErrorKind::OutOfRange, _) => "a smaller number",
            (NumberErrorKind::Syntax, Function::ParseBool) => "true or false",
            (NumberErrorKind::Syntax, Function::ParseInt) => "a whole number",
            (NumberErrorKind::Syntax, Function::ParseUint) => "a whole number that is not negative",
        }
    }
}

impl From<NumberError> for String {
    fn from(error: NumberError) -> Self {
        error.to_string()
    }
}

/// `strconv.ParseInt(text, 10, 64)`.
pub fn parse_i64(text: &str) -> Result<i64, NumberError> {
    signed(text, 10, text)
}

/// `strconv.ParseInt(text, 16, 64)`.
pub fn parse_hex_i64(text: &str) -> Result<i64, NumberError> {
    signed(text, 16, text)
}

/// `strconv.ParseUint(text, 16, 64)`.
pub fn parse_hex_u64(text: &str) -> Result<u64, NumberError> {
    unsigned(text, 16).map_err(|kind| failure(Function::ParseUint, text, kind))
}

/// `strconv.ParseInt(text, 0, 64)`: Go's integer literals with their prefixes and `_`.
pub fn parse_i64_any_base(text: &str) -> Result<i64, NumberError> {
    let (sign, digits) = text.split_at(usize::from(text.starts_with(['-', '+'])));
    let (digits, base) = literal(digits);
    // The sign of the text is the only one.
    signed(&format!("{}{digits}", if sign == "-" { "-" } else { "+" }), base, text)
}

/// `strconv.ParseUint(text, 0, bits)`, for a type whose largest number is `max`.
pub fn parse_u64_any_base(text: &str, max: u64) -> Result<u64, NumberError> {
    let (digits, base) = literal(text);
    let fitting =
        |number| if number <= max { Ok(number) } else { Err(NumberErrorKind::OutOfRange) };
    unsigned(&digits, base)
        .and_then(fitting)
        .map_err(|kind| failure(Function::ParseUint, text, kind))
}

/// `strconv.ParseBool`.
pub fn parse_bool(text: &str) -> Result<bool, NumberError> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Ok(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Ok(false),
        _ => Err(failure(Function::ParseBool, text, NumberErrorKind::Syntax)),
    }
}

/// The digits of a literal without a sign, and their base. A misplaced `_` stays among them.
fn literal(text: &str) -> (String, u32) {
    let (base, digits) = match text.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &text[2..]),
        [b'0', b'b' | b'B', ..] => (2, &text[2..]),
        [b'0', b'o' | b'O', ..] => (8, &text[2..]),
        [b'0', _, ..] => (8, &text[1..]),
        _ => (10, text),
    };
    // Underscores separate digits, and may follow a base prefix.
    let is_misplaced = text.starts_with('_') || text.ends_with('_') || text.contains("__");
    (if is_misplaced { digits.to_owned() } else { digits.replace('_', "") }, base)
}

fn signed(text: &str, base: u32, shown: &str) -> Result<i64, NumberError> {
    let (negative, digits) = match text.as_bytes() {
        [b'-', ..] => (true, &text[1..]),
        [b'+', ..] => (false, &text[1..]),
        _ => (false, text),
    };
    let fail = |kind| failure(Function::ParseInt, shown, kind);
    let size = unsigned(digits, base).map_err(fail)?;
    let value = if negative { 0_i64.checked_sub_unsigned(size) } else { i64::try_from(size).ok() };
    value.ok_or_else(|| fail(NumberErrorKind::OutOfRange))
}

fn unsigned(digits: &str, base: u32) -> Result<u64, NumberErrorKind> {
    if digits.is_empty() || !digits.chars().all(|c| c.is_digit(base)) {
        return Err(NumberErrorKind::Syntax);
    }
    u64::from_str_radix(digits, base).map_err(|_| NumberErrorKind::OutOfRange)
}

fn failure(function: Function, text: &str, kind: NumberErrorKind) -> NumberError {
    NumberError { function, text: text.to_owned(), kind }
}

/// A number of bytes with units of 1000, as Go's humanize library formats it.
#[must_use]
pub fn format_bytes(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    if bytes < 10 {
        return format!("{bytes} B");
    }
    let exponent = bytes.ilog(1000);
    #[expect(clippy::cast_precision_loss, reason = "two digits are shown")]
    let scaled = bytes as f64 / 1000_f64.powi(exponent.cast_signed());
    let value = (scaled * 10.0 + 0.5).floor() / 10.0;
    let unit = UNITS[exponent as usize];
    if value < 10.0 { format!("{value:.1} {unit}") } else { format!("{value:.0} {unit}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_and_their_errors() {
        assert_eq!(parse_i64("-12"), Ok(-12));
        assert_eq!(parse_i64("+7"), Ok(7));
        assert_eq!(parse_i64("-9223372036854775808"), Ok(i64::MIN));
        assert_eq!(
            parse_i64("9223372036854775808").unwrap_err().to_string(),
            r#"strconv.ParseInt: parsing "9223372036854775808": value out of range"#
        );
        assert_eq!(
            parse_hex_i64("zz").unwrap_err().to_string(),
            r#"strconv.ParseInt: parsing "zz": invalid syntax"#
        );
        assert_eq!(parse_hex_i64("694da1f981f0f410"), Ok(0x694d_a1f9_81f0_f410));
        assert!(parse_hex_i64("0x1").is_err());
        assert_eq!(parse_hex_u64("ffffffffffffffff"), Ok(u64::MAX));
        assert_eq!(
            parse_hex_u64("-1").unwrap_err().to_string(),
            r#"strconv.ParseUint: parsing "-1": invalid syntax"#
        );
        assert!(parse_i64("").is_err());
    }

    #[test]
    fn literals_of_go() {
        for (text, value) in
            [("0x10", 16), ("0b11", 3), ("0o17", 15), ("017", 15), ("1_000", 1000), ("-0X_f", -15)]
        {
            assert_eq!(parse_i64_any_base(text), Ok(value), "{text}");
        }
        for text in ["x", "1__0", "_1", "1_", "0x", "0x-1", "+-1", "08", ""] {
            assert!(parse_i64_any_base(text).is_err(), "{text}");
        }
        assert_eq!(parse_i64_any_base("0"), Ok(0));
    }
}
