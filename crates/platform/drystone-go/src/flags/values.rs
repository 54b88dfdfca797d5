//! pflag's types, as value parsers for `clap`. The errors are Go's.

use crate::{DurationError, NumberError, read};
use clap::builder::{PossibleValue, TypedValueParser};
use std::ffi::OsStr;
use std::str::FromStr;
use std::time::Duration;

/// Go's integer literals, and numbers with an exponent.
///
/// # Errors
/// That of `strconv.ParseInt`.
pub fn int(text: &str) -> Result<i64, NumberError> {
    let with_exponent = || i64::try_from(read::with_exponent(text)?).ok();
    crate::parse_i64_any_base(text).or_else(|error| with_exponent().ok_or(error))
}

/// Like [`int`], and also sizes with a unit.
///
/// # Errors
/// That of `strconv.ParseInt`.
pub fn size(text: &str) -> Result<i64, NumberError> {
    let with_unit = || i64::try_from(read::size(text).ok()?).ok();
    int(text).or_else(|error| with_unit().ok_or(error))
}

/// Go's integer literals without a sign.
///
/// # Errors
/// That of `strconv.ParseUint`.
pub fn uint(text: &str) -> Result<u64, NumberError> {
    crate::parse_u64_any_base(text, u64::MAX)
}

/// Like [`uint`], with 32 bits.
///
/// # Errors
/// That of `strconv.ParseUint`.
pub fn uint32(text: &str) -> Result<u32, NumberError> {
    let number = crate::parse_u64_any_base(text, u32::MAX.into())?;
    Ok(u32::try_from(number).expect("the parser has checked the range"))
}

/// A duration. A negative one is zero, because such a timeout has passed already.
///
/// # Errors
/// That of `time.ParseDuration`.
pub fn duration(text: &str) -> Result<Duration, DurationError> {
    Ok(Duration::from_nanos(u64::try_from(read::nanoseconds(text)?).unwrap_or_default()))
}

/// Accepts any text, and lists these values in manual pages and shell completion. The command rejects the others
/// itself, with its own message and exit code.
#[derive(Clone, Copy, Debug)]
pub struct Suggested(pub &'static [&'static str]);

impl TypedValueParser for Suggested {
    type Value = String;

    fn parse_ref(
        &self,
        _: &clap::Command,
        _: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<String, clap::Error> {
        Ok(value.to_string_lossy().into_owned())
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(self.0.iter().copied().map(PossibleValue::new)))
    }
}

/// A line of CSV. A flag that takes a list is a `Vec<Csv>`, with one line each time that it is given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Csv(Vec<String>);

impl FromStr for Csv {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        csv_fields(text).map(Self)
    }
}

/// The items of a flag that takes a list.
pub fn items<'a>(lines: impl IntoIterator<Item = &'a Csv>) -> Vec<String> {
    lines.into_iter().flat_map(|line| line.0.iter().cloned()).collect()
}

/// Quotes reach a program from files of variables that no shell reads.
fn csv_fields(text: &str) -> Result<Vec<String>, String> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut is_quoted = false;
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if is_quoted && letters.next_if_eq(&'"').is_some() => field.push('"'),
            '"' if is_quoted || field.is_empty() => is_quoted = !is_quoted,
            ',' if !is_quoted => fields.push(std::mem::take(&mut field)),
            letter => field.push(letter),
        }
    }
    if is_quoted {
        return Err("extraneous or missing \" in quoted-field".to_owned());
    }
    fields.push(field);
    Ok(fields)
}
