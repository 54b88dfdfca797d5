//! Types of flag values.

use super::numbers::{OUT_OF_RANGE, PARSE_ERROR, parse_bool, parse_int, parse_uint};
use super::{gates::Gates, parse_urls};

/// The type of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Any text.
    Text,
    /// `true` or `false`. The flag alone means `true`; its value is never a separate argument.
    Bool,
    /// An unsigned 64-bit number; prefixes such as `0x` are understood.
    Uint,
    /// An unsigned 32-bit number.
    Uint32,
    /// A signed 64-bit number.
    Int,
    /// A number of bytes, with or without a unit: `8589934592`, `8Gi`.
    Size,
    /// The same, or a negative number.
    SignedSize,
    /// A duration as Go writes it, or with days: `1h30m`, `100ms`, `0`, `30d`.
    Duration,
    /// Comma-separated URLs.
    Urls,
    /// Comma-separated URLs, or `*`.
    Origins,
    /// A log level, in upper or lower case.
    LogLevel,
    /// One of these values.
    OneOf(&'static [&'static str]),
    /// One or more of these values, comma-separated.
    SomeOf(&'static [&'static str]),
    /// Feature gates: `NAME=true,NAME=false`.
    Gates,
}

impl Kind {
    /// Checks a value.
    ///
    /// # Errors
    /// Go's reason, as it follows `invalid value "x" for flag -name: `.
    pub(super) fn check(self, value: &str) -> Result<(), String> {
        let invalid = |reason: &'static str| Err(reason.to_owned());
        match self {
            Kind::Text => Ok(()),
            Kind::Bool if parse_bool(value).is_none() => invalid(PARSE_ERROR),
            Kind::Uint => parse_uint(value).map(drop).or_else(invalid),
            Kind::Uint32 => match parse_uint(value) {
                Ok(number) if u32::try_from(number).is_err() => invalid(OUT_OF_RANGE),
                other => other.map(drop).or_else(invalid),
            },
            Kind::Int => parse_int(value).map(drop).or_else(invalid),
            Kind::Size => Kind::Uint.check(&self.canonical(value)),
            Kind::SignedSize => Kind::Int.check(&self.canonical(value)),
            Kind::Duration if drystone_go::read::nanoseconds(value).is_err() => {
                invalid(PARSE_ERROR)
            }
            Kind::Urls if !value.is_empty() => parse_urls(value).map(drop),
            Kind::Origins if !matches!(value, "" | "*") => parse_urls(value).map(drop),
            Kind::LogLevel if log_level(value).is_none() => invalid("invalid value"),
            Kind::OneOf(valid) if !valid.contains(&value) => invalid("invalid value"),
            Kind::SomeOf(valid) => match value.split(',').find(|item| !valid.contains(item)) {
                Some(item) => Err(format!("invalid value {item:?}")),
                None => Ok(()),
            },
            Kind::Gates => Gates::parse(value, &mut Vec::new()).map(drop),
            Kind::Bool
            | Kind::Duration
            | Kind::Urls
            | Kind::Origins
            | Kind::LogLevel
            | Kind::OneOf(_) => Ok(()),
        }
    }

    /// The value in its canonical spelling.
    pub(super) fn canonical(self, value: &str) -> String {
        let one = match self {
            Kind::Bool => parse_bool(value).map(|value| value.to_string()),
            Kind::LogLevel => log_level(value).map(str::to_owned),
            Kind::Size | Kind::SignedSize if parse_uint(value).is_err() => {
                drystone_go::read::size(value).ok().map(|bytes| bytes.to_string())
            }
            _ => None,
        };
        one.unwrap_or_else(|| value.to_owned())
    }

    /// Describes valid values, for the hint of an error.
    pub(super) fn expects(self) -> String {
        match self {
            Kind::Text => "text".to_owned(),
            Kind::Bool => "true or false".to_owned(),
            Kind::Uint => "a number, 0 or greater".to_owned(),
            Kind::Uint32 => "a number from 0 to 4294967295".to_owned(),
            Kind::Int => "a number".to_owned(),
            Kind::Size | Kind::SignedSize => "a size such as 1048576, 128MiB or 8G".to_owned(),
            Kind::Duration => "a duration such as 100ms or 1h30m".to_owned(),
            Kind::Urls => "comma-separated URLs such as http://host:port".to_owned(),
            Kind::Origins => "* or comma-separated URLs such as http://host:port".to_owned(),
            Kind::LogLevel => "one of debug, info, warn, error, panic, fatal".to_owned(),
            Kind::OneOf(valid) => format!("one of {}", valid.join(", ")),
            Kind::Gates => "NAME=true or NAME=false, comma-separated".to_owned(),
            Kind::SomeOf(valid) => format!("one or more of {}", valid.join(", ")),
        }
    }
}

/// Reads a log level as etcd's logger (zap) does.
fn log_level(text: &str) -> Option<&'static str> {
    Some(match text.to_ascii_lowercase().as_str() {
        "debug" => "debug",
        "info" | "" => "info",
        "warn" | "warning" => "warn",
        "error" => "error",
        // Drystone logs nothing at zap's dpanic level.
        "dpanic" | "panic" => "panic",
        "fatal" => "fatal",
        _ => return None,
    })
}
