//! The command line, read as Go's `flag` package reads it.

use super::flags::{Flag, find};
use super::kind::Kind;
use super::numbers::{PARSE_ERROR, parse_bool};
use super::usage::UsageError;
use super::values::{Given, Source, Values};

/// What a command line requests.
#[derive(Debug)]
pub(super) enum Request {
    Help,
    Version,
    Run(Values),
}

/// Reads the arguments: `-f v`, `--f v`, `-f=v` and `--f=v` are the same, the value of a boolean is
/// never a separate argument, and the last of repeated flags counts. An argument that is not a flag
/// is an error.
///
/// # Errors
/// Go's error messages.
pub(super) fn read(args: impl IntoIterator<Item = String>) -> Result<Request, UsageError> {
    let mut args = args.into_iter();
    let mut values = Values::default();
    let mut version = false;
    while let Some(arg) = args.next() {
        if arg == "--" {
            match args.next() {
                Some(left) => return Err(no_flag(&left)),
                None => break,
            }
        }
        if arg.len() < 2 || !arg.starts_with('-') {
            return Err(no_flag(&arg));
        }
        let body = arg.strip_prefix("--").unwrap_or(&arg[1..]);
        if body.starts_with(['-', '=']) {
            return Err(UsageError::flag(format!("bad flag syntax: {arg}")));
        }
        let (name, value) = match body.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (body, None),
        };
        match name {
            "h" | "help" => return Ok(Request::Help),
            "version" => {
                version = bool_value("version", value)?;
                continue;
            }
            _ => {}
        }
        let flag = find(name)
            .ok_or_else(|| UsageError::flag(format!("flag provided but not defined: -{name}")))?;
        let text = value_of(flag, name, value, &mut args)?;
        let given = Given { text, source: Source::Flag, spelled: format!("--{name}") };
        if let Some(before) = values.set(flag, given) {
            refuse_two_names(flag, &before.spelled, &format!("--{name}"))?;
        }
    }
    Ok(if version { Request::Version } else { Request::Run(values) })
}

fn no_flag(arg: &str) -> UsageError {
    UsageError::config(format!("{arg:?} is not a valid flag"))
}

fn bool_value(name: &str, value: Option<String>) -> Result<bool, UsageError> {
    let Some(text) = value else { return Ok(true) };
    parse_bool(&text).ok_or_else(|| {
        UsageError::flag(format!("invalid boolean value {text:?} for -{name}: {PARSE_ERROR}"))
    })
}

fn value_of(
    flag: &Flag,
    name: &str,
    value: Option<String>,
    args: &mut impl Iterator<Item = String>,
) -> Result<String, UsageError> {
    if flag.kind == Kind::Bool {
        return bool_value(name, value).map(|value| value.to_string());
    }
    let text = value
        .or_else(|| args.next())
        .ok_or_else(|| UsageError::flag(format!("flag needs an argument: -{name}")))?;
    flag.kind.check(&text).map_err(|reason| {
        let hint = flag.kind.expects();
        UsageError::flag(format!("invalid value {text:?} for flag -{name}: {reason}"))
            .with_hint(format!("-{name} takes {hint}"))
    })?;
    Ok(text)
}

/// A flag may be repeated, but not under its old name and its current one.
pub(super) fn refuse_two_names(flag: &Flag, one: &str, other: &str) -> Result<(), UsageError> {
    if one == other {
        return Ok(());
    }
    let today = format!("--{}", flag.name);
    let old = if one == today { other } else { one };
    Err(UsageError::config(format!(
        "cannot set {old} and {today} at the same time, please use {today} only"
    )))
}
