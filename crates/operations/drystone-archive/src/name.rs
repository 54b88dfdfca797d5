//! Names of objects. They hold what a plan needs, so that planning reads no object.

use drystone_types::{LogIndex, Term};
use std::fmt;

/// The name of a base image: the state after one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BaseName {
    /// The last entry that the image contains.
    pub index: LogIndex,
    /// The newest revision in it.
    pub revision: i64,
    /// When its state was current, in milliseconds since 1970.
    pub time_ms: u64,
    /// The term of the entry `index`.
    pub term: Term,
}

/// The name of a batch of consecutive log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogName {
    /// The first entry.
    pub first: LogIndex,
    /// The last entry.
    pub last: LogIndex,
    /// When the first entry was applied, in milliseconds since 1970.
    pub time_ms: u64,
    /// The newest revision after the last entry. It may be lower than the real one in batches that
    /// were read back from the log.
    pub revision: i64,
    /// The term of the last entry.
    pub term: Term,
}

impl fmt::Display for BaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { index, revision, time_ms, term } = self;
        write!(f, "{:016x}-{revision:016x}-{time_ms:016x}-{:016x}", index.0, term.0)
    }
}

impl fmt::Display for LogName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { first, last, time_ms, revision, term } = self;
        let first = first.0;
        let last = last.0;
        let term = term.0;
        write!(f, "{first:016x}-{last:016x}-{time_ms:016x}-{revision:016x}-{term:016x}")
    }
}

impl BaseName {
    /// Reads a name; `None` for a file that is no base image.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let [index, revision, time_ms, term] = numbers(name)?;
        if index == u64::MAX {
            return None;
        }
        let revision = i64::try_from(revision).ok()?;
        Some(Self { index: LogIndex(index), revision, time_ms, term: Term(term) })
    }
}

impl LogName {
    /// Reads a name; `None` for a file that is not a batch of entries.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let [first, last, time_ms, revision, term] = numbers(name)?;
        let revision = i64::try_from(revision).ok()?;
        let first = LogIndex(first);
        let last = LogIndex(last);
        let is_valid = first.0 > 0 && first <= last && last.0 < u64::MAX;
        is_valid.then_some(Self { first, last, time_ms, revision, term: Term(term) })
    }
}

/// A number in a name, or the name of a cluster's or a timeline's folder.
pub(crate) fn number(text: &str) -> Option<u64> {
    let is_padded_hex = text.len() == 16
        && text.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
    is_padded_hex.then(|| u64::from_str_radix(text, 16).ok()).flatten()
}

fn numbers<const N: usize>(name: &str) -> Option<[u64; N]> {
    let mut parts = name.split('-');
    let mut found = [0; N];
    for slot in &mut found {
        *slot = number(parts.next()?)?;
    }
    parts.next().is_none().then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn names_are_read_back_and_sort_by_index(a: (u32, u32, u64, u64), b in 1_u32..) {
            let base = |index: u32| BaseName {
                index: LogIndex(index.into()),
                revision: i64::from(a.1),
                time_ms: a.2,
                term: Term(a.3),
            };
            prop_assert_eq!(BaseName::parse(&base(a.0).to_string()), Some(base(a.0)));
            prop_assert_eq!(a.0 < b, base(a.0).to_string() < base(b).to_string());
            let log = LogName {
                first: LogIndex(b.into()),
                last: LogIndex(u64::from(b) + u64::from(a.0)),
                time_ms: a.2,
                revision: i64::from(a.1),
                term: Term(a.3),
            };
            prop_assert_eq!(LogName::parse(&log.to_string()), Some(log));
            prop_assert_eq!(BaseName::parse(&log.to_string()), None);
        }

        #[test]
        fn any_text_is_read_or_refused(text in "[0-9a-fA-F-]{0,90}|.{0,90}") {
            if let Some(name) = LogName::parse(&text) {
                prop_assert_eq!(name.to_string(), text.clone());
            }
            if let Some(name) = BaseName::parse(&text) {
                prop_assert_eq!(name.to_string(), text);
            }
        }
    }
}
