//! pflag's rules: which arguments are flags, which are their values, and which are neither.

use crate::{DurationError, NumberError};
use clap::{Arg, ArgAction};
use std::error::Error;

/// Why the flags of a command line cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// `-h` or `--help` was given.
    #[error("pflag: help requested")]
    Help,
    /// pflag's message.
    #[error("{0}")]
    Bad(String),
    /// A flag's type refuses its value.
    #[error("invalid argument {argument} flag: {}", reason.text)]
    Invalid {
        /// The value and the flag, as pflag names them.
        argument: String,
        /// Why the value is refused.
        reason: Reason,
    },
}

impl ParseError {
    /// The message as `program` prints it. See [`Reason::in_plain_words`].
    #[must_use]
    pub fn message(&self, program: &str) -> String {
        match self {
            Self::Invalid { reason, .. } => reason.in_plain_words(program, &self.to_string()),
            Self::Help | Self::Bad(_) => self.to_string(),
        }
    }
}

/// The error of a flag's parser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    pub(super) text: String,
    /// What the flag takes, if `text` is an error of Go's.
    expected: Option<&'static str>,
}

impl Reason {
    /// Keeps what a message needs of `error`.
    #[must_use]
    pub fn of(error: &(dyn Error + 'static)) -> Self {
        let expected = match error.downcast_ref() {
            Some(DurationError::Syntax(_)) => Some("a duration with a unit, such as 30s or 5m"),
            _ => error.downcast_ref().map(NumberError::expected),
        };
        Self { text: error.to_string(), expected }
    }

    /// A message that contains this reason, with what the flag expects in place of Go's error. Under the names of
    /// etcd's programs the message stays, because scripts may depend on it.
    #[must_use]
    pub fn in_plain_words(&self, program: &str, message: &str) -> String {
        match self.expected {
            Some(expected) if !program.starts_with("etcd") => {
                message.replacen(&self.text, &format!("expected {expected}"), 1)
            }
            _ => message.to_owned(),
        }
    }
}

/// The arguments of one command, sorted.
#[derive(Debug, Default)]
pub(super) struct Split<'a> {
    /// In the given order, each with its value. That of a switch alone is `true`.
    pub(super) flags: Vec<(&'a Arg, &'a [u8])>,
    pub(super) args: Vec<Vec<u8>>,
    /// How many of `args` are before `--`, if it was given.
    pub(super) dash: Option<usize>,
}

impl Split<'_> {
    /// Whether a later value of the same flag replaces the one at this position.
    pub(super) fn is_replaced(&self, at: usize) -> bool {
        let (flag, _) = self.flags[at];
        let collects = matches!(flag.get_action(), ArgAction::Append | ArgAction::Count);
        !collects && self.flags[at + 1..].iter().any(|(later, _)| later.get_id() == flag.get_id())
    }
}

/// Whether a flag is complete without a value.
pub(super) fn is_switch(flag: &Arg) -> bool {
    !flag.get_action().takes_values() || flag.get_num_args().is_some_and(|it| it.min_values() == 0)
}

/// Whether `arg` is `--name` or `-n` of this flag.
pub(super) fn has_name(flag: &Arg, arg: &[u8]) -> bool {
    match arg {
        [b'-', b'-', name @ ..] => {
            let aliases = flag.get_all_aliases().unwrap_or_default();
            flag.get_long().into_iter().chain(aliases).any(|long| long.as_bytes() == name)
        }
        [b'-', letter] => flag.get_short() == Some(char::from(*letter)),
        _ => false,
    }
}

/// pflag's message for a value that the flag's type refuses.
pub(super) fn invalid(flag: &Arg, value: &[u8], reason: Reason) -> ParseError {
    let short = flag.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let long = flag.get_long().unwrap_or_default();
    let value = crate::quote(value);
    ParseError::Invalid { argument: format!("{value} for \"{short}--{long}\""), reason }
}

/// Sorts the arguments of a command that has `declared` these flags and positional arguments.
pub(super) fn split<'a>(
    declared: &[&'a Arg],
    args: &'a [Vec<u8>],
) -> Result<Split<'a>, ParseError> {
    // Such a command hands the rest of its line to another program.
    let passes_on = declared.iter().any(|arg| arg.is_trailing_var_arg_set());
    let mut parser = Parser { declared, split: Split::default(), rest: args.iter() };
    while let Some(arg) = parser.rest.next() {
        match arg.as_slice() {
            b"--" => {
                parser.split.dash = Some(parser.split.args.len());
                parser.split.args.extend(parser.rest.by_ref().cloned());
            }
            _ if passes_on && !parser.knows(arg) => {
                parser.split.args.push(arg.clone());
                parser.split.args.extend(parser.rest.by_ref().cloned());
            }
            [b'-', b'-', ..] => parser.long(arg)?,
            [b'-', letters @ ..] if !letters.is_empty() => parser.short(letters)?,
            _ => parser.split.args.push(arg.clone()),
        }
    }
    Ok(parser.split)
}

struct Parser<'a, 'b> {
    declared: &'b [&'a Arg],
    split: Split<'a>,
    rest: std::slice::Iter<'a, Vec<u8>>,
}

impl<'a> Parser<'a, '_> {
    fn flag(&self, name: &[u8]) -> Option<&'a Arg> {
        self.declared.iter().copied().find(|flag| has_name(flag, name))
    }

    fn knows(&self, arg: &[u8]) -> bool {
        let (name, _) = name_and_value(arg);
        matches!(name, b"-h" | b"--help") || self.flag(name).is_some()
    }

    fn long(&mut self, arg: &'a [u8]) -> Result<(), ParseError> {
        let (name, value) = name_and_value(arg);
        let bad = |what: &str, text| ParseError::Bad(format!("{what}: {}", lossy(text)));
        if matches!(name, b"--" | [_, _, b'-', ..]) {
            return Err(bad("bad flag syntax", arg));
        }
        let Some(flag) = self.flag(name) else {
            return if name == b"--help" { help(value) } else { Err(bad("unknown flag", name)) };
        };
        let value = match value {
            Some(value) => value,
            None if is_switch(flag) => b"true",
            None => self.rest.next().ok_or_else(|| bad("flag needs an argument", name))?,
        };
        self.split.flags.push((flag, value));
        Ok(())
    }

    /// Short flags in one argument: switches, and at last one that may have a value.
    fn short(&mut self, mut letters: &'a [u8]) -> Result<(), ParseError> {
        while let [letter, rest @ ..] = letters {
            let bad = |what: &str| {
                let letters = lossy(letters);
                let letter = letters.chars().next().unwrap_or_default();
                ParseError::Bad(format!("{what}: '{letter}' in -{letters}"))
            };
            let Some(flag) = self.flag(&[b'-', *letter]) else {
                return match letter {
                    b'h' => help(rest.strip_prefix(b"=")),
                    _ => Err(bad("unknown shorthand flag")),
                };
            };
            let (value, later): (&[u8], &[u8]) = match rest {
                [b'=', value @ ..] => (value, b""),
                _ if is_switch(flag) => (b"true", rest),
                [] => (self.rest.next().ok_or_else(|| bad("flag needs an argument"))?, b""),
                value => (value, b""),
            };
            self.split.flags.push((flag, value));
            letters = later;
        }
        Ok(())
    }
}

/// `--help` is a switch like any other.
fn help(value: Option<&[u8]>) -> Result<(), ParseError> {
    let is_off = value.is_some_and(|value| crate::parse_bool(&lossy(value)) == Ok(false));
    if is_off { Ok(()) } else { Err(ParseError::Help) }
}

fn name_and_value(arg: &[u8]) -> (&[u8], Option<&[u8]>) {
    match arg.iter().position(|&byte| byte == b'=') {
        Some(at) => (&arg[..at], Some(&arg[at + 1..])),
        None => (arg, None),
    }
}

pub(super) fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
